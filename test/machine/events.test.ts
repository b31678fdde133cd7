/** The event stream of one machine: numbering, rollback, and the fields that lock history needs. */
import * as assert from "uvu/assert";
import type { EventKind, GroupEvent, LockEvent } from "../../src/machine/events.ts";
import { demandFor, DENIAL_KINDS, EVENT_KINDS } from "../../src/machine/events.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { ALL_EVENTS, eventsOf, lockEventsOf } from "../support/events.ts";
import { suite } from "../support/suite.ts";
import {
  asking,
  askingAll,
  ending,
  LockRig,
  releasing,
  SHARED,
  WAIT,
  withOptions,
} from "./locks/lock-rig.ts";
import { evaluation, get, localEntry, lock, many, newMachine, set } from "./machine-fixture.ts";

/** Entries that yield most kinds of events. */
const LOG: readonly (readonly Operation[])[] = [
  [lock("plain", "a", 50), lock("plain", "b", 50), asking("k", "a"), get("k")],
  [asking("k", "b", WAIT), asking("k", "c"), asking("k", "d", { waitMs: 10 })],
  [releasing("k", "a"), evaluation({ steps: [set("x", "1")], end: "aborted" }), set("y", "1")],
  [set("z", "1"), { kind: "flush", db: 0 }, set("z", "2"), many("delete", "z")],
];

function eventsWith(kinds: readonly EventKind[]): GroupEvent[] {
  const machine = newMachine();
  machine.buildEventsFor(demandFor(kinds));
  return LOG.flatMap((operations, at) => {
    machine.apply(localEntry({ nowMs: 100 * at, wallMs: 0, operations }), at + 1);
    return machine.events;
  });
}

/** The denials of the last entry, as `kind key owner waitedMs reason`. */
function denials({ machine }: LockRig): string[] {
  return eventsOf(machine, ...DENIAL_KINDS).map(({ kind, key, owner, waitedMs, reason }) =>
    [kind, key, owner, waitedMs ?? "-", reason.split(" ")[0]].join(" ").trim(),
  );
}

function fieldsOf(event: LockEvent | undefined, ...names: readonly (keyof LockEvent)[]): unknown[] {
  return names.map((name) => event?.[name]);
}

suite("machine/events", (test) => {
  test("an event and its number do not depend on which other kinds of events have subscribers [E1]", () => {
    const all = eventsWith(EVENT_KINDS);
    assert.ok(new Set(all.map(({ kind }) => kind)).size >= 13);
    for (const kind of EVENT_KINDS) {
      const expected = all.filter((event) => event.kind === kind || event.kind === "wait-ended");
      assert.equal(eventsWith([kind]), expected, kind);
    }
  });

  test("without a subscriber, only the replies to waiters are built", () => {
    assert.equal(
      eventsWith([]).map(({ kind }) => kind),
      ["wait-ended", "wait-ended"],
    );
  });

  test("a script that is rolled back leaves no events and uses no positions [E2]", () => {
    const [plain, withScript] = [new LockRig(), new LockRig()];
    const steps = [get("a"), set("a", "2"), lock("a", "other", 10), many("delete", "a")];
    plain.apply(set("a", "1"), many("delete", "none"), set("b", "1"));
    withScript.apply(set("a", "1"), evaluation({ steps, end: "aborted" }), set("b", "1"));
    assert.equal(withScript.machine.events, plain.machine.events);
  });

  test("a read outside an entry yields no events", () => {
    const rig = new LockRig();
    rig.apply();
    rig.read(get("k"));
    assert.equal(rig.machine.events, []);
  });

  test("a key event has its operation's index, reads are numbered after the writes, and an expiry has no index", () => {
    const machine = newMachine();
    machine.buildEventsFor(ALL_EVENTS);
    machine.apply(localEntry({ nowMs: 0, wallMs: 0, operations: [lock("old", "a", 5)] }), 1);
    const entry = localEntry({ nowMs: 9, wallMs: 0, operations: [set("a", "1"), set("b", "1")] });
    machine.apply(entry, 2, [{ operation: get("a"), after: 1, reply: null }]);
    assert.equal(
      eventsOf(machine, "key-changed", "keys-read").map(({ kind, operation }) => [kind, operation]),
      [
        ["key-changed", -1],
        ["key-changed", 0],
        ["keys-read", 2],
        ["key-changed", 1],
      ],
    );
  });

  test("a grant to a waiter has mode, lease, client, wall time and the time waited", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { db: 3 });
    const asker = { session: "s", node: 2, boot: 7 };
    const address = "10.0.0.9:5";
    rig.acquire("k", "b", { db: 3, ttlMs: 5_000, ...WAIT, ...SHARED, ...asker, address });
    rig.after(1_001);

    const [expired, granted] = lockEventsOf(rig.machine);
    assert.equal(fieldsOf(expired, "kind", "mode", "leaseMs", "session", "waitedMs"), [
      "expired",
      "exclusive",
      0,
      "of a",
      null,
    ]);
    assert.equal(granted, {
      kind: "acquired",
      ...{ group: 0, index: 3, position: 5, version: 3, wallMs: rig.wallMs },
      ...{ db: 3, key: "k", owner: "b", token: "2", mode: "shared", leaseMs: 5_000 },
      ...asker,
      client: address,
      ...{ senderNode: 0, senderBoot: 0, senderClient: "" },
      ...{ reason: "", queuePosition: 0, waitedMs: 1_001 },
    });
  });

  test("the events of a plain key name the node that sent the command", () => {
    const { machine } = new LockRig();
    const operations = [lock("own", "a", 50), set("forwarded", "b")];
    const origins = [{ index: 1, node: 3, boot: 9, sequence: 1, floor: 1 }];
    const proposal = { node: 2, boot: 4, number: 1, after: 0 };
    machine.apply({ ...localEntry({ nowMs: 0, wallMs: 0, operations }), proposal, origins }, 1);
    assert.equal(
      lockEventsOf(machine).map((one) =>
        fieldsOf(one, "key", "leaseMs", "senderNode", "senderBoot"),
      ),
      [
        ["own", 50, 2, 4],
        ["forwarded", null, 3, 9],
      ],
    );
  });

  test("a break names the holder, and the client that broke the lock", () => {
    const rig = new LockRig();
    rig.acquire("k", "a");
    rig.apply(
      { kind: "lock-break", db: 0, key: "k", reason: "stuck", address: "ops:1" },
      set("j", "1"),
    );
    assert.equal(
      lockEventsOf(rig.machine).map((one) =>
        fieldsOf(one, "kind", "client", "senderClient", "reason"),
      ),
      [
        ["broken", "10.0.0.1:1", "ops:1", "stuck"],
        ["acquired", "", "", ""],
      ],
    );
  });

  test("a request for a busy lock emits a rejection event, which names the error if there is one", () => {
    const rig = new LockRig();
    rig.apply(asking("k", "a"), withOptions("k", { maxTtlMs: 2_000 }));
    rig.apply(
      asking("k", "b"),
      askingAll(["j", "k"], "c"),
      asking("k", "d", { ttlMs: 3_000 }),
      lock("k", "e", 70),
      set("none", "f", { when: "xx" }),
    );
    assert.equal(denials(rig), [
      "rejected k b -",
      "rejected j c -",
      "rejected k c -",
      "rejected k d - ERR",
      "rejected k e -",
    ]);
    assert.equal(
      eventsOf(rig.machine, "rejected").map(({ leaseMs }) => leaseMs),
      [1_000, 1_000, 1_000, 3_000, 70],
    );
    assert.equal(lockEventsOf(rig.machine), []);
  });

  test("a wait that ends without a grant says why, and how long it lasted", () => {
    const rig = new LockRig();
    const counted = { mode: "permits", permits: 2, limit: 2 } as const;
    rig.apply(asking("k", "a", { ttlMs: 60_000 }), asking("p", "a", counted));
    const withdrawn = asking("k", "withdrawn", WAIT);
    rig.apply(asking("k", "late", { waitMs: 100 }), withdrawn, asking("k", "gone", WAIT));
    rig.apply(asking("k", "victim", WAIT), asking("p", "greedy", { ...WAIT, ...counted }));
    assert.equal(denials(rig), []);

    assert.equal(denials(rig.after(101)), ["timed-out k late 101"]);
    const { session, node, boot, request } = withdrawn;
    rig.apply({ kind: "lock-withdraw", session, node, boot, request });
    assert.equal(denials(rig), ["cancelled k withdrawn 101"]);
    rig.apply(ending("of gone", 0));
    assert.equal(denials(rig), ["cancelled k gone 101"]);
    rig.apply(withOptions("p", { limit: 1 }));
    assert.equal(denials(rig), ["rejected p greedy 101 ERR"]);
    const [edge] = rig.read({ kind: "lock-edges", count: 10, waiters: [] }) as [readonly unknown[]];
    const waiter = edge.find((field, at) => at > 0 && typeof field === "number") as number;
    rig.apply(
      { kind: "lock-look", look: 1 },
      { kind: "lock-victim", look: 1, waiter, cycle: ["victim", "a", "victim"] },
    );
    assert.equal(denials(rig), ["deadlock k victim 101 DEADLOCK"]);
  });
});
