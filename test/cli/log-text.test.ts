/** The text that `paxlock log dump` prints for every kind of log value. */
import * as assert from "uvu/assert";
import type { AcceptedRecord, Recovery } from "../../src/base/ports.ts";
import { dump, lineText, type DumpLine, type DumpRange } from "../../src/cli/log-text.ts";
import { NO_ORIGINS } from "../../src/machine/entry.ts";
import { guarded } from "../../src/machine/moves/guard.ts";
import { moveOperation } from "../../src/machine/moves/move-steps.ts";
import { ballotOf } from "../../src/paxos/ballot.ts";
import { encodeMembers } from "../../src/paxos/members.ts";
import { NO_OP } from "../../src/paxos/records.ts";
import { encodeEntry } from "../../src/wire/entry-codec.ts";
import { suite } from "../support/suite.ts";

const ENTRY = encodeEntry({
  level: 1,
  nowMs: 1_234,
  wallMs: Date.UTC(2026, 0, 2),
  operations: [
    { kind: "get", db: 0, key: "a" },
    { kind: "delete", db: 3, keys: ["\xff\n", "k".repeat(100)] },
  ],
  proposal: { node: 2, boot: 5, number: 77, after: 0 },
  origins: [{ index: 1, node: 3, boot: 4, sequence: 9, floor: 8 }],
});

const NOTHING = encodeEntry({
  level: 0,
  nowMs: 1,
  wallMs: 0,
  operations: [],
  proposal: null,
  origins: NO_ORIGINS,
});

const MEMBERS = encodeMembers([
  { id: 1, voter: true, address: "10.0.0.1:16379" },
  { id: 4, voter: false, address: "10.0.0.4:16379" },
]);

function record(group: number, index: number, value: Uint8Array): AcceptedRecord {
  return { group, index, ballot: ballotOf(7, 2), value };
}

const LOG: readonly AcceptedRecord[] = [
  record(1, 5, NO_OP),
  record(1, 6, ENTRY),
  record(1, 7, MEMBERS),
  record(1, 8, NOTHING),
  record(1, 9, Uint8Array.of(99, 1, 2)),
  record(1, 10, MEMBERS.subarray(0, 4)),
];

/** Returns a log reader that passes a group's records to the visitor. */
function visitOf(records: readonly AcceptedRecord[]): Recovery["log"] {
  return (group, visit) => {
    for (const each of records) if (each.group === group) visit(each);
  };
}

/** Two groups, the second with a log. */
const RECOVERY: Recovery = {
  dropped: () => null,
  groups: 2,
  promise: (group) => (group === 1 ? ballotOf(8, 3) : 0),
  checkpoint: () => null,
  rows: () => undefined,
  log: visitOf(LOG),
  damage: (place, reason) => new Error(`${place}: ${reason}`),
};

function lines(range: Partial<DumpRange> = {}): DumpLine[] {
  const found: DumpLine[] = [];
  dump(RECOVERY, { group: null, from: 1, ...range }, (line) => found.push(line));
  return found;
}

suite("cli/log-text", (test) => {
  test("client-supplied text is escaped, so that it cannot control a terminal", () => {
    const value = encodeEntry({
      level: 0,
      nowMs: 1,
      wallMs: 0,
      operations: [
        { kind: "lock-break", db: 0, key: "k", reason: "\x1b[2J", address: "10.0.0.9:1" },
        { kind: "lock-release", db: 0, key: "k", owner: "\x1b[2J", token: "12", all: false },
        { kind: "lock-victim", look: 259, waiter: 5, cycle: ["\x1b[2J", "b"] },
        {
          kind: "lock-ticket",
          ticket: 7,
          claimer: { session: "\x1b[2J", node: 1, boot: 2, request: 3, address: "" },
        },
      ],
      proposal: null,
      origins: NO_ORIGINS,
    });
    const found: string[] = [];
    const recovery = { ...RECOVERY, log: visitOf([record(1, 5, value)]) };
    dump(recovery, { group: 1, from: 1 }, (line) => found.push(lineText(line)));

    assert.is(
      found.slice(1).join("").split("\n").slice(1).join("\n"),
      `    lock-break db 0, key "k", reason "\\u001b[2J", address "10.0.0.9:1"
    lock-release db 0, key "k", owner "\\u001b[2J", token "12", all false
    lock-victim look 259, waiter 5, cycle ["\\u001b[2J" "b"]
    lock-ticket ticket 7, claimer { session "\\u001b[2J", node 1, boot 2, request 3 }
`,
    );
  });

  test("move steps and guarded operations are described, and a packet shows only its size", () => {
    const operations = [
      moveOperation({ step: "leave", slots: "0:0-8191", to: 2, move: 3, groups: 4 }),
      moveOperation({ step: "enter", from: 0, number: 7 }, "x".repeat(2_000_000)),
      guarded({ kind: "get", db: 0, key: "\x1b[2J" }, { slot: 12 }),
    ];
    const stamps = { level: 0, nowMs: 1, wallMs: 0, proposal: null, origins: NO_ORIGINS };
    const log = visitOf([record(1, 5, encodeEntry({ ...stamps, operations }))]);
    const found: string[] = [];
    dump({ ...RECOVERY, log }, { group: 1, from: 1 }, (line) => found.push(lineText(line)));

    assert.equal(found.join("").split("\n").slice(2, -1), [
      '    slots-leave to 2, move 3, groups 4, key slots "0:0-8191"',
      "    slots-enter from 0, number 7, packet of 2000000 bytes",
      '    if the group has slot 12: get db 0, key "\\u001b[2J"',
    ]);
  });

  test("every kind of log value has a readable description", () => {
    assert.is(
      lines().map(lineText).join(""),
      `group 0: promised -, no checkpoint
group 1: promised 8.3, no checkpoint
  index 5 ballot 7.2 (0 bytes): no-op, fills a gap
  index 6 ballot 7.2 (${ENTRY.length} bytes): group time 1234 ms, wall 2026-01-02T00:00:00.000Z, proposal 2.5.77, feature level 1
    get db 0, key "a"
    delete db 3, keys ["\\xff\\n" "${"k".repeat(64)}"… (100 bytes)]; from node 3, start 4, number 9
  index 7 ballot 7.2 (${MEMBERS.length} bytes): members 1=10.0.0.1:16379, 4=10.0.0.4:16379 (learner)
  index 8 ballot 7.2 (${NOTHING.length} bytes): group time 1 ms, wall 1970-01-01T00:00:00.000Z
    advances group time
  index 9 ballot 7.2 (3 bytes): unreadable, the entry has format 99, this version of Paxlock reads 1 to 5
  index 10 ballot 7.2 (4 bytes): unreadable, the membership is malformed
`,
    );
  });

  test("the dump can be filtered by group and first log index", () => {
    const slots = lines({ group: 1, from: 9 }).map((line) =>
      line.kind === "record" ? line.slot : line.kind,
    );

    assert.equal(slots, ["group", 9, 10]);
    assert.equal(
      lines({ group: 0 }).map(({ kind }) => kind),
      ["group"],
    );
  });

  test("every line round-trips through JSON", () => {
    for (const line of lines()) assert.equal(JSON.parse(JSON.stringify(line)), line);
  });
});
