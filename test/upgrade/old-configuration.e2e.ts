/** The configuration files that the previous release has generated still load. */
// runner: online (installs the packages of an earlier release)
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { loadConfiguration } from "../../src/config/load.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { LAST_RELEASE, releasedBuild, unavailable } from "./released-build.ts";

suite(
  "upgrade/old-configuration",
  (test) => {
    test(`the files of paxlock init ${LAST_RELEASE.version} load without a warning`, async () => {
      const root = await releasedBuild(LAST_RELEASE.commit);
      await withTemporaryDirectory((cwd) => {
        const init = ["init", "127.0.10.1", "127.0.10.2", "127.0.10.3"];
        const { command, args, env } = paxlockCommand(init, {}, cwd, root);
        execFileSync(command, args, { cwd, env, stdio: "pipe" });
        const files = readdirSync(cwd, { recursive: true, encoding: "utf8" }).filter((file) =>
          /(node|paxlock)\.conf$/.test(file),
        );
        assert.is(files.length, 4);

        for (const file of files) {
          const loaded = loadConfiguration({
            argv: ["--config", join(cwd, file)],
            env: {},
            workingDirectory: cwd,
            readFile: (path) => readFileSync(path),
          });
          assert.ok(loaded.ok, loaded.ok ? "" : loaded.message);
          const { warnings, ignoredLines } = loaded.configuration;
          assert.equal([...warnings, ...ignoredLines], [], file);
        }
      });
    });
  },
  { timeoutMs: 120_000, unavailable: unavailable(LAST_RELEASE.commit) },
);
