/** Which attempts block under `--nx-wait yes`, in virtual time. */
// runner: slow
import * as assert from "uvu/assert";
import { NX_WAIT_RECOMMENDED_MS } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import type { Connection } from "../../../src/server/connections/connection.ts";
import { NxWaits } from "../../../src/server/locks/nx-waits.ts";
import type { PendingReply } from "../../../src/server/connections/reply-queue.ts";
import { fakeServer, fakeSession } from "../../commands/fakes.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { LockClient, waitersOf } from "../../replica/lock-world.ts";
import { Answer, setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";

const KEY = "0k";

class FakeConnection {
  readonly session = fakeSession();
  readonly isQuiet = true;
  blocks = 0;

  blockUntilInput(): void {
    this.blocks += 1;
  }
}

/** A cluster in which a client holds the key. */
class Rig {
  readonly world = ClusterWorld.ready({ groups: 1 });
  readonly node = this.world.leader(0);
  readonly holder = new FakeConnection();
  readonly #waits: NxWaits;

  constructor(nxWaitMs = NX_WAIT_RECOMMENDED_MS) {
    this.#waits = new NxWaits({
      locks: this.node.core.locks,
      settings: { values: { nxWaitMs, nxWaitKeys: "" } },
      port: fakeServer(),
      lockLog: null,
      warn: () => undefined,
    } as unknown as ConstructorParameters<typeof NxWaits>[0]);
    assert.is(this.world.answered(this.send("holder", this.holder)), OK);
  }

  /** `commitMs` is added to the time that the command's commit takes. */
  send(value: string, connection = new FakeConnection(), commitMs = 0): Answer {
    const { core } = this.node;
    const operation = setNx(KEY, value, 60_000);
    const startedAtMs = core.clock.monotonicMs() - commitMs;
    const pending = Object.assign(new Answer(), { startedAtMs });
    const sink = this.#waits.sinkOfWrite(
      operation,
      connection as unknown as Connection,
      pending as unknown as PendingReply,
    );
    core.router.send(0, operation, "write", sink);
    return pending;
  }

  /** Makes an attempt that fails, and returns true if it blocked. */
  blocks(value: string, connection = new FakeConnection(), commitMs = 0): boolean {
    const before = connection.blocks;
    assert.is(this.world.answered(this.send(value, connection, commitMs)), null);
    return connection.blocks > before;
  }
}

/** Runs 20 threads that retry every 50 ms and hold the lock for 20 ms, on a pool of synchronous connections. */
function runThreads(poolSize: number): { grants: number[]; slowestUnlockMs: number } {
  const rig = new Rig();
  const client = new LockClient(rig.node);
  const pool = Array.from({ length: poolSize }, () => new FakeConnection());
  const borrowers: unknown[] = [];
  const result = { grants: Array.from({ length: 20 }, () => 0), slowestUnlockMs: 0 };
  let nowMs = 0;
  function* sleep(ms: number): Generator<void> {
    for (let left = ms; left > 0; left -= 1) yield;
  }
  function* call(send: (connection: FakeConnection) => Answer): Generator<void, Reply> {
    borrowers.push(send);
    while (borrowers[0] !== send || pool.length === 0) yield;
    borrowers.shift();
    const connection = pool.shift() as FakeConnection;
    const { replies } = send(connection);
    while (replies.length === 0) yield;
    pool.push(connection);
    return replies[0] ?? null;
  }
  function* work(index: number): Generator<void> {
    for (let count = 1; ; count += 1) {
      const value = `${index}.${count}`;
      while ((yield* call((connection) => rig.send(value, connection))) !== OK) yield* sleep(50);
      result.grants[index] = count;
      yield* sleep(20);
      const unlockMs = nowMs;
      yield* call(() => client.release(KEY, value));
      result.slowestUnlockMs = Math.max(result.slowestUnlockMs, nowMs - unlockMs);
    }
  }
  client.release(KEY, "holder");
  const threads = result.grants.map((_, index) => work(index));
  for (; nowMs < 6_000; nowMs += 1) {
    for (const thread of threads) thread.next();
    rig.world.pass(1);
  }
  return result;
}

suite("server/nx-short-waits", (test) => {
  test("SET NX blocks and succeeds for the next client in line, but behind a long hold it only keeps a queue position", () => {
    const rig = new Rig();
    rig.world.pass(100);
    const first = rig.send("first");
    rig.world.until("the attempt is queued", () => waitersOf(rig.world, 0) === 1);
    assert.not.ok(rig.blocks("second"));
    rig.world.until("both have a place", () => waitersOf(rig.world, 0) === 2);
    new LockClient(rig.node).release(KEY, "holder");
    assert.is(rig.world.answered(first), OK);
  });

  test("a client that was overtaken counts only the waiters that came before it", () => {
    const rig = new Rig();
    assert.ok(rig.blocks("first") && rig.blocks("second"));
    rig.world.pass(100);
    assert.equal(
      [rig.blocks("second"), rig.blocks("third"), rig.blocks("first")],
      [true, false, true],
    );
  });

  test("SET NX on the lock holder's own connection blocks only if --nx-wait is above the recommended value", () => {
    const [short, long] = [new Rig(), new Rig(NX_WAIT_RECOMMENDED_MS + 1)];
    assert.equal([short.blocks("me", short.holder), long.blocks("me", long.holder)], [false, true]);
  });

  test("SET NX stops blocking on a connection for two seconds after attempts arrive in quick succession", () => {
    const [rig, shared] = [new Rig(), new FakeConnection()];
    const blocked = [0, 100, 0, 1_000, 1_100].map((pauseMs) => {
      rig.world.pass(pauseMs);
      return rig.blocks("me", shared);
    });
    assert.equal(blocked, [true, true, false, false, true]);
  });

  test("SET NX does not block if two commits would use up its wait time", () => {
    assert.not.ok(new Rig().blocks("me", new FakeConnection(), NX_WAIT_RECOMMENDED_MS / 2));
  });

  test("threads take turns and unlock promptly on one connection and on a small pool", () => {
    for (const poolSize of [1, 8]) {
      const { grants, slowestUnlockMs } = runThreads(poolSize);
      const text = `${poolSize} connections: grants ${grants.join()}, unlock ${slowestUnlockMs} ms`;
      assert.ok(Math.min(...grants) > 0 && Math.max(...grants) <= 1.5 * Math.min(...grants), text);
      assert.ok(slowestUnlockMs <= 200, text);
    }
  });

  test("the update of a polling client's queue position shares a log entry with the next SET NX", () => {
    const rig = new Rig();
    const { summary } = rig.node.core.group(0);
    const before = summary.appliedIndex;
    for (const value of ["a", "b", "c", "d"]) rig.blocks(value, rig.holder);
    assert.equal([summary.appliedIndex - before, waitersOf(rig.world, 0)], [4, 3]);
  });
});
