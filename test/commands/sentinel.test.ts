/** The SENTINEL and CLUSTER commands that clients use for server discovery. */
import * as assert from "uvu/assert";
import type { ClientNode } from "../../src/commands/plan.ts";
import { suite } from "../support/suite.ts";
import { fakeServer, fakeSession, plan } from "./fakes.ts";

const LEADER: ClientNode = { node: 2, host: "b", ports: new Map([["plain", 7]]), leads: true };

function reportsNoMaster(): never {
  throw new Error("a reply without the master's address must not count as a report");
}

/** Returns the master name in the command's reply. */
function nameOfMaster(line: string): unknown {
  const server = fakeServer({ sentinelMaster: "locks" });
  const planned = plan(line, fakeSession({ listener: "sentinel" }), server);
  if (planned.kind !== "nodes") throw new Error(`planned as ${planned.kind}`);
  const reply = planned.merge([LEADER], () => LEADER);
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

  test("SENTINEL SENTINELS, REPLICAS and CKQUORUM do not count as announcing a master to the client", () => {
    for (const word of ["sentinels", "replicas", "ckquorum"]) {
      const planned = plan(`sentinel ${word} locks`, fakeSession({ listener: "sentinel" }));
      if (planned.kind !== "nodes") throw new Error(`planned as ${planned.kind}`);
      assert.not.throws(() => planned.merge([LEADER], reportsNoMaster));
    }
  });

  test("a node without a leader does not direct clients to itself", () => {
    const [group] = fakeServer().groupStatistics();
    if (group === undefined) throw new Error("there is a group");
    const lost = { groupStatistics: () => [{ ...group, leader: 0, leaderless: true }] };
    const self: ClientNode = { ...LEADER, leads: false, ports: new Map([["cluster", 8]]) };
    const ask = (listener: "sentinel" | "cluster", line: string): unknown => {
      const planned = plan(line, fakeSession({ listener }), fakeServer(lost));
      if (planned.kind !== "nodes") throw new Error(`planned as ${planned.kind}`);
      return planned.merge([self], reportsNoMaster);
    };
    assert.equal(ask("sentinel", "sentinel get-master-addr-by-name locks"), { kind: "nil-array" });
    assert.equal(ask("sentinel", "sentinel masters"), []);
    assert.match(JSON.stringify(ask("cluster", "cluster slots")), "CLUSTERDOWN");
    assert.match(String(ask("cluster", "cluster info")), "cluster_state:fail");
  });
});
