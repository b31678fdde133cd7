/**
 * Runs the build stage of `docker/Dockerfile` step by step in a temporary directory, because containers have no
 * network access in the test environment. It uses the checkout's packages, and runs npm's install only as a dry
 * run.
 */
// runner: release
// runner: online
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));
const STEP_LIMIT_MS = 240_000;

suite(
  "docker/build-stage",
  (test) => {
    test("the Docker build stage has all the files it needs, and its output runs", async () => {
      const dockerfile = readFileSync(join(root, "docker/Dockerfile"), "utf8");
      const stage = present(/ AS build\n([^]*?)\nFROM /.exec(dockerfile)?.[1], "there is a stage");
      const given = readFileSync(join(root, "docker/Dockerfile.dockerignore"), "utf8").split("\n");
      await withTemporaryDirectory(async (folder) => {
        const run = async (command: string, env: NodeJS.ProcessEnv = {}): Promise<string> => {
          const child = new ManagedProcess({
            command: "sh",
            args: ["-c", command],
            cwd: folder,
            env: { ...process.env, ...env },
          });
          const { code } = await child.waitForExit(STEP_LIMIT_MS);
          assert.is(code, 0, child.describe());
          return child.stdout;
        };
        for (const line of stage.split("\n")) {
          const [step, ...words] = line.split(" ");
          if (step === "COPY") {
            for (const name of words.slice(0, -1)) {
              assert.ok(given.includes(`!${name}`), `the builder is not given ${name}`);
              cpSync(join(root, name), join(folder, name), { recursive: true });
            }
          } else if (step === "RUN" && line.includes("npm ci")) {
            await run(words.join(" "), { npm_config_dry_run: "true" });
            await run(`cp -a '${join(root, "node_modules")}' .`);
          } else if (step === "RUN") {
            await run(words.join(" "));
          }
        }
        assert.match(await run("ls"), /^dist\nnode_modules\npackage-lock.json\npackage.json\n$/);
        await run(`node -e 'require("mongodb"); require("pg")'`);
        assert.match(await run("node dist/cli/main.js --version"), /^\d+\.\d+\.\d+\n$/);
      });
    });
  },
  { timeoutMs: 600_000 },
);
