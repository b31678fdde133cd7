/** Checks how `paxlock restore` judges the addresses of the old cluster. */
import { createServer } from "node:net";
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { NodeClient } from "../../../src/cli/connection/node-client.ts";
import { probeOldCluster } from "../../../src/cli/restore/old-cluster.ts";
import { readStatus } from "../../../src/admin/status.ts";
import { withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";

const host = "127.0.0.1";

suite("cli/restore: the old cluster", (test) => {
  test("a probe of the old cluster's client address reports running, stopped or unknown, depending on the reply", async () => {
    await withPaxlock({}, async ({ port }) => {
      const client = await NodeClient.open({ host, port, password: "" }, 30_000);
      const status = present(readStatus(await client.call("PAXOS.STATUS")), "the node replies");
      client.close();
      const [closed, balancerPort, ownPort] = [
        await freePort(),
        await freePort(),
        await freePort(),
      ];
      // A load balancer without a backend.
      const balancer = createServer((socket) => socket.destroy()).listen(balancerPort, host);
      const probe = async (at: number, clusterId: string, ownHost = host): Promise<string[]> => {
        const copy = { clusterId, members: [], address: `${host}:${at}` };
        const target = { status, endpoint: { host: ownHost, port: ownPort }, tls: undefined };
        return (await probeOldCluster(copy, target)).map(({ state }) => state);
      };
      try {
        // A probe of a starved node times out, and must then be repeated.
        const conclusive = async (clusterId: string): Promise<string[]> => {
          const states = await probe(port, clusterId);
          return states[0] === "unknown" ? conclusive(clusterId) : states;
        };
        assert.equal(await conclusive(status.cluster), ["running"]);
        assert.equal(await conclusive("other"), ["stopped"]);
        const third = { ...status, cluster: "third" };
        for (let detail = ""; !detail.startsWith("leads to cluster ");) {
          const [found] = await probeOldCluster(
            { clusterId: "other", members: [], address: `${host}:${port}` },
            { status: third, endpoint: { host, port: ownPort }, tls: undefined },
          );
          assert.is(found?.state, "unknown");
          detail = found?.detail ?? "";
        }
        assert.equal(await probe(closed, "other"), ["stopped"]);
        assert.equal(await probe(balancerPort, "other"), ["unknown"]);
        assert.equal(await probe(ownPort, "other"), []);
        // The target's address is only compared, never contacted.
        assert.equal(await probe(closed, "other", "new.invalid"), ["unknown"]);
      } finally {
        balancer.close();
      }
    });
  });
});
