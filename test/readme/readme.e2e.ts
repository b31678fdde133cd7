/**
 * Runs every page from top to bottom, each in its own directory with the nodes that it starts. Commands
 * must succeed and transcripts must match. A block that is not run has to give a reason.
 */
// runner: timed (the manual's examples use real leases and waits)
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { VERSION } from "../../src/config/version.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { mermaid } from "../tidy/layers.cjs";
import { README, readPages } from "../tidy/pages.ts";
import { shownFiles, type Task } from "./blocks.ts";
import { withPostgres } from "../support/postgres.ts";
import { planOf, type Plan } from "./plan.ts";
import { Stage } from "./stage.ts";
import type { Step } from "./transcript.ts";

/** Needs PostgreSQL, so it has its own suite. */
const FENCING = "docs/fencing-tokens.md";

const plans: readonly Plan[] = [...readPages()].map(([path, text]) => {
  const hidden = new URL(`hidden/${path.replace(/^docs\//, "")}`, import.meta.url);
  return planOf(path, text, existsSync(hidden) ? readFileSync(hidden, "utf8") : "");
});

/** Returns whether the task has anything to execute. */
function isPlayed({ kind }: Task): boolean {
  return kind !== "left" && kind !== "drawing";
}

async function withStage(body: (stage: Stage) => Promise<void>): Promise<void> {
  await withTemporaryDirectory(async (folder) => {
    const stage = await Stage.open(folder);
    try {
      await body(stage);
      await stage.close();
    } finally {
      await stage.destroy();
    }
  });
}

async function perform(task: Task, where: string, stage: Stage): Promise<void> {
  switch (task.kind) {
    case "shell":
      await stage.shell(task.commands, task.inCheckout);
      return;
    case "transcript": {
      const problem = await stage.play(task.steps, task.varies);
      assert.is(problem, null, `${where}: ${problem ?? ""}`);
      return;
    }
    case "file":
      stage.write(task.name, task.text);
      return;
    case "drawing":
    case "left":
      return;
  }
}

async function performAll({ path, tasks }: Plan, stage: Stage): Promise<void> {
  for (const task of tasks) {
    const where = `${path}:${task.line}`;
    try {
      await perform(task, where, stage);
    } catch (thrown) {
      if (thrown instanceof assert.Assertion) throw thrown;
      throw new Error(`${where}: ${String(thrown)}`, { cause: thrown });
    }
  }
}

function shell(command: string, ...expected: readonly string[]): Step {
  return { prompt: "shell", command, expected };
}

/** Lets the lease of `late` expire at its prompt, runs `next`, and then lets `late` try to write. */
async function overtake(stage: Stage, late: string, next: string, balance: number): Promise<void> {
  const prompt = `balance is ${balance}; press Enter`;
  const paused = stage.spawn(`rm -f enter; mkfifo enter; exec ${late} <> enter`);
  await paused.until(() => paused.stdout.includes(prompt) || null);
  const steps = [
    shell("redis-cli PEXPIRE account:1 1", "(integer) 1"),
    shell(`echo | ${next}`, prompt, "saved"),
    // Changes the balance, so that a write by the late owner would be visible.
    shell('psql -qc "UPDATE accounts SET balance = balance + 1"'),
    shell("echo > enter"),
  ];
  assert.is(await stage.play(steps, []), null);

  assert.is((await paused.waitForExit(30_000)).code, 0, paused.describe());
  assert.is(paused.stdout, `${prompt}\nrejected: stale token\n`);
  const stored = shell('psql -Atc "SELECT balance FROM accounts"', String(balance + 11));
  assert.is(await stage.play([stored], []), null);
}

suite(
  "readme/readme",
  (test) => {
    test("every code block in the documentation is run, compared, or skipped with a reason", () => {
      assert.equal(
        plans.flatMap(({ offences }) => offences),
        [],
      );
      const transcripts = plans.map(
        ({ tasks }) => tasks.filter(({ kind }) => kind === "transcript").length,
      );
      assert.is(plans[0]?.path, README);
      assert.ok((transcripts[0] ?? 0) >= 2);
      assert.ok(transcripts.reduce((sum, count) => sum + count) > 15, transcripts.join(" "));
    });

    test("the drawings in the contributor notes are generated from the code", () => {
      const notes = plans.filter(({ path }) => !path.startsWith("docs/"));
      const drawings = notes.flatMap(({ tasks }) =>
        tasks.flatMap((task) => (task.kind === "drawing" ? [task.text] : [])),
      );

      assert.equal(drawings, [mermaid()]);
    });

    test("every file that the documentation shows is used by one of its commands", () => {
      for (const { path, tasks } of plans) {
        const commands = tasks.flatMap((task) => {
          if (task.kind === "shell") return task.commands;
          return task.kind === "transcript" ? task.steps.map(({ command }) => command) : [];
        });

        for (const name of shownFiles(tasks)) {
          assert.ok(
            commands.some((command) => command.includes(name)),
            `${path}: ${name}`,
          );
        }
      }
    });

    for (const plan of plans.filter(
      ({ path, tasks }) => path !== FENCING && tasks.some(isPlayed),
    )) {
      test(`all examples in ${plan.path} work as documented when run in order`, async () => {
        await withStage((stage) => performAll(plan, stage));
      });
    }

    test("npm start runs three nodes, and after kill -9 a held lock is still held", async () => {
      await withStage(async (stage) => {
        await stage.startCheckout();
        const data = join(stage.folder, "paxlock-data");
        for (const text of [
          `Paxlock ${VERSION} runs 3 nodes; data and logs in ${data}, pid `,
          ...[0, 1, 2].map((step) => `is up at 127.0.0.1:${stage.port + step}, pid `),
          `redis-cli -p ${stage.agentPort} SET my-lock me NX PX 30000`,
        ]) {
          assert.match(stage.log, text);
        }
        const held = shell("redis-cli -p 6380 LOCK.TOKEN kept OWNER me", '"1"');
        const take = "SET kept me NX PX 600000";
        assert.is(await stage.play([shell(`redis-cli ${take}`, "OK"), held], []), null);

        await stage.kill();
        await stage.startCheckout();

        const again = shell(`redis-cli -p 6381 ${take}`, "(nil)");
        assert.is(await stage.play([again, held], []), null);
      });
    });
  },
  { timeoutMs: 300_000, needs: ["redis-cli", "redis-server", "curl", "openssl"] },
);

suite(
  "readme/fencing",
  (test) => {
    test(`the programs of ${FENCING} update a PostgreSQL row, which rejects a late owner`, async () => {
      const plan = plans.find(({ path }) => path === FENCING);
      assert.ok(plan);
      await withPostgres(async ({ variables }) => {
        await withStage(async (stage) => {
          Object.assign(stage.variables, variables);
          await performAll(plan, stage);

          await overtake(stage, "node deposit.mjs", "python3 deposit.py", 120);
          await overtake(stage, "python3 deposit.py", "node deposit.mjs", 131);
        });
      });
    });
  },
  {
    timeoutMs: 300_000,
    needs: ["redis-cli", "initdb", "psql", "setpriv", "python3-psycopg", "python3-redis"],
  },
);
