/** The Sentinel ports publish `+switch-master`, which tells subscribers the new address after a leader change. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";

suite(
  "cluster/switch-master",
  (test) => {
    test("both remaining nodes announce the new leader under the configured and the requested name", async () => {
      // A pause of the leader on a busy machine must not start an election.
      const args = ["--election-timeout", "2s"];
      await withPaxlockCluster({ doors: ["sentinel"], args }, async (cluster) => {
        const host = "127.0.0.1";
        const listenerOf = async (id: number): Promise<RespClient> =>
          RespClient.connect({ port: cluster.doorPort(id, "sentinel"), timeoutMs: 40_000 });
        // Without a preference, a new cluster may change its leader at any moment.
        const leader = 2;
        await taken(await cluster.node(leader).client(), "PAXOS.PREFER", "NODE", leader);
        await cluster.until("the preferred node leads", ({ groups }) =>
          groups[0]?.leader === leader ? null : "another node leads",
        );
        // Let every node announce that leader first.
        await sleep(2_000);
        const others = cluster.ids.filter((id) => id !== leader);
        const listeners = await Promise.all(others.map(listenerOf));
        for (const listener of listeners) {
          assert.equal(await listener.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "locks"), [
            host,
            String(cluster.clientPort(leader)),
          ]);
          await listener.call("SUBSCRIBE", "+switch-master");
        }

        await cluster.node(leader).stop();

        const successors = others.map((id) => `${host} ${cluster.clientPort(id)}`);
        for (const name of ["mymaster", "locks"]) {
          const left = `${name} ${host} ${cluster.clientPort(leader)} `;
          const told = await Promise.all(listeners.map((listener) => listener.reply()));
          for (const message of told) {
            const [kind, channel, text] = message as readonly unknown[];
            assert.equal([kind, channel], ["message", "+switch-master"]);
            assert.ok(successors.includes(String(text).replace(left, "")), String(text));
          }
        }
        for (const listener of listeners) listener.close();
      });
    });
  },
  { timeoutMs: 120_000 },
);
