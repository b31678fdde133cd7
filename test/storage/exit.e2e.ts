/** A process must be able to exit immediately, even during a storage write. */
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { compile } from "../support/bundle.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

/** Starts a program from this directory. */
async function start(program: string, ...args: string[]): Promise<ManagedProcess> {
  const path = await compile(fileURLToPath(new URL(program, import.meta.url)));
  return new ManagedProcess({ command: process.execPath, args: [path, ...args] });
}

suite(
  "storage/exit",
  (test) => {
    for (const delayMs of [0, 250, 400]) {
      test(`a process exits ${delayMs} ms into a checkpoint`, () =>
        withTemporaryDirectory(async (directory) => {
          const child = await start("exiting-process.ts", directory, String(delayMs));

          const { code } = await child.waitForExit(30_000);

          assert.is(code, 7, child.describe());
          // On a fast disk, the checkpoint may finish before the longest delay.
          assert.match(child.stdout, /exiting\n$/);
        }));
    }

    test("an exiting process with a stalled write reports it and kills itself", () =>
      withTemporaryDirectory(async (directory) => {
        const child = await start("stuck-exit-process.ts", directory);

        const { signal } = await child.waitForExit(30_000);

        assert.is(signal, "SIGKILL", child.describe());
        assert.is(child.stdout, "exiting\n");
        assert.match(child.stderr, /blocks the exit with code 7/);
      }));
  },
  { timeoutMs: 60_000 },
);
