/** The steps of a slot move between groups: the transferred data, and each step's reply. */
import * as assert from "uvu/assert";
import { keySlot, KeySlots, namespaceOf } from "../../../src/base/slots/key-slots.ts";
import {
  FIRST_TENANT_DATABASE,
  MOVES_PAUSE_MS,
  PACKET_BYTES,
  PACKET_ROWS,
  PACKET_ROWS_MAX,
} from "../../../src/base/limits.ts";
import { errorReply, OK } from "../../../src/base/reply.ts";
import { MOVED } from "../../../src/machine/error-replies.ts";
import { elementOperation, putBackOperation } from "../../../src/machine/locks/pops/elements.ts";
import { lookUpOperation, requestStates } from "../../../src/machine/locks/find-request.ts";
import { ticketId } from "../../../src/machine/locks/tickets/ticket-id.ts";
import { guarded } from "../../../src/machine/moves/guard.ts";
import { moveOperation, REFUSED, TAKEN } from "../../../src/machine/moves/move-steps.ts";
import { isMoved } from "../../../src/machine/replies/results.ts";
import { decodeStateRow, encodeStateRow } from "../../../src/wire/state-codec.ts";
import { released } from "../../support/golden.ts";
import { suite } from "../../support/suite.ts";
import { asking, askingAll, ending, field, SHARED, textOf, WAIT } from "../locks/lock-rig.ts";
import { Disk, evaluation, get, lock, pttl, Rig, set } from "../machine-fixture.ts";
import { Group } from "./move-rig.ts";
import { present } from "../../../src/base/assert.ts";
import type { ScriptEngine } from "../../../src/machine/script/port.ts";
import { versionOf } from "../../../src/router/lock-version.ts";

const slotsOf = (...keys: string[]) => KeySlots.of(keys.map((key) => keySlot(0, key)));

const command = (line: string, keys: string[], db = 0, write = true) =>
  ({ kind: "command", db, args: line.split(" "), keys, write }) as const;

function pair(): [Group, Group] {
  return [new Group(0), new Group(1)];
}

suite("machine/moves", (test) => {
  test("a key is in one group at a time, and nowhere while it travels", () => {
    const [from, to] = pair();
    from.apply(set("a", "1"), set("b", "2"));

    from.leave(to, slotsOf("a"));
    assert.equal([from.read(get("a")), from.apply(set("a", "x"))], [MOVED, MOVED]);
    to.enter(from);

    assert.equal([to.read(get("a")), to.read(get("b"))], ["1", MOVED]);
    assert.equal([from.read(get("a")), from.read(get("b"))], [MOVED, "2"]);
  });

  test("a move never shortens a lease, whatever the destination's group time", () => {
    const [from, to] = pair();
    const third = new Group(2);
    from.apply(lock("a", "me", 500));

    from.pass(100).leave(to);
    to.pass(5_000).enter(from);
    assert.is(to.read(pttl("a")), 401);
    to.move(third);

    assert.is(third.read(pttl("a")), 402);
  });

  test("tokens increase across moves, and remain safe integers", () => {
    let [from, to] = pair();
    let last = 0n;
    for (let move = 0; move < 40; move += 1) {
      from.apply(set("a", `owner ${move}`));
      const token = from.token("a");
      assert.ok(token % 2n ** 48n > last % 2n ** 48n);
      assert.is(token >> 48n, BigInt(Math.min(move, 31)));
      last = token;
      from.move(to);
      assert.is(to.token("a"), token);
      [from, to] = [to, from];
    }

    assert.ok(last <= BigInt(Number.MAX_SAFE_INTEGER));
  });

  test("the first decision to accept or refuse a batch of moved slots is final, and every step is idempotent", () => {
    const [from, to] = pair();
    from.apply(set("a", "1"));
    from.leave(to, slotsOf("a"));
    const first = from.machine.inspect.document("packet");

    assert.is(from.leave(to, slotsOf("b")), null, "one packet at a time");
    assert.equal([to.refuse(from), to.enter(from)], [REFUSED, REFUSED]);
    assert.equal([from.end("return"), from.end("return"), from.read(get("a"))], [1, 0, "1"]);
    from.leave(to, slotsOf("a"));
    assert.is(to.enter(from), TAKEN);
    to.apply(set("a", "2"));

    assert.equal([to.enter(from), to.refuse(from), to.enter(from, first, 1)], [TAKEN, TAKEN, null]);
    assert.equal([from.end("forget"), from.end("return"), to.read(get("a"))], [1, 0, "2"]);
  });

  test("a late copy of a request that was answered as moved does not run when its slot is back", () => {
    const [from, to] = pair();
    const origin = { node: 2, boot: 1, sequence: 1, floor: 1 };
    from.move(to);
    assert.equal(from.forwarded([set("a", "late")], [origin]), [MOVED]);
    to.move(from);

    assert.equal(from.forwarded([set("a", "late")], [origin]), [MOVED]);
    assert.is(from.read(get("a")), null);
  });

  test("after a move, a keyless operation runs only with a matching slot or ownership version as its precondition", () => {
    const [from, to] = pair();
    from.apply(set("a", "1"));
    from.move(to, slotsOf("a"));
    const flush = { kind: "flush", db: null } as const;

    assert.equal([to.apply(flush), to.apply(guarded(flush, { version: 2 }))], [MOVED, MOVED]);
    assert.is(to.apply(guarded(flush, { slot: keySlot(0, "b") })), MOVED);
    assert.is(to.read(get("a")), "1");
    assert.is(to.apply(guarded(flush, { version: 1 })), OK);
    assert.is(to.read(get("a")), null);
  });

  test("no slots leave a group while moves are paused", () => {
    const [from, to] = pair();
    from.apply(moveOperation({ step: "pause" }));

    assert.is(from.leave(to), null);
    assert.is(from.pass(MOVES_PAUSE_MS).leave(to)?.number, 1);
  });

  test("a script cannot forge the internal reply for a moved slot", () => {
    const scripts: ScriptEngine = {
      compile: () => null,
      run: () => ({ kind: "done", reply: errorReply(MOVED.text) }),
    };

    const reply = new Rig({ scripts }).apply(evaluation({ steps: [], end: "done" }));

    assert.not.ok(isMoved(reply));
  });

  test("a move transfers many keys in batches of limited size, each key once", () => {
    const [from, to] = pair();
    const keys = Array.from({ length: 2.5 * PACKET_ROWS }, (_, index) => `key ${index}`);
    from.apply(...keys.slice(0, PACKET_ROWS).map((key) => set(key, key)));
    from.machine.inspect.indexSlots(PACKET_ROWS / 2);
    from.apply(...keys.slice(PACKET_ROWS).map((key) => set(key, key)));

    assert.is(from.move(to), 3);

    assert.equal(
      [from.machine.inspect.counts(0).keys, to.machine.inspect.counts(0).keys],
      [0, keys.length],
    );
  });

  test("a batch is full at exactly its size limit, not counting the commas between rows", () => {
    const [first = "", second = ""] = ["a", "b"].sort((a, b) => keySlot(0, a) - keySlot(0, b));
    const rowSizes = (padding: number): number[] => {
      const [from, to] = pair();
      const keys = Array.from({ length: 100 }, (_, index) => `{${first}}${index}`);
      from.apply(...keys.map((key) => set(key, '"'.repeat(PACKET_BYTES / 210))));
      // Only small rows are encoded together.
      from.apply(...keys.slice(0, 70).map((key) => set(key, '"')));
      from.apply(set(first, "x".repeat(padding)), set(second, "x"));
      from.leave(to);
      const [, rows] = JSON.parse(from.machine.inspect.document("packet")) as [unknown, unknown[]];
      return rows.map((row) => JSON.stringify(row).length);
    };
    const room = rowSizes(0)
      .slice(0, -1)
      .reduce((left, size) => left - size, PACKET_BYTES);

    assert.is(rowSizes(room - 1).length, 102);
    assert.is(rowSizes(room).length, 101);
  });

  test("large values are encoded one at a time, so that the size limit can end the export", () => {
    const [from, to] = pair();
    const value = "x".repeat(PACKET_BYTES);
    for (let index = 0; index < 20; index += 1) from.apply(set(`{a}${index}`, value));
    const { stringify } = JSON;
    let longest = 0;
    JSON.stringify = (...args: unknown[]): string => {
      const text = Reflect.apply(stringify, JSON, args) as string;
      longest = Math.max(longest, text.length);
      return text;
    };
    try {
      from.leave(to);
      assert.ok(longest > value.length && longest < 2 * value.length, `${longest} bytes`);
    } finally {
      JSON.stringify = stringify;
    }
  });

  test("a slot that is too large to transfer stays available in its group", () => {
    const [from, to] = pair();
    from.apply(...Array.from({ length: PACKET_ROWS_MAX + 1 }, (_, at) => set(`{a}${at}`, "v")));

    assert.equal(from.leave(to)?.tooLarge, slotsOf("a"));

    assert.is(from.read(get("{a}7")), "v");
  });

  test("a group without enough memory refuses incoming slots", () => {
    const [from, to] = [new Group(0), new Group(1, { stateBytesMax: 1_000 })];
    from.apply(set("a", "x".repeat(2_000)));
    from.leave(to);

    assert.is(to.enter(from), REFUSED);
    assert.is(to.machine.inspect.ownership.slots.size, 0);
  });

  test("keys that one request waits for, or was granted, move together", () => {
    const [from, to] = pair();
    const asker = { session: "s", node: 1, boot: 1, request: 9_999, address: "" };
    const taking = { type: "list", before: ["lmove"], after: ["target", "left", "left"] } as const;
    from.acquire("a", "holder");
    from.apply(askingAll(["a", "b"], "waiter", WAIT), askingAll(["c", "d"], "both"));
    from.apply(
      elementOperation({ kind: "element", db: 0, keys: ["source"], waitMs: 99, ...taking }, asker),
    );

    from.move(to, slotsOf("b", "c", "target"));

    assert.equal(
      to.machine.inspect.ownership.slots,
      slotsOf("a", "b", "c", "d", "source", "target"),
    );
    to.release("a", "holder");
    to.apply(command("rpush source x", ["source"]));
    assert.equal(to.answers(), ["of waiter: granted", "s: x"]);
  });

  test("after a move, a request is found in the new group, and its ticket stays valid", () => {
    const [from, to] = pair();
    const waiting = asking("a", "waiter", WAIT);
    from.acquire("a", "holder");
    const ticket = from.acquire("a", "later", { ...WAIT, async: true });
    from.apply(waiting);
    from.move(to);
    const look = lookUpOperation(waiting, [{ ...waiting, slot: keySlot(0, "a") }]);
    const id = ticketId(0, Number(ticket));

    assert.equal(
      [from, to].flatMap((one) => requestStates(one.read(look))),
      ["moved", "waiting"],
    );
    assert.equal(
      [from, to].map(({ machine }) => machine.inspect.slotOfTicket(id)),
      [null, keySlot(0, "a")],
    );
    to.release("a", "holder");
    const claim = guarded({ kind: "lock-ticket", ticket: id }, { slot: keySlot(0, "a") });
    assert.is(field(to.apply(claim), "state"), "claimed");
  });

  test("when a move merges two records of a session, the later deadline applies", () => {
    for (const [endsHere, endsThere, livesMs] of [
      [null, 50, Infinity],
      [50, null, Infinity],
      [50, 300, 300],
      [300, 50, 301],
    ] as const) {
      const [from, to] = pair();
      const bound = { bind: true, ttlMs: 0 };
      from.move(to, slotsOf("b"));
      from.acquire("a", "me", bound);
      to.acquire("b", "me", bound);
      if (endsHere !== null) from.apply(ending("of me", endsHere));
      if (endsThere !== null) to.apply(ending("of me", endsThere));

      from.move(to);

      to.after(Math.min(livesMs, 10_000));
      assert.equal([to.who("a"), to.who("b")], ["me < ", "me < "]);
      if (livesMs !== Infinity) assert.equal([to.after(1).who("a"), to.who("b")], [" < ", " < "]);
    }
  });

  test("WATCH sees the same version after a move, and LOCK.WATCH a higher one", () => {
    const [from, to] = pair();
    const watch = command("watch a", ["a"], 0, false);
    from.acquire("a", "me", SHARED);
    for (let entry = 0; entry < 10; entry += 1) from.after(1);
    const [version, before] = [from.read(watch), from.machine.inspect.lockVersion];

    from.move(to);

    assert.equal(to.read(watch), version);
    assert.ok((versionOf(to.read({ kind: "lock-state", db: 0, key: "a" })) ?? 0) > before);
  });

  test("a tenant can move on its own, and a group with all of its slots has its full quota", () => {
    const [from, to] = pair();
    const db = FIRST_TENANT_DATABASE;
    from.apply(command(`tenant set t adopt database ${db} id 1 groups 1 locks 2`, []));
    from.apply(set("a", "tenant's", { db }), set("a", "ours"));

    from.move(to, KeySlots.ofNamespace(namespaceOf(db)));

    assert.equal([from.read(get("a")), to.read(get("a", db))], ["ours", "tenant's"]);
    assert.is(to.apply(set("b", "v", { db })), OK);
    assert.match(textOf(to.apply(set("c", "v", { db }))), "QUOTA");
  });

  test("keys that a multi-key command needs arrive at full memory and quota, and count only once", () => {
    const [from, to] = pair();
    const db = FIRST_TENANT_DATABASE;
    const slots = (key: string) => KeySlots.of([keySlot(db, key)]);
    from.apply(command(`tenant set t adopt database ${db} id 1 groups 1 locks 2 exact yes`, []));
    from.move(to, slots("a"));
    from.apply(set("b", "v", { db }), set("c", "v", { db }));
    to.apply({ kind: "tenant-usage", tenant: db, locks: 2, waiters: 0, bytes: 0 });
    from.apply(
      moveOperation({
        step: "leave",
        slots: slots("b").text,
        to: 1,
        move: 0,
        groups: 2,
        tiedFor: db,
      }),
    );
    const apply = to.machine.apply.bind(to.machine);
    to.machine.apply = (entry, index) => apply({ ...entry, stateBytesMax: 1 }, index);
    assert.is(to.enter(from), TAKEN);
    to.machine.apply = apply;

    assert.match(textOf(to.apply(set("a", "v", { db }))), "QUOTA");
    assert.is(to.apply({ kind: "delete", db, keys: ["b"] }, set("a", "v", { db })), OK);
  });

  test("an element that is put back after a move keeps its key's remaining TTL", () => {
    const [from, to] = pair();
    const taking = { db: 0, before: ["lmpop"], after: ["left"] };
    const timeOf = { group: 0, nowMs: from.nowMs };
    const back = putBackOperation(taking, ["list", ["x"]], from.nowMs + 500, timeOf);
    from.move(to);

    to.apply(present(back, "it can go back"));

    assert.is(to.read(pttl("list")), 500);
  });

  test("a destination keeps its slots if the node that asks for them has missed a move or an arrival", () => {
    const [from, to] = pair();
    const tie = (lastMove: number | null, partner: string) => {
      const view = lastMove === null ? undefined : { lastMove, partners: slotsOf(partner).text };
      const slots = slotsOf("a").text;
      return to.apply(moveOperation({ step: "leave", slots, to: 0, move: 0, groups: 2, view }));
    };
    from.leave(to, slotsOf("a", "b"));
    const enter = { step: "enter", from: 0, number: 1, fence: 4 } as const;
    to.apply(moveOperation(enter, from.machine.inspect.document("packet")));

    assert.equal([tie(null, "c"), tie(3, "c"), tie(4, "b")], [null, null, null]);
    to.apply(moveOperation({ step: "fence", move: 5 }));
    to.apply(moveOperation({ step: "fence", move: 2 }));
    assert.equal([tie(4, "c"), tie(5, "c")], [null, [1]]);
  });

  test("fragmented ownership is stored compactly , and is restored", () => {
    const scattered = KeySlots.of(Array.from({ length: 540 }, (_, at) => 7 * at));
    const everywhere = new KeySlots(scattered.text.replace("0:", "0-200:"));

    const [from, to] = [new Group(0), new Group(1)];
    from.move(to, everywhere);
    const disk = new Disk();
    disk.write(to.machine);
    const restored = disk.restore(to.options);

    assert.is(restored.inspect.ownership.slots.text, everywhere.text);
    assert.is(restored.digest(), to.machine.digest());
    assert.ok(to.machine.inspect.document("ownership").length < 5_000);
  });

  test("the golden bytes of a slot transfer and of its stored rows remain readable", () => {
    const [from, to] = [new Group(0), new Group(1)];
    from.leave(to);
    const packet = released("moves-v1/packet");

    assert.is(to.enter(from, Buffer.from(packet).toString("latin1")), TAKEN);

    assert.equal([to.who("a"), to.read(pttl("plain"))], ["reader < writer", 501]);
    for (const kind of ["document", "moved-waiter"]) {
      const bytes = released(`moves-v1/row-${kind}`);
      const row = present(decodeStateRow(bytes), "it is intact");
      assert.equal([row.kind, encodeStateRow(row)], [kind, bytes]);
    }
  });
});
