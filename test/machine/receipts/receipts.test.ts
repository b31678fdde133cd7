/** Named writes in the state machine: receipts, horizons, order and slot moves. */
import * as assert from "uvu/assert";
import type { CommandName } from "../../../src/base/identity/command-name.ts";
import { keySlot, KeySlots } from "../../../src/base/slots/key-slots.ts";
import {
  RECEIPT_HORIZONS_BYTES_MAX,
  RECEIPT_KEPT_MS,
  RECEIPT_REPLY_BYTES_MAX,
  RECEIPT_STAMP_AHEAD_MS_MAX,
} from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { errorReply, NIL_ARRAY, OK } from "../../../src/base/reply.ts";
import * as errors from "../../../src/machine/error-replies.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { isMoved } from "../../../src/machine/replies/results.ts";
import type { ScriptEngine } from "../../../src/machine/script/port.ts";
import { acquire, acquireAll } from "../../replica/lock-world.ts";
import { suite } from "../../support/suite.ts";
import {
  Disk,
  evaluation,
  get,
  increment,
  many,
  mset,
  programCommands,
  pttl,
  Rig,
  set,
} from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";
import { abandon, applyNamed, nameOf, resent, streamId } from "./named.ts";

/** The wall clock of a new rig. */
const NOW = new Rig().wallMs;

const INCR = increment("n", 1);
const FIRST = nameOf(10, NOW);

const slotsOf = (...keys: string[]) => KeySlots.of(keys.map((key) => keySlot(0, key)));

const count = (reply: Reply): number => Number(reply);

function receiptsOf({ machine }: Rig) {
  for (const steps = machine.checkpoints.touchAll(); steps.next().done !== true;);
  return machine.checkpoints.take().changed.filter((row) => row.kind === "receipt");
}

function resentRead({ user, stream, offset, stamp }: CommandName, operation: Operation): Operation {
  return { kind: "resent-read", user, stream, offset, stamp, operation };
}

/** A script engine whose scripts all return `reply`. */
const returning = (reply: Reply): ScriptEngine => ({
  compile: () => null,
  run: () => ({ kind: "done", reply }),
});

const SCRIPT = { ...evaluation({ steps: [], end: "done" }), keys: ["n"] };

suite("machine/receipts", (test) => {
  test("[S1] every copy gets the reply of the one that ran first", () => {
    const rig = new Rig();
    const replies = [resent(FIRST), FIRST, resent(FIRST)].map((one) => applyNamed(rig, one, INCR));

    assert.equal(replies.map(count), [1, 1, 1]);
    assert.is(rig.read(get("n")), "1");
  });

  test("another user, stream or offset is another command", () => {
    const rig = new Rig();
    const others = [{}, { user: "other" }, { stream: streamId("two") }, { offset: 11 }];

    assert.equal(
      others.map((more) => count(applyNamed(rig, { ...FIRST, ...more }, INCR))),
      [1, 2, 3, 4],
    );
  });

  test("[S3] an error is stored like any other reply", () => {
    const rig = new Rig();
    rig.apply(set("n", "text"));
    applyNamed(rig, resent(FIRST), INCR);
    rig.apply(set("n", "1"));

    assert.equal(applyNamed(rig, FIRST, INCR), errors.NOT_AN_INTEGER);
    assert.is(rig.read(get("n")), "1");
  });

  test("a copy with the script's body gets the NOSCRIPT of a copy without it", () => {
    const rig = new Rig();
    const script = { ...evaluation({ steps: [INCR], end: "done" }), keys: ["n"] };

    assert.equal(applyNamed(rig, FIRST, { ...script, body: null }), errors.NO_SCRIPT);
    assert.equal(applyNamed(rig, resent(FIRST), script), errors.NO_SCRIPT);
    assert.is(rig.read(get("n")), null);
  });

  test("a large reply is not stored below its feature level, and its write still runs once", () => {
    const rig = new Rig({ level: FEATURES.keptElements - 1 });
    const large = "x".repeat(RECEIPT_REPLY_BYTES_MAX);
    const swap = set("n", "new", { answer: "old" });
    rig.apply(set("n", large));

    assert.is(applyNamed(rig, FIRST, swap), large);
    assert.equal(applyNamed(rig, resent(FIRST), swap), errors.ANSWER_NOT_KEPT);
  });

  test("a name that is reused for another kind of operation or other keys gets no stored reply", () => {
    const rig = new Rig();
    applyNamed(rig, FIRST, INCR);

    assert.equal(applyNamed(rig, FIRST, set("n", "5")), errors.RESEND_UNKNOWN);
    assert.equal(applyNamed(rig, FIRST, increment("m", 1)), errors.RESEND_UNKNOWN);
    assert.equal(rig.read(many("mget", "n", "m")), ["1", null]);
  });

  test("[S2] a release drops only the earlier receipts in its range, and raises no horizon", () => {
    const rig = new Rig();
    for (const offset of [10, 20, 30]) applyNamed(rig, nameOf(offset, NOW), INCR);
    applyNamed(rig, nameOf(40, NOW, { releaseAfter: 10, releaseThrough: 99 }), INCR);

    assert.equal(
      receiptsOf(rig).map(({ offset }) => offset),
      [10, 40],
    );
    assert.is(rig.machine.inspect.document("receipt-horizons"), "");
  });

  test("[S1] an expired receipt raises the horizon of its user only", () => {
    const rig = new Rig();
    applyNamed(rig, resent(FIRST), INCR);
    assert.is(count(applyNamed(rig.pass(RECEIPT_KEPT_MS), FIRST, INCR)), 1);

    assert.equal(applyNamed(rig.pass(1), FIRST, INCR), errors.STAMP_TOO_OLD);
    assert.equal(receiptsOf(rig), []);
    assert.is(count(applyNamed(rig, { ...FIRST, user: "other" }, INCR)), 2);
    assert.is(count(applyNamed(rig, nameOf(20, NOW + 1), INCR)), 3);
  });

  test("receipts set no deadline, so an idle agent causes no entry", () => {
    const rig = new Rig();
    applyNamed(rig, FIRST, INCR);

    assert.is(rig.machine.inspect.nextDeadlineMs(), null);
  });

  test("[S6] a stamp far in the future is rejected without a receipt", () => {
    const rig = new Rig();
    const ahead = nameOf(10, NOW + RECEIPT_STAMP_AHEAD_MS_MAX + 1);

    assert.equal(applyNamed(rig, ahead, INCR), errors.STAMP_IN_FUTURE);
    assert.is(count(applyNamed(rig.pass(1), ahead, INCR)), 1);
  });

  test("[S6] at the memory limit, the user with the most receipts loses its oldest", () => {
    const rig = new Rig({ stateBytesMax: 16 * 20_000 });
    const modest = nameOf(1, NOW, { user: "modest" });
    const flood = Array.from({ length: 200 }, (_, at) => nameOf(at + 1, NOW + at));
    applyNamed(rig, modest, INCR);
    for (const name of flood) applyNamed(rig, name, INCR);
    const again = flood.map((name) => applyNamed(rig, resent(name), INCR));
    const lost = again.filter((reply) => reply === errors.STAMP_TOO_OLD).length;

    assert.ok(lost > 130 && lost < 160, `${lost} receipts were dropped`);
    assert.equal(
      again.slice(lost).map(count),
      flood.slice(lost).map(({ offset }) => offset + 1),
    );
    assert.is(count(applyNamed(rig, resent(modest), INCR)), 1);
    assert.is(rig.read(get("n")), "201");
  });

  test("the horizons of many users take bounded space, and still cover their commands", () => {
    const rig = new Rig();
    const names = Array.from({ length: 200 }, (_, at) =>
      nameOf(1, NOW + at, { user: `${at}`.padEnd(1_000, "u") }),
    );
    for (const name of names) applyNamed(rig, name, INCR);
    rig.pass(RECEIPT_KEPT_MS + 1).apply();

    assert.ok(rig.machine.inspect.document("receipt-horizons").length < RECEIPT_HORIZONS_BYTES_MAX);
    for (const name of names) assert.is(applyNamed(rig, name, INCR), errors.STAMP_TOO_OLD);
    assert.is(count(applyNamed(rig, nameOf(1, NOW + 199), INCR)), 201);
  });

  test("[S4] a write never runs after a later write of its stream to the same key", () => {
    const rig = new Rig();
    const second = nameOf(20, NOW);
    applyNamed(rig, second, set("{a}1", "second"));

    assert.equal(applyNamed(rig, resent(FIRST), set("{a}1", "first")), errors.OVERTAKEN);
    applyNamed(rig, nameOf(30, NOW, { releaseAfter: 10, releaseThrough: 20 }), INCR);
    assert.equal(applyNamed(rig, FIRST, set("{a}1", "first")), errors.OVERTAKEN);
    assert.is(rig.read(get("{a}1")), "second");
  });

  test("below the order of releases, a later write to another key of the same slot does not stop a write", () => {
    const rig = new Rig({ level: FEATURES.releaseOrder - 1 });
    applyNamed(rig, nameOf(20, NOW), set("{a}1", "second"));

    assert.equal(applyNamed(rig, resent(FIRST), set("{a}2", "first")), OK);
    assert.equal(applyNamed(rig, nameOf(11, NOW), set("{a}1", "first", { db: 1 })), OK);
  });

  test("[S4] a later write to very many keys stops writes to any of them", () => {
    const rig = new Rig();
    const keys = Array.from({ length: 100 }, (_, at) => `k${at}`);
    applyNamed(rig, nameOf(20, NOW), many("delete", ...keys));

    assert.equal(applyNamed(rig, resent(FIRST), set("k77", "first")), errors.OVERTAKEN);
  });

  test("[S4] a resent read fails if it could see a later write of its stream", () => {
    const rig = new Rig();
    applyNamed(rig, nameOf(20, NOW), set("k", "v"));

    assert.equal(rig.read(resentRead(FIRST, get("k"))), errors.OVERTAKEN);
    assert.is(rig.read(resentRead(FIRST, get("other"))), null);
    assert.is(rig.read(resentRead(nameOf(30, NOW), get("k"))), "v");
    rig.pass(RECEIPT_KEPT_MS + 1).apply();
    assert.equal(rig.read(resentRead(FIRST, get("k"))), errors.STAMP_TOO_OLD);
  });

  test("a read-only script in the log gets no receipt", () => {
    const rig = new Rig();
    const script = {
      ...evaluation({ steps: [get("n")], end: "done" }),
      keys: ["n"],
      readOnly: true,
    };
    applyNamed(rig, FIRST, script);
    rig.apply(set("n", "1"));

    assert.equal(applyNamed(rig, resent(FIRST), script), ["1"]);
    assert.equal(receiptsOf(rig), []);
  });

  test("a transaction that its WATCH has aborted stays aborted", () => {
    const rig = new Rig();
    const watched = [{ db: 0, key: "n", version: "outdated" }];
    const exec: Operation = { kind: "transaction", watched, operations: [INCR] };
    applyNamed(rig, FIRST, exec);

    assert.equal(applyNamed(rig, resent(FIRST), { ...exec, watched: [] }), NIL_ARRAY);
  });

  test("[S7] a stored grant reports only the rest of its lease", () => {
    const terms = { ttlMs: 1_000, waitMs: 0 };
    const renew: Operation = {
      kind: "lock-renew",
      db: 0,
      key: "a",
      owner: "me",
      ttlMs: 1_000,
      token: "",
    };
    for (const operation of [acquire("b", "me", terms), acquireAll(["b"], "me", terms), renew]) {
      const rig = new Rig();
      rig.apply(acquire("a", "me", terms));
      const remaining = (ms: number) => (applyNamed(rig.pass(ms), FIRST, operation) as Reply[])[1];

      assert.equal([0, 400, 700].map(remaining), [1_000, 600, 0]);
    }
  });

  test("[S7] the grants and TTLs in a stored transaction are shortened too", () => {
    const rig = new Rig();
    const operations = [acquire("a", "me", { ttlMs: 1_000, waitMs: 0 }), pttl("a"), pttl("none")];
    const exec: Operation = { kind: "transaction", watched: [], operations };
    applyNamed(rig, FIRST, exec);

    assert.equal(applyNamed(rig.pass(400), resent(FIRST), exec), [["1", 600, 1], 600, -2]);
  });

  test("receipts and horizons survive checkpoints", () => {
    const [rig, disk] = [new Rig(), new Disk()];
    const late = nameOf(20, NOW + RECEIPT_KEPT_MS);
    applyNamed(rig, FIRST, INCR);
    disk.write(rig.machine);
    applyNamed(rig.pass(RECEIPT_KEPT_MS + 1), late, INCR);
    applyNamed(rig, { ...late, offset: 30 }, INCR);
    applyNamed(rig, { ...late, offset: 40, releaseAfter: 20, releaseThrough: 30 }, INCR);
    disk.write(rig.machine);
    const restored = Object.assign(new Rig(), rig, { machine: disk.restore() });

    assert.is(rig.machine.checkpoints.dirtyRows(), 0);
    assert.is(restored.machine.digest(), rig.machine.digest());
    assert.is(applyNamed(restored, FIRST, INCR), errors.STAMP_TOO_OLD);
    assert.is(count(applyNamed(restored, late, INCR)), 2);
  });

  test("PAXOS.VERIFY covers the stored replies", () => {
    const [left, right] = ["left", "right"].map((reply) => {
      const rig = new Rig({ scripts: returning(reply) });
      applyNamed(rig, FIRST, SCRIPT);
      return rig.apply({ kind: "state-scan", cursor: 0 });
    });

    assert.not.equal(left, right);
  });
});

suite("machine/receipts in slot moves", (test) => {
  test("[S1] a receipt follows its slot, there and back", () => {
    const [from, to] = [new Group(0), new Group(1)];
    applyNamed(from, FIRST, INCR);
    from.move(to, slotsOf("n"));

    assert.ok(isMoved(applyNamed(from, resent(FIRST), INCR)));
    assert.is(count(applyNamed(to, resent(FIRST), INCR)), 1);
    to.move(from, slotsOf("n"));
    assert.is(count(applyNamed(from, FIRST, INCR)), 1);
    assert.is(receiptsOf(from).length, 1);
  });

  test('"moved" is not stored', () => {
    const [from, to] = [new Group(0), new Group(1)];
    from.move(to, slotsOf("n"));
    applyNamed(from, FIRST, INCR);
    to.move(from, slotsOf("n"));

    assert.is(count(applyNamed(from, FIRST, INCR)), 1);
  });

  test("a script that is rolled back for an undeclared slot runs again under its name", () => {
    const rig = new Rig();
    const script = { ...evaluation({ steps: [INCR], end: "done" }), keys: ["other"] };

    assert.ok(isMoved(applyNamed(rig, FIRST, { ...script, confinedTo: [] })));
    for (const name of [FIRST, resent(FIRST)]) applyNamed(rig, name, script);
    assert.is(rig.read(get("n")), "1");
  });

  test("[S1] a move raises the horizons of its destination", () => {
    const [from, to] = [new Group(0), new Group(1)];
    applyNamed(from, resent(FIRST), INCR);
    from.pass(RECEIPT_KEPT_MS + 1).move(to, slotsOf("n"));

    assert.is(applyNamed(to, FIRST, INCR), errors.STAMP_TOO_OLD);
  });

  test("[S1] receipts that do not fit in a packet become a horizon, oldest first", () => {
    const scripts = returning("x".repeat(4_000));
    const [from, to] = [new Group(0, { scripts }), new Group(1, { scripts })];
    const names = Array.from({ length: 600 }, (_, at) => nameOf(at + 1, NOW + at));
    for (const name of names) applyNamed(from, name, SCRIPT);
    from.move(to, slotsOf("n"));
    const moved = receiptsOf(to).length;

    assert.ok(moved > 400 && moved < 600, `${moved} receipts have moved`);
    assert.equal(
      names.map((name) => applyNamed(to, name, SCRIPT) === errors.STAMP_TOO_OLD),
      names.map((_, at) => at < names.length - moved),
    );
  });

  test("every kind of reply survives a move", () => {
    const doubles = [1.5, -0, Infinity, NaN].map((value) => ({ kind: "double", value }) as const);
    const reply: Reply = [
      ...[null, -7, 2n ** 62n, '\0"\xff', OK, NIL_ARRAY, errorReply("TRYAGAIN later"), doubles],
      { kind: "map", entries: [["kind", "bigint"]], pairs: true },
      { kind: "set", items: [{ kind: "boolean", value: false }] },
      { kind: "verbatim", format: "txt", text: "" },
    ];
    const [from, to] = [new Group(0, { scripts: returning(reply) }), new Group(1)];
    applyNamed(from, FIRST, SCRIPT);
    from.move(to, slotsOf("n"));

    assert.equal(applyNamed(to, resent(FIRST), SCRIPT), reply);
  });

  test("[S7] a moved grant keeps its age, although the groups' clocks differ", () => {
    const [from, to] = [new Group(0), new Group(1)];
    const request = acquire("a", "me", { ttlMs: 1_000, waitMs: 0 });
    applyNamed(from, FIRST, request);
    from.pass(300).move(to, slotsOf("a"));
    to.pass(100);

    assert.is((applyNamed(to, resent(FIRST), request) as Reply[])[1], to.read(pttl("a")));
  });

  test("[S1] the parts of a DEL each run once, however the copies were split", () => {
    const [from, to] = [new Group(0), new Group(1)];
    const keys = mset({ a: "1", b: "1", c: "1" });
    from.apply(keys);
    assert.is(applyNamed(from, FIRST, many("delete", "a", "b")), 2);
    assert.is(applyNamed(from, FIRST, many("delete", "c")), 1);
    from.apply(keys);
    from.move(to, slotsOf("b"));

    assert.is(applyNamed(from, resent(FIRST), many("delete", "c")), 1);
    assert.is(applyNamed(from, resent(FIRST), many("delete", "a", "c")), errors.RESEND_UNKNOWN);
    assert.is(applyNamed(to, resent(FIRST), many("delete", "b")), errors.RESEND_UNKNOWN);
    assert.equal([from.read(many("exists", "a", "c")), to.read(many("exists", "b"))], [2, 1]);
  });

  test("[S1] the parts of a batch of renewals each run once, even if they meet in one group", () => {
    const group = new Group(0, { commands: programCommands });
    const script = evaluation({ steps: [INCR], end: "done" });
    const part = (...keys: string[]) => applyNamed(group, FIRST, { ...script, keys });
    const replies = [part("a", "b"), part("c")];

    assert.equal([part("a", "b"), part("c")], replies);
    assert.is(part("a", "c"), errors.RESEND_UNKNOWN);
    assert.is(group.read(get("n")), "2");
  });

  test("[S1] a script without keys runs once, although its slot is not known", () => {
    const options = { commands: programCommands };
    const [from, to, empty] = [new Group(0, options), new Group(1, options), new Group(2, options)];
    const script = evaluation({ steps: [INCR], end: "done" });
    const reply = applyNamed(from, resent(FIRST), script);
    from.move(to, slotsOf("n"));

    assert.equal(applyNamed(to, FIRST, script), reply);
    assert.ok(isMoved(applyNamed(empty, FIRST, script)));
    assert.is(applyNamed(to, resent(nameOf(20, NOW)), script), errors.RESEND_UNKNOWN);
    assert.is(to.read(get("n")), "1");
  });

  test("[S1] the slots of an abandoned group reject every command that it may have run", () => {
    const [live, lost, next] = [new Group(0), new Group(1), new Group(2)];
    live.move(lost, slotsOf("n"));
    const ahead = nameOf(10, NOW + RECEIPT_STAMP_AHEAD_MS_MAX);
    applyNamed(lost, ahead, INCR);
    assert.equal(abandon(live, lost, slotsOf("n")), OK);

    assert.is(applyNamed(live, ahead, INCR), errors.STAMP_TOO_OLD);
    assert.equal(applyNamed(live, nameOf(20, NOW), set("other", "v")), OK);
    live.pass(1_000).move(next, slotsOf("n"));
    assert.is(applyNamed(next, ahead, INCR), errors.STAMP_TOO_OLD);
    assert.is(applyNamed(next.pass(2 * RECEIPT_KEPT_MS), ahead, INCR), errors.STAMP_TOO_OLD);
    assert.is(count(applyNamed(next, nameOf(30, next.wallMs), INCR)), 1);
  });
});
