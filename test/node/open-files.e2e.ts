/** A node whose open-file limit is below `maxclients`. */
import { connect } from "node:net";
import * as assert from "uvu/assert";
import { readStatus } from "../../src/admin/status.ts";
import { viewCluster } from "../../src/commands/paxos/cluster-view.ts";
import { ManagedProcess } from "../support/managed-process.ts";
import { paxlockCommand } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";

suite(
  "open-file limit",
  (test) => {
    test("maxclients is lowered, so that leaked connections leave descriptors for the node", () =>
      withTemporaryDirectory(async (directory) => {
        const port = await freePort();
        const serve = paxlockCommand(["serve", "--port", `${port}`, "--dir", directory]);
        const args = ["-c", 'ulimit -n 256 && exec "$@"', "sh", serve.command, ...serve.args];
        const node = new ManagedProcess({ ...serve, command: "sh", args });
        try {
          await until("the node is ready", () => node.stdout.includes('"ready"'));
          const client = await RespClient.connect({ port });
          assert.equal(await client.call("CONFIG", "GET", "maxclients"), ["maxclients", "128"]);
          assert.match(node.stdout, "maxclients is lowered");
          assert.match(
            JSON.stringify(await client.call("CONFIG", "SET", "maxclients", "129")),
            "try with 128",
          );

          const warnings = async (): Promise<string> => {
            const status = readStatus(await client.call("PAXOS.STATUS"));
            assert.ok(status);
            return viewCluster(status, []).warnings.join();
          };
          assert.is(await warnings(), "");

          const leaked = Array.from({ length: 300 }, () =>
            connect(port, "127.0.0.1")
              .resume()
              .on("error", () => undefined),
          );
          await until(
            "the excess is rejected",
            () => leaked.filter(({ closed }) => !closed).length === 127,
          );
          assert.is(await client.call("SET", "lock", "me", "NX"), "OK");
          assert.match(await warnings(), "node 1 has reached maxclients");
        } finally {
          await node.end("SIGKILL");
        }
      }));
  },
  { timeoutMs: 120_000 },
);
