/**
 * Uses strace to inject system call errors into this process, simulating a failing disk or exhausted
 * thin-provisioned storage. Tracing requires root.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import {
  accepted,
  checkpoint,
  commit,
  logOf,
  stringRow,
  withFolder,
  withStorage,
} from "./support.ts";

/** Runs `body` with the given fault injection, and returns the traced system calls. */
async function whileFailing(
  directory: string,
  failure: string,
  body: () => Promise<void>,
): Promise<string> {
  const trace = join(dirname(directory), "trace");
  const calls = ["-e", "trace=pwrite64,fdatasync,fsync", "-e", `inject=${failure}`];
  const tracer = spawn("strace", ["-f", "-y", "-p", String(process.pid), ...calls, "-o", trace], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  const exited = once(tracer, "exit");
  // strace prints a line once it has attached.
  await once(tracer.stderr, "data");
  try {
    await body();
  } finally {
    tracer.kill("SIGINT");
    await exited;
  }
  return readFileSync(trace, "utf8");
}

async function failureOf(write: Promise<void>): Promise<string | null> {
  return write.then(
    () => null,
    (thrown: unknown) => String(thrown),
  );
}

suite(
  "storage/failing-writes",
  (test) => {
    test("after a failed fsync, a commit is written again before the next fsync", () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { log: [accepted(0, 1)] });
          const trace = await whileFailing(directory, "fdatasync:error=EIO:when=1", async () => {
            const again = { log: [accepted(0, 2)] };
            assert.match((await failureOf(commit(storage, again))) ?? "", /EIO/);
            await commit(storage, again);
          });
          const ofLog = trace.split("\n").filter((line) => line.includes("log-0000000001.plx"));
          const made = ofLog.map((line) => /(pwrite64|fdatasync)\(/.exec(line)?.[1]);
          assert.equal(made, ["pwrite64", "fdatasync", "pwrite64", "fdatasync"]);
        });
        await withStorage(directory, (opened) => {
          assert.is(logOf(opened, 0).length, 2);
        });
      }));

    test("checkpoints continue after a state write fails while a snapshot is being read", () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          const rows = Array.from({ length: 200 }, (_, row) => stringRow(row));
          await commit(storage, { state: [checkpoint(0, 1, rows)] });
          const view = storage.openSnapshot(0);
          const read = view?.next(1).length ?? 0;
          await whileFailing(directory, "pwrite64:error=EIO:when=1", async () => {
            const failure = await failureOf(commit(storage, { state: [checkpoint(0, 2)] }));
            assert.match(failure ?? "", /EIO/);
            const unchanged = storage.openSnapshot(0);
            assert.is(unchanged?.appliedIndex, 1);
            unchanged?.close();
          });

          await commit(storage, { state: [checkpoint(0, 2)] });
          assert.is(read + (view?.next(1_000_000).length ?? 0), rows.length);
          view?.close();
          const next = storage.openSnapshot(0);
          assert.is(next?.appliedIndex, 2);
          next?.close();
        });
        await withStorage(directory, ({ recovery }) => {
          assert.is(recovery.checkpoint(0)?.appliedIndex, 2);
        });
      }));

    test("checkpoints after a merge go to the new state file, and are acknowledged after the directory's fsync", () =>
      withFolder(async (directory) => {
        let trace = "";
        await withStorage(directory, async ({ storage }) => {
          const write = (index: number): Promise<void> =>
            commit(storage, { state: [checkpoint(0, index, [stringRow(1, "x".repeat(900_000))])] });
          for (let index = 1; index <= 5; index++) await write(index);
          trace = await whileFailing(directory, "fsync:error=EIO:when=1", async () => {
            // This write triggers the merge.
            await write(6);
            if ((await failureOf(write(7))) !== null) await write(7);
          });
        });
        await withStorage(directory, ({ recovery }) => {
          assert.is(recovery.checkpoint(0)?.appliedIndex, 7);
        });
        assert.match(
          trace,
          /fsync.* EIO .*INJECTED[^]*fsync\(.*data>\) += 0\n[^]*pwrite64.*state\.plx>/,
        );
      }));
  },
  { timeoutMs: 60_000, needs: ["strace", "root"] },
);
