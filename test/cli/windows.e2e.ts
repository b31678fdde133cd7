/** What Paxlock reports on Windows. Only the name of the platform is imitated. */
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import * as assert from "uvu/assert";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const PRELOAD = 'Object.defineProperty(process, "platform", { value: "win32" });';
const WINDOWS = { NODE_OPTIONS: `--import=data:text/javascript,${encodeURIComponent(PRELOAD)}` };

suite(
  "cli/windows",
  (test) => {
    test("serve, local and exec recommend WSL, and create no files", () =>
      withTemporaryDirectory(async (directory) => {
        const env = { ...WINDOWS, PAXLOCK_PORT: String(await freePort()) };
        for (const args of [["serve"], ["local"], ["exec", "job", "--", "touch", "file"]]) {
          const command = new ManagedProcess(paxlockCommand(args, env, directory));
          assert.is((await command.waitForExit(30_000)).code, 1);
          assert.match(command.stderr, "does not run on Windows; use WSL");
        }
        assert.equal(readdirSync(directory), []);
      }));

    test("the client loads, and startPaxlock recommends WSL", () => {
      const program = `${PRELOAD} require("paxlock/client"); require("paxlock/testing").startPaxlock();`;
      const cwd = new URL("../../", import.meta.url);
      const { stderr } = spawnSync(process.execPath, ["-e", program], { cwd, encoding: "utf8" });

      assert.match(stderr, "paxlock/testing does not run on Windows; use WSL");
    });
  },
  { timeoutMs: 120_000 },
);
