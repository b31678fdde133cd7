/** Runs the Python client with native threads, gevent and eventlet, while its process is busy or forks. */
// runner: timed-light (holders must renew leases of three seconds)
// runner: online
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { overlapping } from "./overlap.ts";
import { SDK } from "./packages.ts";
import { output, pythonLibraries } from "./projects.ts";
import { urlOf } from "./stage.ts";

const cwd = fileURLToPath(new URL("python", import.meta.url));

const RUNTIMES = {
  "native threads": ["threads", "first"],
  "gevent, patched before the import": ["gevent", "first"],
  "gevent, patched while a lock is held": ["gevent", "last"],
  "gevent, with unpatched threads": ["gevent", "sockets-only"],
  "eventlet, patched before the import": ["eventlet", "first"],
  "eventlet, patched while a lock is held": ["eventlet", "last"],
};

suite(
  "sdk/python-runtimes",
  (test) => {
    const overlappingTest = overlapping<(args: readonly string[]) => Promise<string>>(
      test,
      async (use) => {
        const libraries = ["requirements.txt", "requirements-greenlets.txt"].map(async (name) =>
          pythonLibraries(join(cwd, name)),
        );
        const PYTHONPATH = [join(SDK, "python/src"), ...(await Promise.all(libraries))].join(":");
        const env = { ...process.env, PYTHONPATH, PYTHONDONTWRITEBYTECODE: "1" };
        await withPaxlock({}, async ({ port }) =>
          use(async (args) =>
            output({ command: "python3", args: ["runtimes.py", urlOf(port), ...args], cwd, env }),
          ),
        );
      },
    );
    for (const [runtime, args] of Object.entries(RUNTIMES))
      overlappingTest(
        `${runtime}: busy holders keep their locks, and forks take none`,
        async (run) => assert.is(await run(args), "done\n"),
      );
  },
  { timeoutMs: 600_000, needs: ["python3", "pip3"] },
);
