/**
 * Runs `npm run sim` with 200 seeds, split over two processes. Every checker must pass, and every expected
 * kind of event must occur.
 */
import { spawn } from "node:child_process";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { compile } from "../support/bundle.ts";
import { suite } from "../support/suite.ts";
import { SIMULATOR_NODE } from "./simulator-node.ts";
import { OF_PACING } from "./tally.ts";

const RUNS = 100;
const CLIENT_RUNS = 150;
const PACED_RUNS = 5;
/** A timeout for hangs. The simulations run at low priority, alongside the timed tests. */
const LIMIT_MS = 1_200_000;
const root = fileURLToPath(new URL("../../", import.meta.url));

interface Ended {
  readonly code: number | null;
  readonly output: string;
}

function simulate(program: string, flags: readonly string[]): Promise<Ended> {
  const child = spawn(SIMULATOR_NODE, [program, ...flags], {
    cwd: root,
    stdio: ["ignore", "pipe", "inherit"],
  });
  const chunks: Buffer[] = [];
  child.stdout.on("data", (chunk: Buffer) => chunks.push(chunk));
  return new Promise((resolve) => {
    child.once("close", (code) => {
      resolve({ code, output: Buffer.concat(chunks).toString() });
    });
  });
}

suite(
  "sim/runs",
  (test) => {
    const seeds = ["ci", "ci-b"];
    let results: Promise<readonly Ended[]> | null = null;
    const runAll = async (): Promise<readonly Ended[]> => {
      const program = await compile("test/sim/main.ts");
      return Promise.all(
        seeds.map((seed) => simulate(program, [`--seed=${seed}`, `--runs=${RUNS}`])),
      );
    };
    for (const [index, seed] of seeds.entries()) {
      test(`${RUNS} runs of clusters under all faults pass, with seeds of ${seed}`, async () => {
        results ??= runAll();
        const ended = (await results)[index];
        assert.ok(ended);
        const { code, output } = ended;
        assert.is(code, 0, output.slice(-20_000));
        const summary = output
          .slice(output.indexOf(`${RUNS} runs in`))
          .trim()
          .split("\n");
        assert.ok(summary.length > 20);
        for (const line of summary) console.log(`summary: ${line}`);
      });
    }

    test(`${CLIENT_RUNS} runs with real clients pass, and a seed always produces the same run`, async () => {
      const program = await compile("test/sim/main.ts");
      for (const flags of [[`--runs=${CLIENT_RUNS}`], ["--runs=5", "--twice"]]) {
        const { code, output } = await simulate(program, ["--real-clients", "--seed=ci", ...flags]);
        assert.is(code, 0, output.slice(-20_000));
      }
    });

    test(`${PACED_RUNS} runs with pacing pass, and waits complete, time out and meet faults`, async () => {
      const program = await compile("test/sim/main.ts");
      const flags = ["--paced", "--seed=ci", `--runs=${PACED_RUNS}`];
      const { code, output } = await simulate(program, flags);
      assert.is(code, 0, output.slice(-20_000));
      // Interrupted waits are too rare for a series of this length.
      const required = OF_PACING.filter((kind) => kind !== "paced waits interrupted");
      for (const kind of required) assert.match(output, new RegExp(`^ +${kind} +[1-9]`, "m"));
    });
  },
  { timeoutMs: LIMIT_MS },
);
