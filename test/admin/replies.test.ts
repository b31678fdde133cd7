/** Pins the names, order and types of the fields of administrative replies. Scripts and released CLIs read them. */
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { KeySlots } from "../../src/base/slots/key-slots.ts";
import type { MapReply, Reply } from "../../src/base/reply.ts";
import { readStatus, statusReply } from "../../src/admin/status.ts";
import { decodeMap } from "../../src/machine/cluster/cluster-map.ts";
import { HOLD, Scene } from "../cluster/abandon/abandon-scene.ts";
import { SPLIT, SplitWorld } from "../cluster/split/split-world.ts";
import { fakeServer, fakeSession, plan } from "../commands/fakes.ts";
import { suite } from "../support/suite.ts";

/** Shows an integer as `#` and a string as `$`, and only the first item of a list. */
function shapeOf(reply: Reply): string {
  if (reply === null) return "nil";
  if (typeof reply !== "object") return typeof reply === "string" ? "$" : "#";
  if (!("kind" in reply)) return `[${reply.slice(0, 1).map(shapeOf).join()}]`;
  if (reply.kind !== "map") return JSON.stringify(reply);
  return `{${reply.entries.map(([name, value]) => `${String(name)}:${shapeOf(value)}`).join(" ")}}`;
}

function map(fields: Readonly<Record<string, Reply>>): MapReply {
  return { kind: "map", entries: Object.entries(fields) };
}

// prettier-ignore
const FULL_STATUS = map({
  node: 1, cluster: "blue", version: "0.7.0", clients: map({ host: "a", plain: 2, tls: 3 }),
  "uptime-ms": 4, "disk-failure": "full",
  nodes: [map({
    node: 5, address: "b:1", connected: 0, voter: 1, "feature-level": 6, zone: "east",
    rejected: 1, "rejection-code": "cluster", reason: "why", "down-ms": 8, "replace-in-ms": 9, "not-replaced": "off",
  })],
  groups: [map({
    group: 0, role: "leader", leader: 1, ballot: "2.1", chosen: 11, applied: 10, "lease-ms": 12, "log-bytes": 13,
    "refuses-writes": 0, members: [map({ node: 5, voter: 1, chosen: -1 })], "feature-level": 6,
    hosts: [1, 5], hosted: 0, "handed-over": 1, "history-marks": [map({ stream: "s", sequence: 14, "until-ms": 15 })],
  })],
  "rescue-default-user": 0, replicas: 3, recovery: "held", "hold-ms": 16,
  "preferred-leaders": map({ version: 17, nodes: [1], zones: ["east"] }),
  "last-backup-ms": 18, "split-off": 1, stopping: 1,
  certificates: [map({
    kind: "peer", subject: "CN=a", "valid-from-ms": 19, "valid-to-ms": 20, "remaining-ms": 21, state: "valid",
  })],
  "sink-errors": [map({ sink: "pg", error: "down" })],
  history: map({ failure: "", owners: "text", losses: [] }),
  options: [map({ name: "nx-wait", value: "50" })],
});

suite("admin/replies", (test) => {
  test("PAXOS.STATUS keeps every optional field", () => {
    const status = present(readStatus(FULL_STATUS), "the reply is a status");
    assert.equal(statusReply(status), FULL_STATUS);

    const losses = [{ source: "group 0", sink: "pg", events: 1, ageMs: 2 }];
    const reply = statusReply({ ...status, history: { failure: "", owners: "", losses } });
    assert.match(shapeOf(reply), "losses:[{source:$ sink:$ events:# age-ms:#}]");
  });

  test("PAXOS.GROUPS and PAXOS.MOVES keep their fields", () => {
    const all = KeySlots.ALL.text;
    const move = {
      ...{ id: 1, subject: "all", to: { group: 1 }, state: "moving", counted: all, left: all },
      ...{ slots: all, arrived: 0, beganMs: 0, endedMs: 0, longestPauseMs: 0, reason: "" },
    };
    const slots = {
      ...fakeServer().slots,
      ownedBy: () => KeySlots.ALL,
      tenantDatabases: () => new Map([["a", 0]]),
    };
    const shape = (words: string, changes: object): string => {
      const planned = plan(words, fakeSession(), fakeServer({ slots }));
      const stored = JSON.stringify({ ...decodeMap("", 2), ...changes });
      return planned.kind === "group" ? shapeOf(planned.finish?.(stored) ?? null) : planned.kind;
    };

    const group = "group:# state:$ slots:# ranges:[[#]] tenant-slots:{a:#}";
    assert.is(shape("PAXOS.GROUPS", {}), `[{${group}}]`);
    assert.is(
      shape("PAXOS.GROUPS", { placement: { hosts: [[1], [1]] } }),
      `[{${group} hosts:[#]}]`,
    );
    assert.is(
      shape("PAXOS.MOVES", { moves: [move] }),
      "[{id:# subject:$ from:[#] to:# state:$ slots:# arrived:# elapsed-ms:# longest-pause-ms:# reason:$}]",
    );
  });

  test("PAXOS.BALANCE, PAXOS.PREFER, PAXOS.BACKUP and PAXOS.ABANDON keep their fields", () => {
    const scene = new Scene();
    const shape = (line: string): string => shapeOf(scene.admin(line));

    assert.is(
      shape("paxos.balance"),
      "{enabled:# state:$ detail:$ warnings:[] desired-nodes:nil " +
        "nodes:[{node:# draining:# requests-per-second:# bytes:#}] actions:[{age-ms:# action:$ reason:$ move:#}]}",
    );
    assert.is(shape("paxos.prefer"), "{nodes:[] zones:[]}");
    assert.equal((scene.admin("paxos.backup begin") as Reply[]).map(shapeOf), [
      "$",
      "#",
      "#",
      "[[#]]",
    ]);
    scene.lose(4, 5);
    assert.is(
      shape(`paxos.abandon 1 ${HOLD} DRYRUN`),
      "{group:# action:$ cluster:$ hosts:[#] unreachable:[#] survivor:# target:# hold-ms:# " +
        "tokens-above:$ headroom-years:# lost:$ warnings:[$]}",
    );
    const progress = "{group:# state:$ survivor:nil hold-ms:# tokens-above:$ lost:$ detail:$}";
    assert.is(shape(`paxos.abandon 1 ${HOLD} EMPTY`), progress);
    assert.is(shape("paxos.abandon"), `[${progress}]`);
  });

  test("PAXOS.SPLIT keeps its fields", () => {
    const scene = new SplitWorld();
    const node = scene.world.node(4);
    node.connections = [{ db: 0, address: "c:1", user: "default", name: "" }];

    assert.is(
      shapeOf(scene.admin(1, `paxos.split check ${SPLIT}`)),
      "{stage:$ detail:$ nodes:[#] tenants:[$] cluster:$ wrong-side:# silent:[] " +
        "connections:[{node:# address:$ user:$ name:$}] others:[]}",
    );
    node.connections = [];
    scene.complete(1);
    assert.match(
      shapeOf(scene.admin(1, "paxos.split")),
      "others:[{cluster:$ nodes:[#] addresses:[$] tenants:[$] default-databases:#}]",
    );
  });
});
