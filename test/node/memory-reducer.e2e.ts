/** On Node.js 20, only the order of imports keeps V8's memory reducer from discarding a node's compiled code. */
// runner: same-node (needs Node 20)
import * as assert from "uvu/assert";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

/** Once the reducer is scheduled, this flag makes it log a line every eight seconds. */
const TRACE = "--trace-gc-verbose";
const TRACED = "Memory reducer";

/** Grows the heap enough to schedule the reducer, and then stays idle. */
const CONTROL = "const a = Array.from({ length: 5e5 }, () => ({})); setInterval(() => a, 1000);";

suite(
  "node/memory reducer",
  (test) => {
    test("a node does not run V8's memory reducer", async () => {
      await withTemporaryDirectory(async (directory) => {
        const port = String(await freePort());
        const serve = paxlockCommand(["serve", "--port", port, "--dir", directory]);
        const node = new ManagedProcess({ ...serve, args: [TRACE, ...serve.args] });
        let control: ManagedProcess | undefined;
        try {
          await node.until(() => node.stdout.includes("ready") || null);
          const plain = new ManagedProcess({
            command: serve.command,
            args: [TRACE, "-e", CONTROL],
          });
          control = plain;
          await plain.until(() => plain.stdout.includes(TRACED) || null);

          assert.not.match(node.stdout, TRACED);
          assert.is(node.exit, null);
        } finally {
          await Promise.all([node.end("SIGKILL"), control?.end("SIGKILL")]);
        }
      });
    });
  },
  {
    timeoutMs: 90_000,
    unavailable: process.version.startsWith("v20.") ? null : "it needs Node.js 20",
  },
);
