/** Runs the README's example unchanged against `npm start`. A network namespace makes the default ports available. */
// runner: timed-light (the example must renew its lease in time)
import { readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { withPrograms, type Driver } from "../sdk/driver.ts";
import { output } from "../sdk/projects.ts";
import { ManagedProcess, type SpawnOptions } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { findProgram } from "../support/programs.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { untilWith } from "../support/until.ts";
import { linkPackages, printedFile } from "./programs.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const until = untilWith({ everyMs: 100, limitMs: 120_000 });
const EXAMPLE = printedFile("lock.mjs", "README.md");

/** Returns the options that run a command in the namespace. */
type Inside = (...words: string[]) => SpawnOptions;

async function withNamespace(body: (inside: Inside, cwd: string) => Promise<void>): Promise<void> {
  const setup = `${findProgram("ip")} link set lo up && echo up && exec sleep infinity`;
  const keeper = new ManagedProcess({ command: "unshare", args: ["--net", "sh", "-c", setup] });
  try {
    await keeper.until(() => keeper.stdout === "up\n");
    await withTemporaryDirectory(async (cwd) => {
      const enter = ["--net", "--target", String(keeper.pid)];
      await body(
        (...words) => ({
          ...paxlockCommand([], {}, cwd),
          command: "nsenter",
          args: [...enter, ...words],
        }),
        cwd,
      );
    });
  } finally {
    await keeper.end("SIGKILL");
  }
}

/**
 * Returns the directory for `npm start`. Under the runner it skips the build, which would replace the server that other
 * tests are running. `test/readme` runs `npm start` with the build.
 */
function checkoutIn(cwd: string): string {
  if (!process.env["PAXLOCK_TEST_BUILT"]) return root;
  const { scripts } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
    scripts: { start: string };
  };
  const start = scripts.start.split(" && ").at(-1);
  writeFileSync(join(cwd, "package.json"), JSON.stringify({ scripts: { start } }));
  symlinkSync(join(root, "dist"), join(cwd, "dist"));
  return cwd;
}

/** Waits until the screen of `npm start` shows a node in this state, and returns its process ID. */
async function untilShown(terminal: Driver, id: number, state: "up" | "down:"): Promise<number> {
  const row = new RegExp(`127\\.0\\.0\\.1:${6378 + id} +(\\S+) +(\\S+)\\s`, "g");
  return until(`node ${id} is ${state}`, () => {
    const [, shown, pid] = [...terminal.stdout.matchAll(row)].at(-1) ?? [];
    return shown === state && Number(pid);
  });
}

/** `--dir` stands for the checkout's `paxlock-data`. */
async function showsLock(inside: Inside): Promise<boolean> {
  const { command, args } = paxlockCommand(["info", "order:7", "--dir", "data"]);
  return (await new ManagedProcess(inside(command, ...args)).waitForExit(60_000)).code === 0;
}

async function failEachNode(inside: Inside, terminal: Driver): Promise<void> {
  const call = async (id: number, ...words: string[]): Promise<string> =>
    (await output(inside("redis-cli", "-p", String(6378 + id), ...words))).trim();
  for (const id of [1, 2, 3]) await untilShown(terminal, id, "up");
  const program = new ManagedProcess(inside(process.execPath, "lock.mjs", "3600"));
  const [, token] = await program.until(() => /^fencing token (\d+)\n/.exec(program.stdout));
  const rival = new ManagedProcess(inside(process.execPath, "lock.mjs"));
  assert.equal([(await rival.waitForExit(30_000)).code, rival.stdout], [1, ""]);

  for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
    for (const id of [1, 2, 3]) {
      const other = (id % 3) + 1;
      const pid = await untilShown(terminal, id, "up");
      process.kill(pid, signal);
      try {
        // A failover can raise the remaining time, but only a renewal raises the time from grant to expiry.
        // The first renewal may have been sent before the fault.
        let [renewals, lastMs] = [0, Infinity];
        await until(`the lock is renewed after ${signal} of node ${id}`, async () => {
          const info = await call(other, "LOCK.INFO", "order:7");
          assert.ok(info !== "" && program.exit === null, program.describe());
          const [, leftMs, heldMs] = /remaining-ms\n(\d+)\nsince-ms\n(\d+)/.exec(info) ?? [];
          const totalMs = Number(leftMs) + Number(heldMs);
          if (totalMs > lastMs) renewals += 1;
          lastMs = totalMs;
          return renewals === 2;
        });
      } finally {
        if (signal === "SIGSTOP") process.kill(pid, "SIGCONT");
      }
      if (signal === "SIGKILL") {
        await untilShown(terminal, id, "down:");
        if (id === 1) await until("the commands find another node", () => showsLock(inside));
        terminal.send("");
        await untilShown(terminal, id, "up");
      }
      await until(
        `node ${id} shows the first token`,
        async () => (await call(id, "LOCK.TOKEN", "order:7")) === token,
      );
    }
  }

  assert.is(program.stderr, "", "the program has seen no error");
  await call(1, "LOCK.BREAK", "order:7");
  assert.is((await program.waitForExit(30_000)).code, 1, "the program notices a real loss");
}

suite(
  "without-agent/quick-start",
  (test) => {
    test("the README's example keeps its lock while each node in turn is killed and frozen", async () => {
      await withNamespace(async (inside, cwd) => {
        linkPackages(cwd, "redlock5");
        writeFileSync(join(cwd, "lock.mjs"), EXAMPLE);
        // On a terminal, Enter restarts a killed node.
        const line = `stty cols 200; exec npm start -- --dir '${cwd}/data'`;
        const start = {
          ...inside("script", "-qefc", line, join(cwd, "screen")),
          cwd: checkoutIn(cwd),
        };
        await withPrograms({ start }, async ([terminal]) => {
          assert.ok(terminal);
          await failEachNode(inside, terminal);
          terminal.send("\u0003");
          await until("all nodes stop", () => /( stopped .*\r?\n.*){3}/.test(terminal.stdout));
        });
      });
    });

    test("a trial cluster on another port has its agent on port 6300", async () => {
      await withNamespace(async (inside) => {
        const { command, args } = paxlockCommand(["local", "--port", "7379"]);
        const local = new ManagedProcess(inside(command, ...args));
        try {
          await local.until(() => local.stdout.includes("-p 6300 GET my-lock"));

          await until("the agent serves", async () => {
            const set = new ManagedProcess(inside("redis-cli", "-p", "6300", "SET", "a", "me"));
            await set.waitForExit(30_000);
            return set.stdout === "OK\n";
          });
          assert.is(await output(inside("redis-cli", "-p", "7379", "GET", "a")), "me\n");
        } finally {
          await local.end("SIGTERM");
        }
      });
    });

    test("a Sentinel port or agent port that is in use does not stop the trial cluster", async () => {
      await withNamespace(async (inside) => {
        const listen = `net.createServer().listen(6300, "127.0.0.1");
          net.createServer().listen(26380, "127.0.0.1", () => console.log("up"))`;
        const other = new ManagedProcess(inside(process.execPath, "-e", listen));
        await other.until(() => other.stdout === "up\n");
        const { command, args } = paxlockCommand(["local"]);
        const local = new ManagedProcess(inside(command, ...args));
        try {
          await local.until(() => local.stdout.includes("ready; try: "));

          assert.match(local.stderr, /port 26380 is not available.*--sentinel-port/);
          assert.match(local.stderr, /port 6300 is not available.*--agent-port/);
        } finally {
          await Promise.all([local.end("SIGTERM"), other.end("SIGTERM")]);
        }
      });
    });
  },
  {
    timeoutMs: 300_000,
    needs: ["unshare", "nsenter", "ip", "script", "redis-cli", "root", "namespaces"],
  },
);
