/**
 * Runs `paxlock exec` as a process: exit codes, signals, and what happens to the command when the lock is lost.
 * Lock loss is tested with fake nodes that stop replying at a chosen moment. The other tests use real nodes.
 */
// runner: timed-light (a job must stop before its lease ends)
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { constants, hostname } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { EFFECTS } from "../../../src/cli/exec/exec-signals.ts";
import { Client } from "../../../src/client/client.ts";
import { withFakeCluster, type FakeCluster } from "../../client/fake-cluster.ts";
import { ManagedProcess, type SpawnOptions } from "../../support/managed-process.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { paxlockCommand, runPaxlock, type PaxlockResult } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { findProgram } from "../../support/programs.ts";
import { suite, type Test } from "../../support/suite.ts";
import { startOnTerminal } from "../../support/terminal.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { until } from "../../support/until.ts";

/**
 * Declares tests that mostly wait, and runs a few of them concurrently. With `ONLY` they run sequentially,
 * because this function does not know which tests are skipped.
 */
function together(declare: (test: Test) => void, lanes = 4): (test: Test) => void {
  return (test) => {
    if (process.env["ONLY"]) {
      declare(test);
      return;
    }
    const bodies: (() => Promise<void>)[] = [];
    let toBegin = lanes;
    const lane = async (): Promise<void> => {
      for (let next = bodies.shift(); next !== undefined; next = bodies.shift()) await next();
    };
    declare((title, body) => {
      const ended = new Promise<void>((resolve) => {
        bodies.push(async () => {
          const run = (async () => body())();
          resolve(run);
          await run.catch(() => undefined);
        });
      });
      // Avoids an unhandled rejection if the test fails before its result is awaited.
      ended.catch(() => undefined);
      test(title, async () => {
        for (; toBegin > 0; toBegin -= 1) void lane();
        await ended;
      });
    });
  };
}

/** A busy machine needs this long to start the process that guards a job, and to let the job handle SIGTERM. */
const KILL_AFTER = "3s";

function execArgs(addresses: readonly string[], ...args: readonly string[]): string[] {
  return ["exec", "--address", addresses.join(","), ...args];
}

async function runExec(
  { addresses }: FakeCluster,
  ...args: readonly string[]
): Promise<PaxlockResult> {
  return runPaxlock(execArgs(addresses, ...args));
}

function startExec({ addresses }: FakeCluster, ...args: readonly string[]): ManagedProcess {
  return new ManagedProcess(paxlockCommand(execArgs(addresses, ...args)));
}

/** Returns the state letter of a process, as described in proc(5). */
function stateOf(pid: number): string {
  const file = `/proc/${pid}/status`;
  return existsSync(file) ? (/^State:\s(.)/m.exec(readFileSync(file, "utf8"))?.[1] ?? "") : "";
}

/** Waits until the lock "a" is released. Needed by tests that do not wait for `paxlock` to exit. */
async function untilFree(cluster: FakeCluster): Promise<void> {
  await until("the lock is released", () => cluster.owner("a") === null, 20_000);
}

/** A command that writes to `file` continuously. Both the command and its child survive SIGTERM. */
function stubborn(file: string): string[] {
  const loop = `trap "echo term >> ${file}" TERM; while :; do echo x >> ${file}; sleep 0.02; done`;
  return ["sh", "-c", `trap ":" TERM; sh -c '${loop.replaceAll("'", "'\\''")}'; true`];
}

/**
 * A command whose first process exits on SIGTERM while a worker process keeps running. The worker writes "term"
 * to `file`, and then "x", either `more` times or forever. `worker` is the program that starts the worker.
 */
function pipeline(file: string, more = Infinity, worker = "sh"): string[] {
  const item = more === Infinity ? "while :" : `for i in ${"x ".repeat(more)}`;
  const finish = `${item}; do echo x >> ${file}; sleep 0.05; done; echo done >> ${file}; exit`;
  const script = `trap "echo term >> ${file}; ${finish}" TERM; echo on; while :; do sleep 0.02; done`;
  writeFileSync(`${file}.sh`, script);
  return ["sh", "-c", `${worker} ${file}.sh | cat`];
}

/** Returns a preload script that simulates a one-hour machine suspend as soon as `file` exists. */
function suspendedOnce(file: string): string {
  return `
    const os = require("node:os");
    const { existsSync } = require("node:fs");
    const [{ now }, { uptime }] = [Date, os];
    const suspendedS = () => (existsSync(${JSON.stringify(file)}) ? 3600 : 0);
    Date.now = () => now() + suspendedS() * 1000;
    os.uptime = () => uptime() + suspendedS();
    require("node:module").syncBuiltinESMExports();`;
}

/** Returns a preload script that kills `paxlock` inside the call that spawns its command, once `file` exists. */
function killedInSpawn(file: string): string {
  return `
    const childProcess = require("node:child_process");
    const { existsSync } = require("node:fs");
    const { spawn } = childProcess;
    childProcess.spawn = (program, ...rest) => {
      const child = spawn(program, ...rest);
      if (program !== "sh") return child;
      while (!existsSync(${JSON.stringify(file)}));
      process.kill(process.pid, "SIGKILL");
    };
    require("node:module").syncBuiltinESMExports();`;
}

/**
 * A sleep for a shell that the test must observe as stopped. Without the parentheses dash uses vfork, and stays
 * in state D instead of T if its child is stopped before exec.
 */
const STOPPABLE_SLEEP = "(sleep 0.05)";

const TELL_PIDS = 'echo "on $PPID $$;"';

/** A command that prints the signals it receives, except those that suspend it, and exits on SIGTERM. */
function hearing(column: 0 | 1): string[] {
  const traps = Object.entries(EFFECTS)
    .filter(([, effects]) => effects[column] !== "suspend")
    .map(([name]) => `trap "echo ${name}" ${constants.signals[name as NodeJS.Signals]}`);
  const script = `${traps.join("; ")}; trap "exit 9" TERM; ${TELL_PIDS}; while :; do ${STOPPABLE_SLEEP}; done`;
  return ["sh", "-c", script];
}

/** Returns the pids of `paxlock` and its command, once the command has printed them with `TELL_PIDS`. */
async function pidsFrom(child: ManagedProcess): Promise<[number, number]> {
  return child.until(() => {
    const [, parent, pid] = /on (\d+) (\d+);/.exec(child.stdout) ?? [];
    return parent === undefined ? null : [Number(parent), Number(pid)];
  });
}

/**
 * Sends each signal in `EFFECTS` to `paxlock` only. A signal must be forwarded to the command, be ignored, or
 * suspend both processes until they resume together. SIGTERM is sent last and terminates both.
 */
async function sendAll(
  child: ManagedProcess,
  column: 0 | 1,
  pidOf = (parent: number): number => parent,
): Promise<void> {
  const pids = await pidsFrom(child);
  const paxlock = pidOf(pids[0]);
  const heard = (): string[] => child.stdout.match(/SIG[A-Z0-9]+/g) ?? [];
  const expected: string[] = [];
  for (const [name, effects] of Object.entries(EFFECTS)) {
    if (name === "SIGTERM") continue;
    process.kill(paxlock, name);
    if (effects[column] === "suspend") {
      await child.until(() => pids.every((pid) => stateOf(pid) === "T"));
      process.kill(paxlock, "SIGCONT");
      expected.push("SIGCONT");
    } else if (effects[column] !== "shared") expected.push(name);
    await child.until(() => heard().length >= expected.length);
    assert.equal(heard(), expected);
  }
  process.kill(paxlock, "SIGTERM");
}

/** How `paxlock exec` is started on a terminal: its command prefix and its stream redirections. */
interface OnTerminal {
  readonly before?: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly streams?: string;
}

/** SIGTSTP only stops a process if a shell controls the terminal. The shell runs until the file "end" exists. */
function startUnderShell({ command, args, ...rest }: SpawnOptions): ManagedProcess {
  const shell = 'set -m; "$@"; until [ -e end ]; do sleep 0.05; done';
  return startOnTerminal({ ...rest, command: "sh", args: ["-c", shell, "sh", command, ...args] });
}

suite(
  "cli/exec",
  together((test) => {
    test("the command runs under the lock, receives key, token and owner, and determines the exit code", async () => {
      await withFakeCluster(1, async (cluster) => {
        const script = 'echo "$PAXLOCK_KEY $PAXLOCK_TOKEN $PAXLOCK_OWNER"; echo out >&2; exit 7';
        const result = await runExec(cluster, "a b", "--", "sh", "-c", script);

        assert.is(result.code, 7, result.stderr);
        assert.match(result.stdout, /^a b 1 [0-9a-f]{32}\n$/);
        assert.is(result.stderr, "out\n");
        assert.is(cluster.owner("a b"), null);
      });
    });

    test("each kind of failure has its documented exit code", async () => {
      await withFakeCluster(1, async (cluster) => {
        const codes: Record<string, number | null> = {};
        const run = async (what: string, ...args: readonly string[]): Promise<string> => {
          const { code, stdout, stderr } = await runExec(cluster, ...args);
          assert.is(stdout, "", what);
          codes[what] = code;
          return stderr;
        };
        assert.match(await run("not there", "a", "no-such-program"), "cannot run");
        assert.match(await run("no program", "a", "/"), "cannot run");
        cluster.occupy("taken");
        assert.match(
          await run("once", "--wait", "0", "taken", "echo"),
          '"taken" could not be acquired',
        );
        assert.match(await run("waited", "--wait", "50ms", "taken", "echo"), "raise --wait");
        assert.match(await run("permits", "--permits", "3/2", "a", "echo"), "is not n/m");
        cluster.fate = ({ args }) =>
          args[0] === "LOCK.ACQUIRE" ? { error: "DEADLOCK a -> b -> a" } : "answered";
        assert.match(await run("deadlock", "a", "echo"), "a -> b -> a");

        assert.equal(codes, {
          "not there": 127,
          "no program": 126,
          once: 73,
          waited: 73,
          permits: 2,
          deadlock: 1,
        });
      });
    });

    test("a rejected release does not change the command's exit code", async () => {
      await withFakeCluster(1, async (cluster) => {
        cluster.fate = ({ args }) =>
          args[0] === "LOCK.RELEASE" ? { error: "NOPERM no" } : "answered";
        const { code, stderr } = await runExec(cluster, "a", "true");

        assert.is(code, 0);
        assert.match(stderr, 'releasing "a" was rejected');
      });
    });

    test("the host, process ID and program are stored, but not the arguments", async () => {
      await withFakeCluster(1, async (cluster) => {
        const job = ["/bin/sh", "-c", "echo $PPID", "--password=secret"];
        const pid = (await runExec(cluster, "a", "--", ...job)).stdout.trim();

        const sent = cluster.seen.flatMap(({ args }) => args);
        assert.ok(sent.includes(`paxlock-exec:${hostname()}:${pid}:sh`), sent.join(" "));
        assert.ok(sent.includes(`${hostname()} ${pid}: sh`));
        assert.not.match(sent.join(" "), "secret");
      });
    });

    test("without a reachable node, exec reports an error and does not run the command", async () => {
      const address = `127.0.0.1:${await freePort()}`;
      const { code, stdout, stderr } = await runPaxlock(execArgs([address], "a", "echo", "ran"));

      assert.equal({ code, stdout }, { code: 69, stdout: "" });
      assert.match(stderr, /^paxlock: .*no node could serve.*--address.*\n$/);
    });

    test("exec forwards every catchable signal to the command", async () => {
      await withFakeCluster(1, async (cluster) => {
        const args = execArgs(cluster.addresses, "--kill-after", "1m", "a", "--", ...hearing(0));
        // The test runner may have been started with nohup.
        const child = new ManagedProcess(paxlockCommand(args, { _: "" }));
        await sendAll(child, 0);

        assert.is((await child.waitForExit(10_000)).code, 9);
        assert.is(cluster.owner("a"), null);
      });
    });

    test("a signal cancels the wait for the lock, and the command does not run", async () => {
      await withFakeCluster(1, async (cluster) => {
        cluster.occupy("a");
        for (const [signal, code] of [
          ["SIGINT", 130],
          ["SIGTERM", 143],
        ] as const) {
          const child = startExec(cluster, "a", "echo", "ran");
          await child.until(() => cluster.waiters("a") === 1);

          assert.is((await child.end(signal)).code, code);
          assert.is(child.stdout, "");
          assert.is(cluster.waiters("a"), 0);
        }
      });
    });

    test("the next renewal detects a break whose notification was missed", async () => {
      await withFakeCluster(1, async (cluster) => {
        const child = startExec(cluster, "--ttl", "6s", "a", "--", "sleep", "60");
        await child.until(() => cluster.listeners("a") === 1);
        cluster.occupy("a");

        assert.is((await child.waitForExit(10_000)).code, 75);
        assert.match(child.stderr, "the command is being stopped");
        assert.is(cluster.owner("a"), "other");
      });
    });

    test("descendants in their own process group, as under timeout, are stopped too", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          for (const signal of ["SIGTERM", "SIGKILL"] as const) {
            const file = join(directory, signal);
            const command = pipeline(file, Infinity, "timeout 60 sh");
            const child = startExec(cluster, "--kill-after", KILL_AFTER, "a", "--", ...command);
            await child.until(() => child.stdout === "on\n");
            await child.end(signal, 10_000);
            const written = readFileSync(file, "utf8");
            await sleep(300);

            // `timeout` forwards the signal both to its child and to the child's process group.
            assert.match(written, /^term\n(term\n|x\n)+$/, signal);
            assert.is(readFileSync(file, "utf8"), written, signal);
            cluster.breakLock("a", "");
          }
        });
      });
    });

    test("the command is stopped even if paxlock is killed before it learns the command's PID", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          const [file, preload] = [join(directory, "begun"), join(directory, "killed.cjs")];
          writeFileSync(preload, killedInSpawn(file));
          const script = `: > ${file}; sleep 25; echo outlived`;
          const args = execArgs(cluster.addresses, "a", "--", "sh", "-c", script);
          const env = { NODE_OPTIONS: `--require ${preload}` };
          const child = new ManagedProcess(paxlockCommand(args, env));

          assert.is((await child.exited).signal, "SIGKILL");
          assert.is(child.stdout, "");
          assert.match(child.stderr, "paxlock: killed");
        });
      });
    });

    test("a revoke does not stop the command, but a break stops it and its descendants immediately", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          const file = join(directory, "written");
          // A renewal would detect the break only after 20 minutes.
          const times = ["--ttl", "1h", "--kill-after", KILL_AFTER];
          const child = startExec(cluster, ...times, "a", "--", ...pipeline(file));
          await child.until(() => child.stdout === "on\n" && cluster.listeners("a") === 1);
          cluster.tell("a", { event: "revoked", token: "1", reason: "maintenance" });
          await child.until(() => child.stderr.includes("was revoked (maintenance)"));
          await sleep(300);
          assert.is(existsSync(file), false, "it goes on");
          cluster.breakLock("a", "we need it");
          const { code } = await child.waitForExit(10_000);
          const written = readFileSync(file, "utf8");
          await sleep(300);

          assert.is(code, 75, child.describe());
          assert.match(child.stderr, "it was broken (we need it)");
          assert.match(written, /^term\n(x\n){3,}$/);
          assert.is(readFileSync(file, "utf8"), written);
        });
      });
    });

    test("after SIGTERM, the lock is released once the command's descendants have exited", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          const file = join(directory, "written");
          let atRelease = "";
          cluster.fate = ({ args }) => {
            if (args[0] === "LOCK.RELEASE") atRelease = readFileSync(file, "utf8");
            return "answered";
          };
          for (const [killAfter, more, code] of [
            ["20s", 10, 143],
            [KILL_AFTER, Infinity, 143],
          ] as const) {
            writeFileSync(file, "");
            const command = pipeline(file, more);
            const child = startExec(cluster, "--kill-after", killAfter, "a", "--", ...command);
            await child.until(() => child.stdout === "on\n");
            const exit = await child.end("SIGTERM", 10_000);

            assert.is(exit.code, code, child.describe());
            assert.match(atRelease, more === 10 ? /^term\n(x\n){10}done\n$/ : /^term\n(x\n){3,}$/);
            assert.is(child.stderr.includes("SIGKILL"), more === Infinity);
            await sleep(200);
            assert.is(readFileSync(file, "utf8"), atRelease);
            assert.is(cluster.owner("a"), null);
          }
        });
      });
    });

    test("a job that was suspended for longer than its lease is ended as soon as it wakes up", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          const file = join(directory, "written");
          // Without the suspend, this lease would leave the job three seconds to stop.
          const times = ["--ttl", "9s", "--kill-after", "20s"];
          const command = ["sh", "-c", `echo $$; exec "$@"`, "sh", ...stubborn(file)];
          const child = startExec(cluster, ...times, "a", "--", ...command);
          // Wait for the pid. Without it the group would be 0, which is the test's own process group.
          await child.until(() => existsSync(file) && child.stdout.endsWith("\n"));
          const group = -Number(child.stdout);
          process.kill(group, "SIGSTOP");
          child.signal("SIGSTOP");
          await sleep(10_000);
          writeFileSync(file, "");
          process.kill(group, "SIGCONT");
          child.signal("SIGCONT");
          const { code } = await child.waitForExit(15_000);

          assert.is(code, 75, child.describe());
          const times20ms = readFileSync(file, "utf8").split("x").length;
          assert.ok(times20ms < 60, `it wrote ${times20ms} times`);
        });
      });
    });

    test("time during which the machine was suspended counts towards --kill-after", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          const [preload, suspended] = [
            join(directory, "preload.cjs"),
            join(directory, "suspended"),
          ];
          writeFileSync(preload, suspendedOnce(suspended));
          const jobs = ["taken away", "killed"].map((key) => {
            const file = join(directory, key.replaceAll(" ", "-"));
            const times = ["--ttl", "1h", "--kill-after", "30s"];
            const args = execArgs(cluster.addresses, ...times, key, "--", ...stubborn(file));
            const paxlock = paxlockCommand(args, { NODE_OPTIONS: `--require ${preload}` });
            return { key, file, child: new ManagedProcess(paxlock) };
          });
          for (const { key, file, child } of jobs) {
            await child.until(() => existsSync(file) && cluster.listeners(key) === 1);
            if (key === "killed") child.signal("SIGKILL");
            else cluster.breakLock(key, "");
            await child.until(() => readFileSync(file, "utf8").includes("term\n"));
          }
          writeFileSync(suspended, "");

          // The output pipes close only when the last process that inherited them exits.
          for (const { child } of jobs) await child.waitForExit(10_000);
        });
      });
    });

    test("background processes survive a normal exit of the command, but not its death by a signal", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          for (const [end, code, goesOn] of [
            ["exit 3", 3, true],
            ["kill -9 $$", 137, false],
          ] as const) {
            const file = join(directory, String(code));
            const stop = `${file}.stop`;
            const daemon = `until [ -e ${stop} ]; do echo x >> ${file}; sleep 0.02; done`;
            const script = `(${daemon}) > ${file}.log 2>&1 & until [ -e ${file} ]; do :; done; ${end}`;
            const result = await runExec(cluster, "a", "--", "sh", "-c", script);
            const { size } = statSync(file);
            await sleep(300);
            for (let looks = 0; goesOn && looks < 500 && statSync(file).size === size; looks += 1) {
              await sleep(20);
            }
            const isOn = statSync(file).size > size;
            writeFileSync(stop, "");

            assert.is(result.code, code, result.stderr);
            assert.is(isOn, goesOn, end);
            assert.is(cluster.owner("a"), null);
          }
        });
      });
    });

    test("a loss that only the release detects is reported", async () => {
      await withFakeCluster(1, async (cluster) => {
        cluster.fate = ({ args }) => (args[0] === "subscribe" ? { error: "ERR no" } : "answered");
        const script = `trap "exit 0" USR1; ${TELL_PIDS}; while :; do sleep 0.05; done`;
        const child = startExec(cluster, "a", "--", "sh", "-c", script);
        const [, pid] = await pidsFrom(child);
        cluster.occupy("a");
        process.kill(pid, "SIGUSR1");

        assert.is((await child.waitForExit(10_000)).code, 75);
        assert.match(child.stderr, "was lost before the command ended");
      });
    });

    test("the command may be paxlock again, with options of its own", async () => {
      await withFakeCluster(1, async (cluster) => {
        const address = cluster.addresses.join(",");
        const inner = paxlockCommand(["info", "a", "--json", "--address", address]);
        const info = await runExec(cluster, "a", "--", inner.command, ...inner.args);

        assert.is(info.code, 0, info.stderr);
        assert.match(info.stdout, /"owner":"[0-9a-f]{32}","token":"1"/);
      });
    });
  }),
  { timeoutMs: 60_000 },
);

// These tests use leases of a few seconds, which could expire on a busy machine.
suite(
  "cli/exec in time",
  (test) => {
    test("the lease is renewed while the command runs, through another node if one is gone", async () => {
      await withFakeCluster(2, async (cluster) => {
        const child = startExec(cluster, "--ttl", "3s", "a", "sleep", "6");
        await child.until(() => cluster.owner("a") !== null);
        const owner = cluster.owner("a");
        cluster.kill(0);
        await sleep(4_000);

        assert.is(cluster.owner("a"), owner);
        assert.equal(await child.waitForExit(10_000), { code: 0, signal: null });
        assert.is(cluster.owner("a"), null);
      });
    });

    test("when the lock cannot be renewed, all of the command is gone before the lease ends", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          const file = join(directory, "written");
          const times = ["--ttl", "3s", "--kill-after", "500ms"];
          const child = startExec(cluster, ...times, "a", "--", ...stubborn(file));
          await child.until(() => existsSync(file));
          cluster.fate = () => "silent";
          const endsMs = performance.timeOrigin + cluster.endsMs("a");
          const exit = await child.waitForExit(10_000);
          const lastMs = statSync(file).mtimeMs;
          const written = readFileSync(file, "utf8");
          await sleep(200);

          assert.ok(lastMs < endsMs, `it wrote ${lastMs - endsMs} ms after the end`);
          assert.ok(lastMs > endsMs - 1_200, "it could work until it was lost");
          assert.is(exit.code, 75, child.describe());
          assert.match(child.stderr, "the command is being stopped");
          assert.match(written, "x\n");
          assert.match(written, "term\n");
          assert.is(readFileSync(file, "utf8"), written);
        });
      });
    });

    test("however long --kill-after is, the command is gone before the lease ends, also when paxlock is killed", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          const keys = ["killed", "lost", "lost and killed"];
          const jobs = keys.map((key) => {
            const file = join(directory, key.replaceAll(" ", "-"));
            const args = ["--ttl", "4s", "--kill-after", "20s", key, "--", ...stubborn(file)];
            return { key, file, child: startExec(cluster, ...args) };
          });
          for (const { child, file } of jobs) await child.until(() => existsSync(file));
          cluster.fate = () => "silent";
          await Promise.all(
            jobs.map(async ({ key, file, child }) => {
              const endsMs = performance.timeOrigin + cluster.endsMs(key);
              if (key !== "killed") {
                await child.until(() => child.stderr.includes("is being stopped"));
                await sleep(300);
              }
              if (key !== "lost") child.signal("SIGKILL");
              // The output pipe closes only when the last process that inherited it exits.
              await child.waitForExit(15_000);
              const lateMs = statSync(file).mtimeMs - endsMs;

              assert.ok(lateMs < 0, `${key}: it wrote ${lateMs} ms after the end`);
              assert.match(child.stderr, "the command is being stopped", key);
              assert.match(readFileSync(file, "utf8"), /^(x\n)+term\n(x\n|term\n)+$/, key);
            }),
          );
        });
      });
    });
  },
  { timeoutMs: 60_000 },
);

suite(
  "cli/exec on a terminal",
  together((test) => {
    test("Ctrl-C reaches the command once, and exec returns the command's exit code", async () => {
      await withTemporaryDirectory(async (cwd) => {
        await withFakeCluster(1, async (cluster) => {
          const script =
            'step=0; trap "echo caught; step=1" INT; echo on; n=0; while [ $n -lt 40 ]; do n=$((n+step)); sleep 0.02; done; exit 5';
          writeFileSync(join(cwd, "run"), script);
          const { command, args, env } = paxlockCommand(
            execArgs(cluster.addresses, "a", "--", "sh", "run"),
            {},
            cwd,
          );
          const line = [command, ...args].map((word) => `'${word}'`).join(" ");
          const person =
            "until grep -q '^on' screen; do sleep 0.05; done; printf '\\003'; until grep -q COMMAND_EXIT_CODE screen; do sleep 0.05; done";
          const program = findProgram("script") ?? "script";
          const shell = `touch screen; (${person}) | ${program} -qefc "exec ${line}" screen`;
          const child = new ManagedProcess({
            command: "/bin/sh",
            args: ["-c", shell],
            cwd,
            ...(env && { env }),
          });
          await child.waitForExit(20_000);

          const screen = readFileSync(join(cwd, "screen"), "utf8");
          assert.is([...screen.matchAll(/caught/g)].length, 1, screen);
          assert.match(screen, /COMMAND_EXIT_CODE="5"/);
        });
      });
    });

    test("after a break, the command's descendants exit before paxlock does", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withFakeCluster(1, async (cluster) => {
          const workers = {
            plain: "sh",
            "without-its-environment": "env -i sh",
            "in-a-group-of-its-own": `sh -mc 'sh "$0" & wait'`,
          };
          const files = Object.keys(workers).map((name) => join(directory, name));
          const job = Object.values(workers).map((worker, index) =>
            pipeline(files[index] ?? "", Infinity, worker).at(-1),
          );
          const command = ["sh", "-c", job.join(" & ")];
          const args = execArgs(
            cluster.addresses,
            "--kill-after",
            KILL_AFTER,
            "a",
            "--",
            ...command,
          );
          const child = startOnTerminal(paxlockCommand(args));
          const areOn = (): boolean => child.stdout === "on\r\n".repeat(files.length);
          await child.until(() => areOn() && cluster.listeners("a") === 1);
          cluster.breakLock("a", "");
          const { code } = await child.waitForExit(10_000);
          const written = files.map((file) => readFileSync(file, "utf8"));
          await sleep(300);

          assert.is(code, 75, child.describe());
          for (const [index, file] of files.entries()) {
            assert.match(written[index] ?? "", /^term\n(x\n){3,}$/, file);
            assert.is(readFileSync(file, "utf8"), written[index], file);
          }
        });
      });
    });

    test("on a terminal, each signal is forwarded, or suspends both processes until SIGCONT", async () => {
      await withTemporaryDirectory(async (cwd) => {
        await withFakeCluster(1, async (cluster) => {
          const args = execArgs(cluster.addresses, "--kill-after", "1m", "a", "--", ...hearing(1));
          const terminal = startUnderShell(paxlockCommand(args, {}, cwd));
          await sendAll(terminal, 1);
          await untilFree(cluster);
          writeFileSync(join(cwd, "end"), "");
          await terminal.waitForExit(10_000);
        });
      });
    });

    test("paxlock keeps running if its command does not stop on SIGTSTP", async () => {
      await withTemporaryDirectory(async (cwd) => {
        await withFakeCluster(1, async (cluster) => {
          const script = `trap "" TSTP; ${TELL_PIDS}; until [ -e end ]; do sleep 0.05; done`;
          const args = execArgs(cluster.addresses, "a", "--", "sh", "-c", script);
          const terminal = startUnderShell(paxlockCommand(args, {}, cwd));
          const pids = await pidsFrom(terminal);
          process.kill(pids[0], "SIGTSTP");
          await sleep(3_000);

          assert.equal(
            pids.map((pid) => stateOf(pid) === "T"),
            [false, false],
          );
          writeFileSync(join(cwd, "end"), "");
          await untilFree(cluster);
          await terminal.waitForExit(10_000);
        });
      });
    });

    test("a background write by paxlock under stty tostop suspends both processes", async () => {
      await withTemporaryDirectory(async (cwd) => {
        await withFakeCluster(1, async (cluster) => {
          const script = `echo $PPID $$ > pids; mv pids on; until [ -e end ]; do ${STOPPABLE_SLEEP}; done`;
          const args = execArgs(cluster.addresses, "--ttl", "1h", "a", "--", "sh", "-c", script);
          const paxlock = paxlockCommand(args, {}, cwd);
          const shell =
            'set -m; stty tostop; "$@" & until [ -e end ]; do sleep 0.05; done; stty -tostop; kill -CONT %1; wait';
          const terminal = startOnTerminal({
            ...paxlock,
            command: "sh",
            args: ["-c", shell, "sh", paxlock.command, ...paxlock.args],
          });
          await terminal.until(() => existsSync(join(cwd, "on")) && cluster.listeners("a") === 1);
          const pids = readFileSync(join(cwd, "on"), "utf8").trim().split(" ").map(Number);
          const [pid = 0] = pids;
          try {
            cluster.tell("a", { event: "revoked", token: "1", reason: "maintenance" });
            await terminal.until(() => pids.every((each) => stateOf(each) === "T"));
            writeFileSync(join(cwd, "end"), "");
            await untilFree(cluster);
            await terminal.waitForExit(10_000);
            assert.match(terminal.stdout, "was revoked (maintenance)");
          } finally {
            if (stateOf(pid) !== "") process.kill(-pid, "SIGKILL");
          }
        });
      });
    });

    const redirected = "< /dev/null > out 2>&1";
    const inScript = ["nohup", "sh", "-c", '"$@"; true', "sh"];
    for (const [title, { before = [], env = {}, streams = "" }, heard] of [
      ["the command hears that the terminal is closed, and the lock is released", {}, "hup\n"],
      ["also when no stream leads to the terminal", { streams: redirected }, "hup\n"],
      ["with nohup, both go on when the terminal is closed", { before: ["nohup"] }, ""],
      [
        "also when a shell has started nohup without the terminal's streams",
        { before: ["nohup"], env: { _: "/usr/bin/nohup" }, streams: redirected },
        "",
      ],
      ["also in a script under nohup", { before: inScript, streams: redirected }, ""],
    ] as [string, OnTerminal, string][]) {
      test(title, async () => {
        await withTemporaryDirectory(async (cwd) => {
          await withFakeCluster(1, async (cluster) => {
            const [file, end] = [join(cwd, "heard"), join(cwd, "end")];
            const script = `trap "echo hup >> heard; exit" HUP; echo $PPID > pid; : > heard; until [ -e end ]; do sleep 0.02; done`;
            const args = execArgs(cluster.addresses, "a", "--", "sh", "-c", script);
            // The test runner may itself have been started with nohup.
            const paxlock = paxlockCommand(args, { _: "", ...env }, cwd);
            const [command = "", ...words] = [...before, paxlock.command, ...paxlock.args];
            const terminal = startOnTerminal({ ...paxlock, command, args: words }, streams);
            await terminal.until(() => existsSync(file));
            await terminal.end("SIGKILL");
            if (heard === "") {
              // A shell sends this signal when its terminal is closed.
              process.kill(Number(readFileSync(join(cwd, "pid"), "utf8")), "SIGHUP");
              await sleep(500);
              assert.is.not(cluster.owner("a"), null);
              writeFileSync(end, "");
            }
            await untilFree(cluster);

            assert.is(readFileSync(file, "utf8"), heard);
          });
        });
      });
    }
  }),
  { timeoutMs: 60_000, needs: "script" },
);

suite(
  "cli/exec as the first process of a container",
  together((test) => {
    const start = (cluster: FakeCluster, ...job: readonly string[]): ManagedProcess => {
      const rest = ["--kill-after", "20s", "a", "--", ...job];
      const { command, args, ...paxlock } = paxlockCommand(execArgs(cluster.addresses, ...rest));
      return new ManagedProcess({
        ...paxlock,
        command: findProgram("unshare") ?? "unshare",
        args: ["--pid", "--fork", "--mount-proc", command, ...args],
      });
    };
    const firstOf = ({ pid }: ManagedProcess): number =>
      Number(readFileSync(`/proc/${pid}/task/${pid}/children`, "utf8"));

    test("as PID 1, exec forwards every catchable signal to the command", async () => {
      await withFakeCluster(1, async (cluster) => {
        const container = start(cluster, ...hearing(0));
        await sendAll(container, 0, () => firstOf(container));

        assert.is((await container.waitForExit(10_000)).code, 9, container.describe());
        assert.is(cluster.owner("a"), null);
      });
    });

    for (const [signal, end, rest] of [
      ["SIGTERM", 143, /^term\n(x\n){10}done\n$/],
      ["SIGKILL", null, /^(term\n(x\n)*)?$/],
    ] as const) {
      test(`${signal} to paxlock stops the command and its descendants`, async () => {
        await withTemporaryDirectory(async (directory) => {
          await withFakeCluster(1, async (cluster) => {
            const file = join(directory, "written");
            writeFileSync(file, "");
            // No process reaps orphans here.
            const container = start(cluster, ...pipeline(file, 10));
            await container.until(() => container.stdout === "on\n");
            process.kill(firstOf(container), signal);
            // The output pipe closes only when the last process that inherited it exits.
            const exit = await container.waitForExit(15_000);

            if (end !== null) assert.is(exit.code, end, container.describe());
            assert.match(readFileSync(file, "utf8"), rest);
            assert.is(cluster.owner("a") === null, signal === "SIGTERM");
          });
        });
      });
    }
  }),
  { timeoutMs: 60_000, needs: ["unshare", "root", "namespaces"] },
);

suite(
  "cli/exec on three nodes",
  (test) => {
    test("the lock and queue positions survive the kill of the connected node", async () => {
      await withTemporaryDirectory(async (directory) => {
        await withPaxlockCluster({ args: ["--groups", "2"] }, async (cluster) => {
          const addresses = cluster.ids.map((id) => `127.0.0.1:${cluster.clientPort(id)}`);
          const start = (...args: readonly string[]): ManagedProcess =>
            new ManagedProcess(paxlockCommand(execArgs(addresses, ...args)));
          const client = new Client({ addresses: addresses.slice(1) });
          try {
            // The job runs until the test creates this file, however slow the machine is.
            const may = join(directory, "may-end");
            const script = `until [ -e '${may}' ]; do sleep 0.05; done; echo $PAXLOCK_TOKEN`;
            const holder = start("--ttl", "6s", "a", "--", "sh", "-c", script);
            await holder.until(() => holder.exit === null);
            await holder.until(async () =>
              (await client.info("a"))?.holders.length === 1 ? 1 : null,
            );
            const token = (await client.info("a"))?.holders[0]?.token;
            const waiters: ManagedProcess[] = [];
            for (const name of ["first", "second"]) {
              const command = `echo ${name} $PAXLOCK_TOKEN`;
              const waiter = start("--data", name, "a", "--", "sh", "-c", command);
              waiters.push(waiter);
              await waiter.until(async () =>
                (await client.queue("a")).length === waiters.length ? true : null,
              );
            }
            const [first, second] = await client.queue("a");

            await cluster.node(1).kill();
            // Longer than the lease.
            await sleep(7_000);
            const now = await client.info("a");
            assert.is(now?.holders[0]?.token, token, "still held by the same grant");
            assert.equal(
              (await client.queue("a")).map(({ owner }) => owner),
              [first?.owner, second?.owner],
            );

            writeFileSync(may, "");
            assert.is((await holder.waitForExit(20_000)).code, 0, holder.describe());
            assert.is(holder.stdout, `${token}\n`);
            const tokens: number[] = [Number(token)];
            for (const waiter of waiters) {
              assert.is((await waiter.waitForExit(20_000)).code, 0, waiter.describe());
              tokens.push(Number(waiter.stdout.split(" ")[1]));
            }
            assert.equal(
              tokens,
              [...tokens].sort((one, other) => one - other),
            );
            assert.is(await client.info("a"), null);
          } finally {
            await client.close();
          }
        });
      });
    });
  },
  { timeoutMs: 120_000 },
);
