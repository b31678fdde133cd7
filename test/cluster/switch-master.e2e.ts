/** The Sentinel ports publish `+switch-master`, which tells subscribers the new address when the master stops. */
// runner: release
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

suite(
  "cluster/switch-master",
  (test) => {
    test("both remaining nodes announce the new master under the configured and the requested name", async () => {
      // A pause of the leader on a busy machine must not start an election.
      const args = ["--election-timeout", "2s"];
      await withPaxlockCluster({ doors: ["sentinel"], args }, async (cluster) => {
        const host = "127.0.0.1";
        const listenerOf = async (id: number): Promise<RespClient> =>
          RespClient.connect({ port: cluster.doorPort(id, "sentinel"), timeoutMs: 40_000 });
        const first = await listenerOf(1);
        const master = await until("there is a master", async () => {
          const address = String(await first.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "locks"));
          return cluster.ids.find((id) => address === `${host},${cluster.clientPort(id)}`) ?? null;
        });
        first.close();
        const others = cluster.ids.filter((id) => id !== master);
        const listeners = await Promise.all(others.map(listenerOf));
        for (const listener of listeners) {
          assert.equal(await listener.call("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "locks"), [
            host,
            String(cluster.clientPort(master)),
          ]);
          await listener.call("SUBSCRIBE", "+switch-master");
        }

        await cluster.node(master).stop();

        const successors = others.map((id) => `${host} ${cluster.clientPort(id)}`);
        for (const name of ["mymaster", "locks"]) {
          const left = `${name} ${host} ${cluster.clientPort(master)} `;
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
