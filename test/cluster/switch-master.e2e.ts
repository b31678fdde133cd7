/** `+switch-master` of the Sentinel ports: clients that listen there learn where to go when the leader leaves. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";

/** The node that all name as the master: just after the start the lead may still move. */
async function namedByAll(
  cluster: PaxlockCluster,
  clients: readonly RespClient[],
): Promise<number> {
  for (;;) {
    const named = await Promise.all(
      clients.map((client) => client.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")),
    );
    const ports = new Set(named.map((address) => Number((address as readonly unknown[])[1])));
    const found = cluster.ids.find((id) => ports.has(cluster.clientPort(id)));
    if (ports.size === 1 && found !== undefined) {
      for (const client of clients) client.close();
      return found;
    }
    await sleep(500);
  }
}

suite(
  "cluster/switch-master",
  (test) => {
    test("both remaining nodes announce the new leader under the configured and the requested name", async () => {
      await withPaxlockCluster({ doors: ["sentinel"] }, async (cluster) => {
        const host = "127.0.0.1";
        const listenerOf = async (id: number): Promise<RespClient> =>
          RespClient.connect({ port: cluster.doorPort(id, "sentinel"), timeoutMs: 40_000 });
        const leader = await namedByAll(cluster, await Promise.all(cluster.ids.map(listenerOf)));
        const others = cluster.ids.filter((id) => id !== leader);
        const listeners = await Promise.all(others.map(listenerOf));
        for (const listener of listeners) {
          await listener.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "locks");
          await listener.call("SUBSCRIBE", "+switch-master");
        }
        // Each node looks once a second who leads.
        await sleep(2_000);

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
