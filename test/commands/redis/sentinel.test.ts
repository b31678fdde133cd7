/** The SENTINEL and CLUSTER commands that clients use for server discovery. */
import * as assert from "uvu/assert";
import type { ClientNode } from "../../../src/commands/plan.ts";
import { suite } from "../../support/suite.ts";
import { fakeServer, fakeSession, plan } from "../fakes.ts";

const LEADER: ClientNode = { node: 2, host: "b", ports: new Map([["plain", 7]]) };

/** Returns the master name in the command's reply. */
function nameOfMaster(line: string): unknown {
  const server = fakeServer({ sentinelMaster: "locks" });
  const planned = plan(line, fakeSession({ listener: "sentinel" }), server);
  if (planned.kind !== "nodes") throw new Error(`planned as ${planned.kind}`);
  const reply = planned.merge([LEADER], LEADER);
  const master: unknown = Array.isArray(reply) ? reply[0] : reply;
  return (master as { readonly entries: readonly (readonly [string, string])[] }).entries[0]?.[1];
}

suite("commands/sentinel", (test) => {
  test("the list of masters has the configured name", () => {
    assert.is(nameOfMaster("sentinel masters"), "locks");
  });

  test("SENTINEL MASTER accepts any master name", () => {
    assert.is(nameOfMaster("sentinel master orders"), "orders");
  });

  test("a node without a leader does not direct clients to itself", () => {
    const [group] = fakeServer().groupStatistics();
    if (group === undefined) throw new Error("there is a group");
    const lost = { groupStatistics: () => [{ ...group, leader: 0, leaderless: true }] };
    const self: ClientNode = { ...LEADER, ports: new Map([["cluster", 8]]) };
    const ask = (listener: "sentinel" | "cluster", line: string): unknown => {
      const planned = plan(line, fakeSession({ listener }), fakeServer(lost));
      if (planned.kind !== "nodes") throw new Error(`planned as ${planned.kind}`);
      return planned.merge([self], self);
    };
    assert.equal(ask("sentinel", "sentinel get-master-addr-by-name locks"), { kind: "nil-array" });
    assert.equal(ask("sentinel", "sentinel masters"), []);
    assert.match(JSON.stringify(ask("cluster", "cluster slots")), "CLUSTERDOWN");
    assert.match(String(ask("cluster", "cluster info")), "cluster_state:fail");
  });
});
