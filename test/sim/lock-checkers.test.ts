/**
 * Tests that the lock checkers accept a real machine's results for hand-written and random operations, and
 * report a violation when a single reply, outcome or state is tampered with.
 */
// runner: slow
import * as assert from "uvu/assert";
import type { Reply } from "../../src/base/reply.ts";
import { errorReply } from "../../src/base/reply.ts";
import { Prng } from "../../src/base/prng.ts";
import { NOBODY } from "../../src/commands/lock/lock-acquire-options.ts";
import type { LockOutcome } from "../support/events.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
} from "../../src/machine/locks/lock-operation.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { QUEUED } from "../../src/machine/replies/results.ts";
import type { Checker, MachineView, Step } from "./checkers/checker.ts";
import { feed, Violation } from "./checkers/checker.ts";
import { LockAnswers } from "./checkers/lock-answers.ts";
import { LockBound } from "./checkers/lock-bound.ts";
import { LockClosed } from "./checkers/lock-closed.ts";
import { LockDeadlocks } from "./checkers/lock-deadlocks.ts";
import { LockDelivered } from "./checkers/lock-delivered.ts";
import { LockList } from "./checkers/lock-list.ts";
import { LockQueue } from "./checkers/lock-queue.ts";
import { LockRefused } from "./checkers/lock-refused.ts";
import { LockTimeouts } from "./checkers/lock-timeouts.ts";
import { LockTold } from "./checkers/lock-told.ts";
import type { LockCall } from "./lock-history.ts";
import { Tally } from "./tally.ts";
import { localEntry, lock, newMachine } from "../machine/machine-fixture.ts";
import { suite } from "../support/suite.ts";
import { outcomesOf } from "../support/events.ts";

type Acquire = LockAcquireOperation;

let requests = 0;

function acquire(key: string, owner: string, more: Partial<Acquire> = {}): Acquire {
  requests += 1;
  return {
    ...NOBODY,
    kind: "lock-acquire",
    session: `s-${owner}`,
    node: 1,
    boot: 1,
    request: requests,
    db: 0,
    key,
    owner,
    ttlMs: 1_000,
    waitMs: 0,
    mode: "exclusive",
    permits: 1,
    limit: 0,
    priority: 0,
    reentrant: false,
    bind: false,
    delayMs: 0,
    data: "",
    async: false,
    claimMs: 0,
    ...more,
  };
}

function acquireAll(
  keys: readonly string[],
  owner: string,
  more: Partial<LockAcquireAllOperation> = {},
): LockAcquireAllOperation {
  const { key: _, async: __, claimMs: ___, ...claim } = acquire(keys[0] ?? "", owner);
  return { ...claim, kind: "lock-acquire-all", keys, provisional: false, ...more };
}

const release = (key: string, owner: string): Operation => ({
  kind: "lock-release",
  db: 0,
  key,
  owner,
  token: "",
  all: true,
});

const sessionEnd = (owner: string, graceMs = 0): Operation => ({
  kind: "lock-session-end",
  session: `s-${owner}`,
  node: 1,
  boot: 1,
  graceMs,
});

type Applied = Extract<Step, { kind: "applied" }>;

/** A machine, its reference model, and the checkers that use the model. */
class Rig {
  readonly #machine = newMachine();
  readonly queue: LockQueue;
  readonly deadlocks: LockDeadlocks;
  readonly closed: LockClosed;
  readonly list: LockList;
  readonly delivered: LockDelivered;
  readonly refused: LockRefused;
  readonly bound: LockBound;
  readonly tally = new Tally();
  #index = 0;

  constructor(graceMs = 0) {
    const twins = (): LockQueue["twins"] => this.queue.twins;
    this.deadlocks = new LockDeadlocks(twins, { patienceMs: 3_000, skewMs: 0 });
    this.queue = new LockQueue(1, this.tally, (refused, nowMs) => {
      this.deadlocks.refused(refused, nowMs);
    });
    this.closed = new LockClosed(twins);
    this.list = new LockList(twins);
    this.delivered = new LockDelivered(twins);
    this.refused = new LockRefused(twins);
    this.bound = new LockBound(twins, 0, { silenceMs: 5, graceMs });
  }

  /** Applies an entry. `tamper` alters the step that the checkers receive. */
  apply(
    nowMs: number,
    operations: readonly Operation[],
    tamper: (step: Applied) => Partial<Applied> = () => ({}),
  ): readonly Reply[] {
    this.#index += 1;
    const entry = localEntry({ nowMs, wallMs: 0, operations });
    const replies = this.#machine.apply(entry, this.#index);
    const step: Applied = {
      kind: "applied",
      node: 1,
      group: 0,
      index: this.#index,
      entry,
      isVoid: false,
      replies,
      outcomes: outcomesOf(this.#machine),
      machine: this.#machine,
      nowMs,
    };
    const told = { ...step, ...tamper(step) };
    const { queue, deadlocks, list, delivered, refused, bound } = this;
    for (const checker of [queue, deadlocks, list, delivered, refused, bound]) feed(checker, told);
    return replies;
  }
}

function fires(pattern: RegExp, run: () => void): void {
  assert.throws(
    run,
    (thrown: unknown) => thrown instanceof Violation && pattern.test(thrown.message),
  );
}

/** Returns a tamper function that alters the wait outcomes. */
function withOutcome(change: Partial<LockOutcome>) {
  return ({ outcomes }: Applied): Partial<Applied> => ({
    outcomes: outcomes.map((outcome) => ({ ...outcome, ...change })),
  });
}

const noOutcomes = (): Partial<Applied> => ({ outcomes: [] });

/** Returns a tamper function that substitutes a machine which has run different operations. */
function stateAfter(nowMs: number, operations: readonly Operation[]): () => Partial<Applied> {
  const machine = newMachine();
  machine.apply(localEntry({ nowMs, wallMs: 0, operations }), 1);
  const view: MachineView = machine;
  return () => ({ machine: view });
}

let calls = 0;

function told(ask: LockCall["ask"], invokedMs: number, returnedMs: number, reply: Reply): LockCall {
  calls += 1;
  return {
    id: calls,
    client: calls,
    node: 1,
    connection: calls,
    ask,
    invokedMs,
    returnedMs,
    outcome: "answered",
    reply,
    interrupted: false,
  };
}

function tell(checker: Checker, call: LockCall): void {
  feed(checker, { kind: "asked", call, nowMs: call.invokedMs });
  feed(checker, { kind: "told", call, nowMs: call.returnedMs });
}

const lockWait = (operation: Acquire): LockCall["ask"] => ({ kind: "lock-wait", operation });

const grant = (token: number): Reply => [String(token), 1_000, 1];

suite("sim/lock-checkers", (test) => {
  test("a fair queue passes the checks, even with many operations in one entry", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a"), acquire("rw:0", "b", { waitMs: 50 })]);
    rig.apply(1, [
      acquire("rw:0", "c", { waitMs: 50, mode: "shared" }),
      acquire("rw:0", "d", { waitMs: 50, mode: "shared" }),
      release("rw:0", "a"),
      release("rw:0", "b"),
    ]);
    rig.apply(100, [acquire("rw:0", "e", { waitMs: 5 })]);
    rig.apply(106, []);
    assert.is(rig.tally.of("locks granted in turn"), 3);
  });

  test("the reference model agrees with the machine on random operations", () => {
    let turns = 0;
    for (const seed of [
      "one",
      "two",
      "three",
      "four",
      ...Array.from({ length: 8 }, (_, index) => String(index)),
    ]) {
      const rig = new Rig();
      const random = new Prng(seed);
      const operations = new RandomOperations(random);
      let nowMs = 0;
      for (let entry = 0; entry < 400; entry += 1) {
        nowMs += random.pick([0, 1, 1, 3, 20]);
        const some = Array.from({ length: 1 + random.below(4) }, () => operations.next());
        const replies = rig.apply(nowMs, some);
        operations.learn(some, replies);
      }
      turns += rig.tally.of("locks granted in turn");
    }
    assert.ok(turns > 200, String(turns));
  });

  test("a new request that overtakes a waiter is detected [L2]", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a"), acquire("rw:0", "b", { waitMs: 50 })]);
    fires(/reply 0 to lock-acquire c rw:0: the machine says \["7"/, () => {
      const newcomer = acquire("rw:0", "c", { waitMs: 50 });
      rig.apply(1, [newcomer], () => ({ replies: [grant(7)] }));
    });
  });

  test("a reader that overtakes a waiting writer is detected [L2]", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a", { mode: "shared" }), acquire("rw:0", "b", { waitMs: 50 })]);
    fires(/c rw:0: the machine says \["7",1000,1\], the twin null/, () => {
      const newcomer = acquire("rw:0", "c", { mode: "shared" });
      rig.apply(1, [newcomer], () => ({ replies: [grant(7)] }));
    });
  });

  test("a grant after the wait has timed out is detected [L3]", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a"), acquire("rw:0", "b", { waitMs: 5 })]);
    fires(/session s-b .* the machine says \["9",1000,1\], the twin null/, () => {
      rig.apply(6, [release("rw:0", "a")], withOutcome({ reply: grant(9) }));
    });
  });

  test("a missing grant for the first waiter is detected", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a"), acquire("rw:0", "b", { waitMs: 50 })]);
    fires(/session s-b .* the machine says "nothing", the twin \[/, () => {
      rig.apply(1, [release("rw:0", "a")], noOutcomes);
    });
  });

  test("a missing grant for a multi-key waiter that already holds one key is detected", () => {
    const wait = { waitMs: 50, ttlMs: 90 };
    const begin = (): Rig => {
      const rig = new Rig();
      rig.apply(0, [acquire("all:1", "a", wait), acquire("all:2", "b", wait)]);
      rig.apply(1, [acquire("all:1", "c", wait), acquireAll(["all:1", "all:2"], "a", wait)]);
      return rig;
    };
    const free = release("all:2", "b");

    const rig = begin();
    rig.apply(2, [free]);
    assert.is(rig.tally.of("locks granted in turn"), 1);
    fires(/session s-a .* the machine says "nothing", the twin \[/, () => {
      begin().apply(2, [free], noOutcomes);
    });
  });

  test("a nil reply to a waiter that is due a grant is detected", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a"), acquire("rw:0", "b", { waitMs: 50 })]);
    fires(/session s-b .* the machine says null, the twin \[/, () => {
      rig.apply(1, [release("rw:0", "a")], withOutcome({ reply: null }));
    });
  });

  test("a bound lock that outlives its session is detected [L9]", () => {
    const rig = new Rig();
    const bound = acquire("rw:0", "a", { bind: true });
    rig.apply(0, [bound]);
    fires(/lock-info rw:0: the machine says .*"owner","a".* the twin null/, () => {
      rig.apply(1, [sessionEnd("a")], stateAfter(1, [bound]));
    });
  });

  test("permits beyond the limit are detected [L6]", () => {
    const permits = { mode: "permits", permits: 2, limit: 3 } as const;
    const rig = new Rig();
    rig.apply(0, [acquire("sem:1", "a", permits)]);
    fires(/b sem:1: the machine says \["2",1000,1\], the twin null/, () => {
      rig.apply(1, [acquire("sem:1", "b", permits)], () => ({ replies: [grant(2)] }));
    });
  });

  test("a key of LOCK.ACQUIREALL that is left behind is detected", () => {
    const rig = new Rig();
    const all = acquireAll(["all:1", "all:2"], "a", { provisional: true });
    rig.apply(0, [all]);
    fires(/lock-info all:2: the machine says .*"owner","a".* the twin null/, () => {
      rig.apply(1, [sessionEnd("a")], stateAfter(1, [acquire("all:2", "a")]));
    });
  });

  test("a token that falls is detected [L4]", () => {
    const rig = new Rig();
    rig.apply(0, [lock("lock:0", "x", 1_000), acquire("rw:0", "a")]);
    const again = acquire("rw:0", "b");
    fires(/newest token of rw:0: the machine says "1", the twin "above 2"/, () => {
      rig.apply(1, [release("rw:0", "a"), again], (step) => ({
        ...stateAfter(1, [again])(),
        replies: step.replies.map((reply) => (Array.isArray(reply) ? grant(1) : reply)),
      }));
    });
  });

  // A regression test for the failure of the simulator seed `power-c-157`.
  test("a deadlock victim that retries immediately may become the victim again", () => {
    const rig = new Rig();
    const wait = (key: string, owner: string): Operation => acquire(key, owner, { waitMs: 100 });
    const refuse = (look: number, waiter: number): readonly Operation[] => [
      { kind: "lock-look", look },
      { kind: "lock-victim", look, waiter, cycle: ["b", "a", "b"] },
    ];
    rig.apply(1, [
      acquire("dead:0", "a"),
      acquire("dead:1", "b"),
      wait("dead:1", "a"),
      wait("dead:0", "b"),
    ]);
    assert.equal(rig.apply(2, refuse(1, 9)), [1, 1]);
    rig.apply(2, [wait("dead:0", "b")]);
    assert.equal(rig.apply(3, refuse(2, 12)), [1, 1]);
  });

  test("a deadlock victim must be the youngest waiter of a real cycle", () => {
    const wait = { waitMs: 5_000, ttlMs: 9_000 };
    const cycle = (rig: Rig, nowMs: number, closed: boolean): void => {
      rig.apply(nowMs, [acquire("dead:0", "a", wait), acquire("dead:1", "b", wait)]);
      rig.apply(nowMs + 1, [acquire("dead:1", "a", wait)]);
      if (closed) rig.apply(nowMs + 2, [acquire("dead:0", "b", wait)]);
    };
    const victim = (owner: string, other: string): ((step: Applied) => Partial<Applied>) => {
      const names = [owner, other, owner];
      const waiter = owner === "a" ? 1 : 2;
      const operation: Operation = { kind: "lock-victim", look: 0, waiter, cycle: names };
      return ({ entry, outcomes }) => ({
        entry: { ...entry, operations: [operation] },
        replies: [1],
        outcomes: outcomes.map((outcome) => ({
          ...outcome,
          reply: errorReply(`DEADLOCK ${names.join(" -> ")}`),
        })),
      });
    };
    // End the victim's session instead, which leaves the same queue.
    const open = new Rig();
    cycle(open, 0, false);
    fires(/at no moment did they all wait/, () => {
      open.apply(3, [sessionEnd("a")], victim("a", "b"));
    });
    const closed = new Rig();
    cycle(closed, 0, true);
    closed.apply(3, [sessionEnd("b")], victim("b", "a"));
    fires(/the second of one cycle/, () => {
      closed.apply(4, [sessionEnd("a")], victim("a", "b"));
    });
    const elder = new Rig();
    cycle(elder, 0, true);
    fires(/not the youngest/, () => {
      elder.apply(3, [sessionEnd("a")], victim("a", "b"));
    });
    const late = new Rig();
    cycle(late, 0, true);
    late.apply(3, [{ kind: "lock-look", look: 1 }]);
    fires(/lock-victim: the machine says 1, the twin 0/, () => {
      late.apply(4, [sessionEnd("b")], victim("b", "a"));
    });
  });

  test("a waiter whose connection has closed is detected, unless its session can be resumed", () => {
    const close = (rig: Rig, connection: number): void => {
      const wait = { waitMs: 5_000, address: `client:${connection}` };
      rig.apply(0, [acquire("rw:0", "a"), acquire("rw:0", "b", wait)]);
      feed(rig.closed, { kind: "closed", connection, nowMs: 10 });
    };
    const rig = new Rig();
    close(rig, 7);
    rig.closed.look(100, 0);
    rig.closed.look(500, 20);
    fires(/b still waits, and its connection was closed/, () => {
      rig.closed.look(500, 0);
    });
    rig.apply(501, [sessionEnd("b")]);
    rig.closed.look(600, 0);

    const resumable = new Rig();
    const call = told({ kind: "lock-session", resume: null }, 0, 0, "id");
    tell(resumable.closed, call);
    close(resumable, call.connection);
    resumable.closed.look(500, 0);
  });

  test("an unresolved deadlock is detected", () => {
    const rig = new Rig();
    const wait = { waitMs: 9_000, ttlMs: 9_000 };
    rig.apply(0, [acquire("dead:0", "a", wait), acquire("dead:1", "b", wait)]);
    rig.apply(1, [acquire("dead:1", "a", wait), acquire("dead:0", "b", wait)]);
    rig.deadlocks.look(100, 0);
    rig.deadlocks.look(2_000, 0);
    fires(/has waited for itself/, () => {
      rig.deadlocks.look(4_000, 0);
    });
  });

  test("a LOCK.LIST scan that misses a continuously held lock is detected [L12]", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a", { waitMs: 50 })]);
    const walked = (fromMs: number, ...keys: readonly string[]): Step => {
      return { kind: "walked", fromMs, keys: new Set(keys), nowMs: 20 };
    };
    feed(rig.list, walked(10, "rw:0"));
    feed(rig.list, walked(-1));
    // The lock was taken at the same instant as the scan's first step, possibly after it.
    feed(rig.list, walked(0));
    fires(/has not seen rw:0/, () => {
      feed(rig.list, walked(10));
    });
  });

  test("a LOCK.LIST reply that confuses holders and waiters is detected [L12]", () => {
    const rig = new Rig();
    // Simulates an OWNER filter that does not distinguish held from queued locks.
    const mixUp = ({ machine }: Applied): Partial<Applied> => {
      const read: MachineView["read"] = (operation, context) =>
        machine.read(
          operation.kind === "lock-list" ? { ...operation, which: "all" } : operation,
          context,
        );
      const { nowMs, appliedIndex } = machine;
      return { machine: { nowMs, appliedIndex, digest: () => machine.digest(), read } };
    };
    rig.apply(0, [acquire("rw:0", "a"), acquire("rw:0", "b", { waitMs: 50 })]);

    fires(/of c is queued: rw:1, where the queue says nothing/, () => {
      rig.apply(1, [acquire("rw:1", "c")], mixUp);
    });
  });

  test("a rejected client that still waits for or holds the lock is detected", () => {
    const ask = acquire("rw:0", "b", { waitMs: 50 });
    const begin = (): Rig => {
      const rig = new Rig();
      feed(rig.refused, { kind: "asked", call: told(lockWait(ask), 0, 2, null), nowMs: 0 });
      rig.apply(0, [acquire("rw:0", "a")]);
      return rig;
    };
    const tell = (rig: Rig, reply: Reply, outcome: LockCall["outcome"] = "answered"): void => {
      const call = { ...told(lockWait(ask), 0, 2, reply), outcome };
      feed(rig.refused, { kind: "told", call, nowMs: 2 });
    };
    const late = begin();
    tell(late, null);
    fires(/b was told that it gets nothing, and waits for rw:0/, () => {
      late.apply(3, [ask]);
    });

    const held = begin();
    held.apply(1, [ask]);
    held.apply(2, [release("rw:0", "a")]);
    tell(held, grant(2));
    tell(held, errorReply("UNKNOWN"), "unknown");
    fires(/b was told that it gets nothing, and holds rw:0/, () => {
      tell(held, errorReply("DEADLOCK b -> a -> b"));
    });

    // A second request by the same owner may legitimately be granted.
    const again = begin();
    tell(again, null);
    feed(again.refused, { kind: "asked", call: told(lockWait(ask), 3, 4, null), nowMs: 3 });
    again.apply(3, [ask]);
    tell(again, null);
  });

  test("a bound lock that is lost while its owner is connected is detected [L9]", () => {
    const begin = (sessionOf: "a" | null): { rig: Rig; call: LockCall } => {
      const rig = new Rig();
      const asked = acquire("rw:0", "a", { bind: true, ttlMs: 0 });
      const call = told(lockWait(asked), 0, 2, grant(1));
      const { connection } = call;
      const session = { ...told({ kind: "lock-session", resume: null }, 0, 0, "s-a"), connection };
      if (sessionOf !== null) tell(rig.bound, session);
      rig.apply(1, [asked]);
      tell(rig.bound, call);
      return { rig, call };
    };
    const isFound = ({ rig }: { rig: Rig }): void => {
      fires(/a has lost rw:0 with token 1/, () => {
        rig.apply(5, [sessionEnd("a")]);
      });
    };
    isFound(begin(null));

    const closed = begin("a");
    feed(closed.rig.bound, { kind: "closed", connection: closed.call.connection, nowMs: 3 });
    closed.rig.apply(4, []);
    tell(closed.rig.bound, told({ kind: "lock-session", resume: "s-a" }, 4, 4, "s-a"));
    isFound(closed);

    const early = begin(null);
    fires(/a has lost rw:0 with token 1/, () => {
      early.rig.apply(4, [{ kind: "lock-node-lost", node: early.call.node, boot: 1, graceMs: 0 }]);
    });

    // A bound hold may end through its owner, an operator, the loss of its node, or a final disconnect.
    const { rig, call } = begin("a");
    tell(rig.bound, told({ kind: "operation", operation: release("rw:0", "a") }, 3, 4, 1));
    rig.apply(5, [sessionEnd("a")]);
    const lost = begin("a");
    lost.rig.apply(5, [{ kind: "lock-node-lost", node: call.node, boot: 1, graceMs: 0 }]);
    const restarted = begin(null);
    feed(restarted.rig.bound, { kind: "reset", connection: restarted.call.connection, nowMs: 3 });
    restarted.rig.apply(4, [{ kind: "lock-node-lost", node: call.node, boot: 1, graceMs: 0 }]);
    const gone = begin(null);
    feed(gone.rig.bound, { kind: "closed", connection: gone.call.connection, nowMs: 3 });
    gone.rig.apply(5, [sessionEnd("a")]);
  });

  test("a bound lock that ends within the grace period of a close or a check is detected [L19]", () => {
    const endAt = (nowMs: number, checkedMs: number | null): void => {
      const rig = new Rig(10);
      const asked = acquire("rw:0", "a", { bind: true, ttlMs: 0 });
      const call = told(lockWait(asked), 0, 2, grant(1));
      const check = { kind: "lock-check", db: 0, key: "rw:0", token: "1" } as const;
      rig.apply(1, [asked]);
      tell(rig.bound, call);
      feed(rig.bound, { kind: "closed", connection: call.connection, nowMs: 3 });
      if (checkedMs !== null)
        tell(rig.bound, told({ kind: "operation", operation: check }, checkedMs, checkedMs, 1));
      rig.apply(nowMs, [sessionEnd("a")]);
    };

    fires(/a has lost rw:0/, () => endAt(10, null));
    fires(/a has lost rw:0/, () => endAt(13, 8));
    endAt(13, null);
    endAt(18, 8);
  });

  test("a wait that returns nil before its time is detected", () => {
    const wait = lockWait(acquire("rw:0", "a", { waitMs: 50 }));

    fires(/a got nil after 20 of 50 ms/, () => tell(new LockTimeouts(0), told(wait, 0, 20, null)));
    tell(new LockTimeouts(0), told(wait, 0, 50, null));
  });

  test("a node that withholds a known grant from its client is detected", () => {
    const rig = new Rig();
    const wait = acquire("rw:0", "b", { waitMs: 50 });
    rig.apply(0, [acquire("rw:0", "a"), wait]);
    const call = (what: Partial<LockCall>): LockCall => {
      return { ...told(lockWait(wait), 0, 2, errorReply("UNKNOWN")), outcome: "unknown", ...what };
    };
    const tellIt = (what: Partial<LockCall>): void => {
      feed(rig.delivered, { kind: "told", call: call(what), nowMs: 2 });
    };
    feed(rig.delivered, { kind: "asked", call: call({}), nowMs: 0 });
    tellIt({});
    rig.apply(1, [release("rw:0", "a")]);
    tellIt({ node: 2 });
    tellIt({ interrupted: true });
    tellIt({ outcome: "answered", reply: grant(2) });
    fires(/b is told .* while node 1 knows that it holds rw:0/, () => {
      tellIt({});
    });
    rig.apply(3, [release("rw:0", "b")]);
    tellIt({});
  });

  test("replies that grant a writer alongside a reader or another writer are detected", () => {
    const reader = acquire("rw:0", "a", { mode: "shared" });
    const checker = new LockTold(0, 0);
    tell(checker, told(lockWait(reader), 0, 1, grant(1)));
    tell(
      checker,
      told(lockWait(acquire("rw:0", "b", { mode: "shared", waitMs: 5 })), 2, 3, grant(2)),
    );
    fires(/c is told it has rw:0 exclusive, which a holds shared/, () => {
      tell(checker, told(lockWait(acquire("rw:0", "c")), 4, 5, grant(3)));
    });
    tell(checker, told(lockWait(acquire("rw:0", "d")), 1_200, 1_201, grant(4)));
    fires(/e is told/, () => {
      tell(checker, told(lockWait(acquire("rw:0", "e")), 1_300, 1_301, grant(5)));
    });
  });

  test("a lease that is later bound to a session may end before its reported TTL", () => {
    const checker = new LockTold(0, 0);
    tell(checker, told(lockWait(acquire("rw:0", "a")), 0, 1, grant(1)));
    tell(checker, told(lockWait(acquire("rw:0", "a", { bind: true })), 2, 3, grant(1)));
    tell(checker, told(lockWait(acquire("rw:0", "b")), 4, 5, grant(2)));
  });

  test("a second grant within the grace period of a bound grant is detected [L19]", () => {
    const checker = new LockTold(0, 100);
    tell(checker, told(lockWait(acquire("rw:0", "a", { bind: true, ttlMs: 0 })), 0, 500, grant(1)));
    fires(/b is told it has rw:0 exclusive, which a holds/, () => {
      tell(checker, told(lockWait(acquire("rw:0", "b")), 0, 590, grant(2)));
    });
  });

  test("a reader still counts as a holder after its upgrade returns nil", () => {
    const checker = new LockTold(0, 0);
    const reader = acquire("rw:0", "a", { mode: "shared" });
    tell(checker, told(lockWait(reader), 0, 1, grant(1)));
    tell(checker, told(lockWait(acquire("rw:0", "a", { ttlMs: 10, waitMs: 5 })), 2, 8, null));
    fires(/b is told it has rw:0 exclusive, which a holds shared/, () => {
      tell(checker, told(lockWait(acquire("rw:0", "b")), 20, 21, grant(3)));
    });
  });

  test("the reply checker does not count released or broken locks as held, nor bound ones after their grace period", () => {
    const checker = new LockTold(0, 0);
    tell(checker, told(lockWait(acquire("rw:0", "a")), 0, 1, grant(1)));
    tell(checker, told({ kind: "operation", operation: release("rw:0", "a") }, 2, 9, 1));
    tell(checker, told(lockWait(acquire("rw:0", "b")), 3, 4, grant(2)));
    const operation = { kind: "lock-break", db: 0, key: "rw:0", reason: "", address: "" } as const;
    const entry = localEntry({ nowMs: 5, wallMs: 0, operations: [operation] });
    const step = { kind: "applied", node: 1, group: 0, index: 1, isVoid: false, nowMs: 5 } as const;
    const machine = newMachine();
    feed(checker, { ...step, entry, replies: [1], outcomes: [], machine });
    tell(checker, told(lockWait(acquire("rw:0", "c", { bind: true })), 7, 8, grant(3)));
    tell(checker, told(lockWait(acquire("rw:0", "d")), 9, 10, grant(4)));
    tell(checker, told(lockWait(acquire("rw:0", "d", { bind: true })), 11, 12, grant(4)));
    tell(checker, told(lockWait(acquire("rw:0", "e")), 13, 14, grant(5)));
  });

  test("a break by token excuses only the holder that it names", () => {
    const checker = new LockTold(0, 0);
    for (const [index, owner] of ["a", "b"].entries())
      tell(
        checker,
        told(lockWait(acquire("rw:0", owner, { mode: "shared" })), 0, 1, grant(1 + index)),
      );
    const operation = { kind: "lock-break", db: 0, key: "rw:0", reason: "", address: "" } as const;
    const entry = localEntry({ nowMs: 5, wallMs: 0, operations: [{ ...operation, token: "1" }] });
    const step = { kind: "applied", node: 1, group: 0, index: 1, isVoid: false, nowMs: 5 } as const;
    const machine = newMachine();
    machine.apply(localEntry({ nowMs: 0, wallMs: 0, operations: [] }), 1);
    feed(checker, { ...step, entry, replies: [1], outcomes: [], machine });
    fires(/which b holds shared/, () => {
      tell(checker, told(lockWait(acquire("rw:0", "c")), 7, 8, grant(3)));
    });
  });

  test("replies that grant more permits than the limit are detected", () => {
    const checker = new LockTold(0, 0);
    const two = { mode: "permits", permits: 1, limit: 2 } as const;
    for (const [index, owner] of ["a", "b"].entries()) {
      tell(checker, told(lockWait(acquire("sem:0", owner, two)), index, index, grant(1 + index)));
    }
    fires(/3 permits of 2/, () => {
      tell(checker, told(lockWait(acquire("sem:0", "c", two)), 4, 5, grant(3)));
    });
  });

  test("a later client with a lower token is detected", () => {
    const checker = new LockTold(0, 0);
    tell(checker, told(lockWait(acquire("rw:0", "a")), 0, 1, grant(5)));
    fires(/the token of rw:0 goes from 5 of a to 4 of b/, () => {
      tell(checker, told(lockWait(acquire("rw:0", "b")), 1_500, 1_501, grant(4)));
    });
  });

  test("a reply that is overdue after the faults have ended is detected", () => {
    const answers = (): LockAnswers => new LockAnswers({ requestTimeoutMs: 800, driftPpm: 0 });
    const waits = told(lockWait(acquire("rw:0", "a", { waitMs: 300 })), 1_000, Infinity, null);
    const checker = answers();
    feed(checker, { kind: "asked", call: waits, nowMs: 1_000 });
    checker.look(2_000, 1_500, 0);
    fires(/has waited since 1000/, () => {
      checker.look(4_000, 1_500, 0);
    });
    feed(checker, { kind: "told", call: waits, nowMs: 4_000 });
    checker.look(4_000, 1_500, 0);
    fires(/was due 5000 ms ago/, () => {
      answers().look(9_000, 1_500, 5_000);
    });
  });

  test("an expiry counts as overdue only while its group has a leader", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a", { ttlMs: 100 })]);
    assert.is(rig.queue.overdueMs(90, [1_000]), 0);
    assert.is(rig.queue.overdueMs(500, [1_000]), 400);
    // Group time resumed from the last entry when the leader took over.
    assert.is(rig.queue.overdueMs(500, [30]), 0);
    assert.is(rig.queue.overdueMs(500, [130]), 30);
    rig.apply(501, []);
    assert.is(rig.queue.overdueMs(900, [1_000]), 0);
  });

  test("the reference model keeps no sessions once all have ended", () => {
    const rig = new Rig();
    rig.apply(0, [acquire("rw:0", "a", { bind: true }), acquire("rw:0", "b", { waitMs: 500 })]);
    const left = (): string[] =>
      rig.queue.twins.flatMap(({ state }) => state.sessions.map(({ id }) => id));
    assert.equal(left(), ["s-a", "s-b"]);
    rig.apply(1, [sessionEnd("b")]);
    assert.equal(left(), ["s-a"]);
    rig.apply(2, [sessionEnd("a", 10)]);
    rig.apply(13, []);
    assert.equal(left(), []);
  });

  test("a request that must wait returns QUEUED", () => {
    const rig = new Rig();
    const [, reply] = rig.apply(0, [acquire("rw:0", "a"), acquire("rw:0", "b", { waitMs: 9 })]);
    assert.equal(reply, QUEUED);
  });
});

/** Generates the operations that simulated clients send, and some others. */
class RandomOperations {
  readonly #random: Prng;
  readonly #tickets: number[] = [];
  /** The provisional grants and their tokens. */
  readonly #granted: { readonly asked: LockAcquireAllOperation; readonly tokens: string[] }[] = [];

  constructor(random: Prng) {
    this.#random = random;
  }

  learn(operations: readonly Operation[], replies: readonly Reply[]): void {
    for (const [index, operation] of operations.entries()) {
      const reply = replies[index] ?? null;
      if (operation.kind === "lock-acquire" && typeof reply === "number") this.#tickets.push(reply);
      if (operation.kind !== "lock-acquire-all" || !Array.isArray(reply)) continue;
      const [pairs] = reply as readonly (readonly (readonly Reply[])[])[];
      const tokens = (pairs ?? []).map(([, token]) => String(token));
      if (operation.provisional) this.#granted.push({ asked: operation, tokens });
    }
  }

  next(): Operation {
    const random = this.#random;
    const owner = random.pick(["a", "b", "c", "d", "e"]);
    const claim = {
      session: `s-${random.below(3)}`,
      waitMs: random.pick([0, 5, 30, 500]),
      ttlMs: random.pick([3, 30, 300]),
      priority: random.below(10),
      bind: random.chance(1, 5),
      delayMs: random.pick([0, 0, 0, 4]),
    };
    const shared = random.chance(1, 2);
    const last = random.chance(1, 3) ? this.#granted.at(-1 - random.below(2)) : undefined;
    if (last !== undefined) {
      const { db, keys, session, node, boot, request, address, ttlMs, bind } = last.asked;
      const who = { owner: last.asked.owner, session, node, boot, request, address };
      const terms = { ttlMs, bind, reentrant: random.chance(1, 2), last: random.chance(1, 2) };
      return { kind: "lock-confirm", db, keys, tokens: last.tokens, ...who, ...terms };
    }
    switch (random.below(16)) {
      case 0:
      case 1:
      case 2:
        return acquire(random.pick(["rw:0", "rw:1"]), owner, {
          ...claim,
          mode: shared ? "shared" : "exclusive",
          reentrant: random.chance(1, 3),
          async: random.chance(1, 6),
          claimMs: 9,
        });
      case 3:
      case 4:
        return acquire("sem:0", owner, {
          ...claim,
          mode: "permits",
          permits: 1 + random.below(2),
          limit: random.pick([2, 2, 2, 3]),
        });
      case 5:
        return acquireAll(random.shuffle(["rw:0", "rw:1", "all:1"]).slice(0, 2), owner, {
          ...claim,
          mode: shared ? "shared" : "exclusive",
          provisional: random.chance(1, 3),
        });
      case 6:
      case 7:
      case 8:
        return release(random.pick(["rw:0", "rw:1", "sem:0", "all:1", "mix:0"]), owner);
      case 9:
        return { kind: "lock-renew", db: 0, key: "rw:0", owner, ttlMs: claim.ttlMs, token: "" };
      case 10:
        return random.chance(1, 2)
          ? sessionEnd(String(random.below(3)), random.pick([0, 5]))
          : { kind: "lock-session-attach", session: `s-${random.below(3)}`, node: 1, boot: 1 };
      case 11: {
        const ticket = random.pick([...this.#tickets.slice(-4), 0]);
        return { kind: random.pick(["lock-ticket", "lock-cancel"] as const), ticket };
      }
      case 12: {
        const request = Math.max(1, requests - random.below(6));
        return {
          kind: "lock-withdraw",
          session: `s-${random.below(3)}`,
          node: 1,
          boot: 1,
          request,
        };
      }
      case 13:
        return {
          kind: "lock-set-options",
          db: 0,
          key: random.pick(["rw:0", "rw:1"]),
          limit: null,
          policy: random.pick(["fifo", "priority", null]),
          maxTtlMs: null,
          delayMs: random.pick([null, 0, 3]),
          maxWaiters: random.pick([null, 0, 2]),
        };
      case 14:
        return random.chance(1, 3)
          ? { kind: "lock-break", db: 0, key: "rw:0", reason: "", address: "" }
          : { kind: "lock-node-lost", node: 1, boot: random.below(2), graceMs: 3 };
      default:
        return acquire("mix:0", owner, { ...claim, bind: false, delayMs: 0 });
    }
  }
}
