/** Lock requests and blocking pops that continue on another node. In these tests, attempt N comes from node N. */
import * as assert from "uvu/assert";
import { keySlot, KeySlots } from "../../../src/base/slots/key-slots.ts";
import { RECEIPT_KEPT_MS, RECEIPT_WAIT_REPLY_BYTES_MAX } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { errorReply } from "../../../src/base/reply.ts";
import * as errors from "../../../src/machine/error-replies.ts";
import { UNDO } from "../../../src/machine/locks/cancel.ts";
import { isMoved, QUEUED } from "../../../src/machine/replies/results.ts";
import { suite } from "../../support/suite.ts";
import { asking, askingAll, releasing, stateOf } from "../locks/lock-rig.ts";
import { Disk, increment, Rig } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";
import { applyNamed, nameOf } from "./named.ts";
import { LONG_MS, NamedWait } from "./named-wait.ts";

const GRACE_MS = 100;

const slotOf = (key: string) => KeySlots.of([keySlot(0, key)]);

const tokenOf = (reply: Reply): number => Number((reply as readonly Reply[])[0]);

function run(rig: Group, ...args: string[]): Reply {
  return rig.apply({ kind: "command", db: 0, args, keys: args.slice(1, 2), write: true });
}

/** The wait of `a` is queued between the holder and `b`. */
function queued(rig = new Group(0)) {
  const wait = NamedWait.lock("a");
  rig.acquire("k", "holder", { ttlMs: 2 * LONG_MS });
  assert.is(wait.send(rig, 1), QUEUED);
  rig.acquire("k", "b", { waitMs: 2 * LONG_MS, ttlMs: LONG_MS, node: 9 });
  return { rig, wait };
}

function granted() {
  const scene = queued();
  scene.rig.release("k", "holder");
  return scene;
}

suite("machine/named waits", (test) => {
  test("[L20] a downgrade whose lease has ended is neither repeated nor reported as undone", () => {
    for (const next of ["send", "undo"] as const) {
      const rig = new Rig();
      rig.apply(asking("k", "writer", { ttlMs: LONG_MS }));
      const downgrade = NamedWait.lock("writer", { mode: "shared", ttlMs: 1_000 });
      downgrade.send(rig, 1);
      rig.pass(2_000);

      assert.is(downgrade[next](rig, 2), next === "send" ? errors.RESEND_UNKNOWN : UNDO.unknown);
      assert.is(downgrade.undo(rig, 3), UNDO.unknown);
    }
  });

  test("a later attempt takes over the waiter, its position and its notification", () => {
    const { rig, wait } = queued();

    assert.is(wait.send(rig, 2), QUEUED);
    assert.equal(
      [1, 2].map((node) => stateOf(rig.machine, wait.asker(node))),
      ["unknown", "waiting"],
    );
    rig.apply({ kind: "lock-node-lost", node: 1, boot: 1, graceMs: 0 });
    rig.release("k", "holder");
    assert.equal([rig.who("k"), rig.outcomes.map(({ node }) => node)], ["a < b", [2]]);
    assert.type(stateOf(rig.machine, wait.asker(2)), "object");
  });

  test("a wait outlives the horizon, and keeps its deadline", () => {
    const { rig, wait } = queued();
    applyNamed(rig, nameOf(1, rig.wallMs), increment("n", 1));

    assert.is(wait.send(rig.after(LONG_MS), 2), QUEUED);
    assert.is(rig.after(1).who("k"), "holder < b");
    assert.is(wait.send(rig, 3), null);
    assert.is(wait.send(rig.after(RECEIPT_KEPT_MS + 1), 4), errors.STAMP_TOO_OLD);
  });

  test("a full table of receipts keeps those of waiters", () => {
    const { rig, wait } = queued(new Group(0, { stateBytesMax: 64 * 1024 }));
    const replies = Array.from({ length: 50 }, (_, at) =>
      applyNamed(rig, nameOf(at, rig.wallMs), increment("n", 1)),
    );

    assert.is(replies.at(-1), errors.STAMP_TOO_OLD);
    assert.is(wait.send(rig, 2), QUEUED);
  });

  test("[S9] an earlier attempt can neither take the waiter back nor remove it", () => {
    const { rig, wait } = queued();
    wait.send(rig, 3);

    assert.is(wait.send(rig, 2), errors.RESEND_UNKNOWN);
    assert.equal([wait.undo(rig, 1, GRACE_MS), wait.undo(rig, 2)], [UNDO.unknown, UNDO.unknown]);
    rig.release("k", "holder");
    assert.equal([rig.who("k"), rig.outcomes.map(({ node }) => node)], ["a < b", [3]]);
  });

  test("[S9] a claimed grant is never undone by an earlier attempt, even after its receipt has expired", () => {
    const { rig, wait } = granted();

    assert.is(wait.undo(rig, 1, GRACE_MS), UNDO.hasResult);
    assert.equal(wait.send(rig.after(10), 2), ["2", LONG_MS - 10, 1]);
    wait.undo(rig, 1);
    wait.undo(rig.after(RECEIPT_KEPT_MS + 1), 1);
    assert.is(rig.who("k"), "a < b");
  });

  test("[S9] a grant that was undone or has ended is never delivered", () => {
    for (const isUndone of [true, false]) {
      const { rig, wait } = granted();
      if (isUndone) wait.undo(rig, 1);
      else rig.apply({ kind: "lock-break", db: 0, key: "k", reason: "", address: "" });

      assert.is(wait.send(rig.after(10), 2), QUEUED);
      assert.is(rig.who("k"), "b < a");
      assert.is(rig.after(LONG_MS - 9).who("k"), " < ");
    }
  });

  test("[S9] a grant that has lost one of its locks is released, and no later attempt gets it", () => {
    const rig = new Group(0);
    const wait = new NamedWait("a", 10, (asker) =>
      askingAll(["j", "k"], "a", { ...asker, reentrant: true }),
    );
    wait.send(rig, 1);
    rig.apply({ kind: "lock-break", db: 0, key: "j", reason: "", address: "" });

    assert.equal([wait.send(rig, 2), rig.who("k")], [errors.RESEND_UNKNOWN, " < "]);
    applyNamed(rig, { ...wait.name, offset: 20 }, releasing("j", "a"));
    assert.is(wait.send(rig, 3), errors.RESEND_UNKNOWN);
  });

  test("a request that runs again after its deadline takes what is available, but does not wait", () => {
    for (const isTaken of [false, true]) {
      const rig = new Group(0);
      const waits = [NamedWait.lock("a"), NamedWait.pop("c", ["jobs"])];
      rig.acquire("k", "holder", { ttlMs: 2 * LONG_MS });
      for (const wait of waits) wait.send(rig, 1);
      rig.after(LONG_MS - 1).release("k", "holder");
      run(rig, "rpush", "jobs", "x");
      for (const wait of waits) wait.undo(rig, 1);
      if (isTaken) {
        rig.acquire("k", "b");
        run(rig, "lpop", "jobs");
      }
      const [grant, popped] = waits.map((wait) => wait.send(rig.after(10), 2));

      assert.equal(
        [Array.isArray(grant), popped, rig.who("k")],
        isTaken ? [false, null, "b < "] : [true, ["jobs", ["x"]], "a < "],
      );
    }
  });

  test("a retry or a renewal protects a grant from the undo of its request", () => {
    for (const isRetry of [true, false]) {
      const { rig, wait } = granted();
      if (isRetry) rig.acquire("k", "a", { session: wait.asker(1).session });
      else
        rig.apply({ kind: "lock-renew", db: 0, key: "k", owner: "a", token: "2", ttlMs: LONG_MS });
      wait.undo(rig, 1);

      assert.is(rig.who("k"), "a < b");
    }
  });

  test("the claimant can undo the grant of an earlier attempt", () => {
    const { rig, wait } = granted();

    assert.is(wait.undo(rig, 3), UNDO.nothingLeft);
    assert.is(wait.send(rig, 2), errors.RESEND_UNKNOWN);
    assert.is(rig.who("k"), "b < ");
  });

  test("a waiter whose stream has left keeps its position only for the grace period", () => {
    for (const [ms, who] of [
      [GRACE_MS, "a < b"],
      [GRACE_MS + 1, "b < a"],
    ] as const) {
      const { rig, wait } = queued();
      wait.undo(rig, 1, GRACE_MS);
      rig.release("k", "holder");

      assert.is(rig.who("k"), " < a b");
      wait.send(rig.after(ms), 2);
      assert.is(rig.who("k"), who);
    }
  });

  test("a waiter ends with the node of its claimant", () => {
    const { rig, wait } = queued();
    wait.send(rig, 2);
    rig.apply({ kind: "lock-node-lost", node: 2, boot: 1, graceMs: 0 });

    assert.is(rig.who("k"), "holder < b");
  });

  test("the next wait of a stream removes a waiter that its client has given up", () => {
    const { rig, wait } = queued();
    wait.undo(rig, 1, GRACE_MS);

    assert.is(NamedWait.pop("a", ["jobs"], 20).send(rig, 2), QUEUED);
    assert.is(rig.who("k"), "holder < b");
    run(rig.after(GRACE_MS + 1), "rpush", "jobs", "x");
    assert.equal(
      rig.outcomes.map(({ reply }) => reply),
      [["jobs", ["x"]]],
    );
  });

  test("a reentrant request counts once, although it cannot be undone", () => {
    const [rig, wait] = [new Group(0), NamedWait.lock("a", { reentrant: true })];
    rig.acquire("k", "a");
    const grant = wait.send(rig, 1);

    assert.equal(grant, ["1", LONG_MS, 2]);
    assert.equal([wait.undo(rig, 1), wait.send(rig, 2)], [[grant], grant]);
  });

  test("a request that its own pipeline has released does not run again", () => {
    const [rig, wait] = [new Group(0), NamedWait.lock("a", { waitMs: 0 })];
    const grant = wait.send(rig, 1);
    applyNamed(rig, { ...wait.name, offset: 20 }, releasing("k", "a"));

    assert.is(tokenOf(wait.send(rig, 2)), tokenOf(grant));
    assert.is(rig.who("k"), " < ");
  });

  test("[S4] an undone request does not run again after a write that was pipelined behind it", () => {
    for (const afterMs of [0, RECEIPT_KEPT_MS - 1]) {
      const [rig, wait] = [new Group(0), NamedWait.lock("a", { waitMs: 0 })];
      wait.send(rig, 1);
      applyNamed(rig, { ...wait.name, offset: 20 }, increment("n", 1));
      // The undo renews only the request's own receipt, so that of the write expires first.
      wait.undo(rig.after(10), 1);
      rig.after(afterMs);

      for (const attempt of [2, 3]) assert.equal(wait.send(rig, attempt), errors.RESEND_UNKNOWN);
      assert.is(rig.who("k"), " < ");
    }
  });

  test("a request that cannot run again has UNKNOWN as its result, and not nil", () => {
    const rig = new Group(0);
    const wait = NamedWait.lock("a", { sequence: { id: "id", number: 1 } });
    rig.acquire("k", "holder");
    wait.send(rig, 1);
    wait.undo(rig, 1);

    assert.is(wait.send(rig, 2), errors.RESEND_UNKNOWN);
    assert.equal(stateOf(rig.machine, wait.asker(2)), {
      reply: errors.RESEND_UNKNOWN,
      elsewhere: false,
      endsMs: 0,
      keys: 1,
    });
  });

  test("CLIENT UNBLOCK ends a wait for good, before or after the next attempt", () => {
    for (const error of [undefined, "UNBLOCKED client unblocked"]) {
      for (const isLate of [false, true]) {
        const { rig, wait } = queued();
        if (isLate) wait.send(rig, 2);
        wait.undo(rig, 1, 0, { isGivenUp: true, ...(error !== undefined && { error }) });

        assert.equal(wait.send(rig, 3), error === undefined ? null : errorReply(error));
        assert.is(rig.who("k"), "holder < b");
      }
    }
  });

  test("[S9] a late CLIENT UNBLOCK leaves a claimed grant alone", () => {
    const { rig, wait } = granted();
    wait.send(rig, 2);
    wait.undo(rig, 1, 0, { isGivenUp: true });

    assert.is(rig.who("k"), "a < b");
  });

  test("pops keep their order, whatever the order of their resends", () => {
    const rig = new Group(0);
    const waits = ["a", "b"].map((stream) => NamedWait.pop(stream, ["jobs"]));
    for (const wait of waits) wait.send(rig, 1);
    for (const wait of waits.toReversed()) wait.send(rig, 2);
    run(rig, "rpush", "jobs", "x", "y");

    assert.equal(
      waits.map((wait) => wait.send(rig, 3)),
      [
        ["jobs", ["x"]],
        ["jobs", ["y"]],
      ],
    );
  });

  test("[S9] an element of any size is either claimed or put back, once", () => {
    for (const element of ["x", "x".repeat(RECEIPT_WAIT_REPLY_BYTES_MAX)]) {
      const [rig, wait] = [new Group(0), NamedWait.pop("a", ["jobs"])];
      wait.send(rig, 1);
      run(rig, "rpush", "jobs", element);

      assert.equal(wait.send(rig, 2), ["jobs", [element]]);
      wait.undo(rig, 1);
      assert.is(run(rig, "lpop", "jobs"), null);
      wait.undo(rig, 2);
      wait.undo(rig, 2);
      assert.equal(run(rig, "lpop", "jobs", "9"), [element]);
      assert.is(wait.send(rig, 3), QUEUED);
    }
  });

  test("[S9] the end of a stream removes its waiter or releases its grant, and no late copy runs", () => {
    for (const [{ rig, wait }, before, after] of [
      [queued(), "holder < a b", "holder < b"],
      [granted(), "a < b", "b < "],
    ] as const) {
      assert.equal([wait.end(rig, 2, {}, true), rig.who("k")], [1, before]);
      assert.equal([wait.end(rig, 2), wait.end(rig, 2)], [1, 0]);
      assert.equal([wait.send(rig, 2), rig.who("k")], [errors.RESEND_UNKNOWN, after]);
    }
  });

  test("[S9] the end of a stream spares a delivered grant, a retried one, and those of other streams", () => {
    const { rig, wait } = granted();
    assert.is(wait.end(rig, 1, { answered: wait.name.offset }), 0);
    assert.is(NamedWait.lock("b").end(rig, 1), 0);
    rig.acquire("k", "a", { session: "another connection" });
    wait.end(rig, 1);

    assert.is(rig.who("k"), "a < b");
  });

  test("an undone wait needs no write at the end of its stream, unless a copy may still arrive", () => {
    const { rig, wait } = queued();
    wait.undo(rig, 1);

    assert.equal([wait.end(rig, 1), wait.end(rig, 2)], [0, 1]);
    assert.is(wait.send(rig, 2), errors.RESEND_UNKNOWN);
  });

  test("[S9] the end of a stream puts its element back once, also after a slot move", () => {
    for (const moves of [false, true]) {
      const [from, to] = [new Group(0), new Group(1)];
      const wait = NamedWait.pop("a", ["jobs"]);
      wait.send(from, 1);
      run(from, "rpush", "jobs", "x", "y");
      if (moves) from.move(to, slotOf("jobs"));
      for (const rig of [from, to, from, to]) wait.end(rig, 1);
      const owner = moves ? to : from;
      wait.undo(owner, 1);

      assert.equal(run(owner, "lpop", "jobs", "9"), ["x", "y"]);
    }
  });

  test("the end of a stream tries again to put back an element that its key has refused", () => {
    const rig = new Group(0);
    const wait = NamedWait.pop("a", ["jobs"]);
    wait.send(rig, 1);
    run(rig, "rpush", "jobs", "x");
    run(rig, "sadd", "jobs", "another type");
    wait.end(rig, 1);
    run(rig, "spop", "jobs");
    wait.end(rig, 1);
    wait.end(rig, 1);

    assert.equal(run(rig, "lpop", "jobs", "9"), ["x"]);
  });

  test("a name that is reused for another command gets no result", () => {
    const { rig, wait } = granted();

    assert.is(NamedWait.pop("a", ["k"]).send(rig, 2), errors.RESEND_UNKNOWN);
    assert.is(applyNamed(rig, wait.name, releasing("k", "a")), errors.RESEND_UNKNOWN);
  });

  test("a takeover survives a checkpoint", () => {
    const [{ rig, wait }, disk] = [queued(), new Disk()];
    disk.write(rig.machine);
    wait.send(rig, 2);
    disk.write(rig.machine);
    const restored = Object.assign(new Group(0), { machine: disk.restore(rig.options) });

    assert.is(restored.machine.digest(), rig.machine.digest());
    restored.release("k", "holder");
    assert.is(wait.undo(restored, 1), UNDO.unknown);
    assert.equal(wait.send(restored, 3), ["2", LONG_MS, 1]);
  });

  test("[S9] the record follows its slot, and a slot that returns brings the latest attempt", () => {
    const [{ rig, wait }, other] = [queued(), new Group(1)];
    rig.move(other, slotOf("k"));

    assert.ok(isMoved(wait.send(rig, 2)) && isMoved(wait.undo(rig, 1)));
    assert.is(wait.send(other, 2), QUEUED);
    other.release("k", "holder");
    other.move(rig, slotOf("k"));
    assert.equal([wait.undo(rig, 1), rig.who("k")], [UNDO.unknown, "a < b"]);
    assert.equal([wait.undo(rig, 2), rig.who("k")], [UNDO.nothingLeft, "b < "]);
  });

  test("[S9] a group keeps no record that could outlive the one that has left", () => {
    const [{ rig, wait }, other] = [granted(), new Group(1)];
    rig.move(other, slotOf("k"));
    wait.send(other, 2);
    other.after(RECEIPT_KEPT_MS + 9).move(rig, slotOf("k"));

    assert.equal([wait.undo(rig, 1), rig.who("k")], [UNDO.unknown, "a < b"]);
  });

  test("a slot move that joins two waits of a stream keeps only the later one, with its own lifetime", () => {
    for (const moved of ["old", "new"]) {
      for (const suspended of ["old", "new"]) {
        const [rig, other] = [new Group(0), new Group(1)];
        rig.move(other, slotOf(moved));
        for (const [key, attempt] of [
          ["old", 1],
          ["new", 2],
        ] as const) {
          const [wait, group] = [
            NamedWait.pop("a", [key], 10 * attempt),
            key === moved ? other : rig,
          ];
          assert.is(wait.send(group, attempt), QUEUED);
          if (key === suspended) wait.undo(group, attempt, GRACE_MS);
        }
        other.move(rig, slotOf(moved));
        if (suspended === "old")
          rig.apply({ kind: "lock-node-lost", node: 1, boot: 1, graceMs: 0 });
        rig.after(2 * GRACE_MS);
        for (const key of ["old", "new"]) run(rig, "rpush", key, "x");

        assert.equal(
          [run(rig, "lpop", "old"), run(rig, "lpop", "new")],
          ["x", suspended === "new" ? "x" : null],
        );
      }
    }
  });

  test("the element of a pop survives when its keys move one by one", () => {
    for (const keys of [
      ["x", "y"],
      ["y", "x"],
    ]) {
      const [rig, other, wait] = [new Group(0), new Group(1), NamedWait.pop("a", ["x", "y"])];
      run(rig, "rpush", "y", "job");
      wait.send(rig, 1);
      for (const key of keys) rig.move(other, slotOf(key));

      assert.equal(wait.send(other, 2), ["y", ["job"]]);
    }
  });
});
