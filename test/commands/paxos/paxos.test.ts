/** PAXOS.* commands: argument errors, and the round trip of a status reply to a client. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { NodeStatus } from "../../../src/admin/status.ts";
import { readStatus, statusReply } from "../../../src/admin/status.ts";
import { suite } from "../../support/suite.ts";
import { fakeServer, fakeSession, plan, replyOf, textOf } from "../fakes.ts";
import type { GroupStatistics } from "../../../src/commands/statistics.ts";
import { planCommand } from "../../../src/commands/table.ts";

function errorOf(words: string): string {
  const reply = replyOf(words.split(" "));
  assert.ok(isError(reply), words);
  return isError(reply) ? reply.text : "";
}

/** A reply as a RESP2 client reads it: maps are flat lists. */
function flat(reply: Reply): unknown {
  if (Array.isArray(reply)) return (reply as readonly Reply[]).map(flat);
  if (typeof reply !== "object" || reply === null || !("kind" in reply)) return reply;
  return reply.kind === "map" ? reply.entries.flatMap((pair) => pair.map(flat)) : reply;
}

const STATUS: NodeStatus = {
  node: 2,
  cluster: "blue",
  version: "0.2.0",
  clients: { host: "", ports: new Map([["plain", 6379]]) },
  uptimeMs: 1_234,
  diskFailure: "no space left on device",
  rescuesDefaultUser: true,
  options: [],
  certificates: [
    {
      kind: "peer-ca",
      subject: "CN=ca",
      validFromMs: 1,
      validToMs: 2,
      remainingMs: 3,
      state: "expired",
    },
  ],
  nodes: [
    { node: 1, address: "10.0.0.1:16379", connected: false, voter: true, featureLevel: 5 },
    { node: 2, address: "10.0.0.2:16379", connected: true, voter: true, featureLevel: 5 },
    { node: 4, address: "[fd00::4]:16379", connected: true, voter: false, featureLevel: 5 },
  ],
  groups: [
    {
      group: 0,
      role: "leader",
      leader: 2,
      ballot: "7.2",
      chosenIndex: 30,
      appliedIndex: 29,
      leaseMs: 700,
      logBytes: 1_000,
      featureLevel: 5,
      refusesWrites: true,
      members: [
        { node: 1, voter: true, chosenIndex: -1 },
        { node: 2, voter: true, chosenIndex: 30 },
        { node: 4, voter: false, chosenIndex: 12 },
      ],
    },
    {
      group: 1,
      role: "follower",
      leader: 0,
      ballot: "-",
      chosenIndex: 0,
      appliedIndex: 0,
      leaseMs: 0,
      logBytes: 0,
      featureLevel: 5,
      refusesWrites: false,
      members: [],
    },
  ],
};

suite("commands/paxos", (test) => {
  test("PAXOS.HEALTH reports a missing leader or failing disks without a login", () => {
    const health = (changes: Partial<GroupStatistics>): string => {
      const [group] = fakeServer().groupStatistics() as [GroupStatistics];
      const groupStatistics = (): GroupStatistics[] => [group, { ...group, group: 1, ...changes }];
      const server = fakeServer({ password: () => "secret", groupStatistics });
      const session = Object.assign(fakeSession(), { authenticated: false });
      return String(textOf(replyOf("PAXOS.HEALTH", session, server)));
    };
    assert.is(health({}), "OK");
    assert.match(health({ leader: 0, leaderless: true }), /^CLUSTERDOWN /);
    assert.match(health({ leader: 0, refusesWrites: true }), /^MISCONF /);
  });

  test("PAXOS.NEWID avoids removed nodes' IDs", () => {
    const server = fakeServer({ status: () => STATUS, metNodes: () => [9] });
    const planned = plan("PAXOS.NEWID a-1", fakeSession(), server);
    const ready = planned.kind === "steps" ? planned.next(0) : planned;
    assert.equal(ready.kind === "steps" && ready.first.operation, {
      ...{ kind: "new-node-id", requestId: "a-1", above: 9 },
      members: STATUS.nodes.map(({ node }) => node),
    });
    assert.match(errorOf("PAXOS.NEWID a\n7"), "a request ID has 1 to 64");
  });

  test("a valid PAXOS command is passed to the cluster unchanged", () => {
    for (const words of [
      "PAXOS.STATUS",
      "paxos.status 2",
      "PAXOS.HANDOVER 7 255",
      "PAXOS.HANDOVER 0 1",
      "PAXOS.ADDNODE 4 10.0.0.4:16379",
      "PAXOS.ADDNODE 4 node-4.example_net:1",
      "PAXOS.ADDNODE 4 [fd00::4]:65535",
      "PAXOS.REMOVENODE 2",
      "PAXOS.REPLICAS",
      "PAXOS.REPLICAS 5",
    ]) {
      const args = words.split(" ");
      assert.equal(plan(args), { kind: "paxos", args });
    }
  });

  test("a node id is a whole number from 1 to 255", () => {
    for (const id of ["0", "256", "-1", "two", "1.5", "01", "99999999999999999999", "\0"]) {
      for (const words of [
        `PAXOS.STATUS ${id}`,
        `PAXOS.HANDOVER 0 ${id}`,
        `PAXOS.ADDNODE ${id} host:1`,
        `PAXOS.REMOVENODE ${id}`,
      ]) {
        assert.match(errorOf(words), /^ERR a node id is a whole number from 1 to 255, not '/);
      }
    }
  });

  test("a group is one that this cluster has", () => {
    for (const group of ["8", "-1", "x", ""]) {
      assert.is(
        errorOf(`PAXOS.HANDOVER ${group} 1`),
        `ERR a group of this cluster is a whole number from 0 to 7, not '${group}'`,
      );
    }
    const alone = planCommand(
      ["PAXOS.HANDOVER", "1", "1"],
      fakeSession(),
      fakeServer({ groups: 1 }),
    );
    assert.equal(alone, {
      kind: "reply",
      reply: {
        kind: "error",
        text: "ERR a group of this cluster is 0, the only one, not '1'",
      },
    });
  });

  test("an address is host:port", () => {
    for (const address of [
      "host",
      "host:",
      ":1",
      "host:0",
      "host:65536",
      "host:x",
      "fd00::4:16379",
      "[fd00::4]",
      "a,b:1",
      "4=host:1",
      `${"h".repeat(254)}:1`,
    ]) {
      assert.match(errorOf(`PAXOS.ADDNODE 4 ${address}`), /^ERR the address '.*' (has|is) /);
    }
  });

  test("a replica count is 3 or 5, and placement cannot be turned off", () => {
    for (const count of ["1", "2", "4", "7", "-3", "3.0", "three", "99999999999999999"]) {
      assert.match(errorOf(`PAXOS.REPLICAS ${count}`), "ERR the replica count must be 3 or 5");
    }
    for (const word of ["0", "off"]) {
      assert.match(errorOf(`PAXOS.REPLICAS ${word}`), "ERR placement cannot be turned off");
    }
    assert.match(errorOf("PAXOS.REPLICAS 3 3"), "ERR wrong number of arguments");
  });

  test("a wrong number of arguments is rejected", () => {
    for (const name of ["HANDOVER 1", "ADDNODE 1", "REMOVENODE", "REMOVENODE 1 2"]) {
      assert.match(errorOf(`PAXOS.${name}`), /^ERR wrong number of arguments for 'paxos\./);
    }
    assert.is(errorOf("PAXOS.STATUS 1 2"), "ERR PAXOS.STATUS takes one node id or none");
  });

  test("PAXOS commands are flagged noscript, admin and @dangerous", () => {
    const names = ["paxos.removenode", "paxos.status", "paxos.prefer", "paxos.upgrade"];
    const rows = JSON.stringify(flat(replyOf(["COMMAND", "INFO", ...names])));

    for (const word of ['"noscript"', '"admin"', "@dangerous"]) {
      assert.is(rows.split(word).length, names.length + 1, word);
    }
  });

  test("PAXOS.UPGRADE does nothing without the word CONFIRM", () => {
    for (const words of ["", " yes", " CONFIRM 8"]) {
      assert.match(errorOf(`PAXOS.UPGRADE${words}`), "takes the argument CONFIRM");
    }
  });

  test("a status round-trips through its reply, in RESP2 and RESP3", () => {
    const reply = statusReply(STATUS);

    assert.equal(readStatus(reply), STATUS);
    assert.equal(readStatus(flat(reply)), STATUS);
    assert.equal(readStatus(JSON.parse(JSON.stringify(reply))), STATUS);
  });

  test("unknown status fields are ignored, and an invalid status parses as null", () => {
    const list = flat(statusReply(STATUS)) as unknown[];

    assert.equal(readStatus([...list, "weather", ["fine"]]), STATUS);
    for (const reply of [null, 1, "x", [], {}, ["node", 1], { kind: "error", text: "ERR x" }]) {
      assert.is(readStatus(reply), null);
    }
    for (const [index, name] of list.entries()) {
      if (name === "nodes" || name === "groups") {
        assert.is(readStatus(list.with(index + 1, [["x", 1]])), null);
      }
    }
  });
});
