/** Runs workers with the retry settings of a lock library against one machine, in virtual time. */
import { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { LockAcquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import { isCall, isQueued } from "../../../src/machine/replies/results.ts";
import { attempt, PollingRig } from "./polling-rig.ts";

export interface Fleet {
  readonly workers: number;
  readonly holdMs: number;
  /** 0 for a shared connection, on which attempts do not block. */
  readonly waitMs: number;
  readonly retryMs: readonly [least: number, most: number];
  /** After this many attempts, a worker gives up and starts again with a new value. */
  readonly attempts: number;
  readonly durationMs: number;
}

/** A worker yields the time for which it sleeps, or the request whose end it waits for. */
type Worker = Generator<number | LockAcquireOperation, never, Reply>;

const LATENCY_MS = 3;

/** Returns the number of grants of each worker. */
export function runFleet(fleet: Fleet, seed: string): number[] {
  const [rig, random] = [new PollingRig(0), new Prng(seed)];
  const grants = Array.from({ length: fleet.workers }, () => 0);
  function* tryLock(value: string): Generator<number | LockAcquireOperation, boolean, Reply> {
    if (rig.run(`set k ${value} nx px 10000`) !== null) return true;
    for (const request = attempt(value, fleet.waitMs); ;) {
      yield LATENCY_MS;
      const reply = rig.apply(request);
      if (!isQueued(reply)) return reply !== null;
      if (!isCall(yield request)) return false;
    }
  }
  function* work(index: number): Worker {
    for (let round = 0; ; round += 1) {
      for (let count = 0; count < fleet.attempts; count += 1) {
        yield LATENCY_MS + (count === 0 ? 0 : random.between(...fleet.retryMs));
        if (!(yield* tryLock(`${index}.${round}`))) continue;
        grants[index] = (grants[index] ?? 0) + 1;
        yield fleet.holdMs + LATENCY_MS;
        rig.run("del k");
        break;
      }
    }
  }
  const wakeMs = new Map(grants.map((_, index) => [work(index), rig.nowMs]));
  const blocked = new Map<string, Worker>();
  const resume = (worker: Worker, reply: Reply): void => {
    const { value } = worker.next(reply);
    wakeMs.set(worker, typeof value === "number" ? rig.nowMs + value : Infinity);
    if (typeof value !== "number") blocked.set(value.session, worker);
  };
  for (const endMs = rig.nowMs + fleet.durationMs; rig.nowMs < endMs;) {
    const dueMs = (rig.machine.inspect.nextDeadlineMs() ?? Infinity) + 1;
    rig.after(Math.min(dueMs, ...wakeMs.values()) - rig.nowMs);
    for (const [worker, atMs] of wakeMs) if (atMs <= rig.nowMs) resume(worker, null);
    for (const { session, reply } of rig.outcomes.splice(0))
      resume(blocked.get(session) as Worker, reply);
  }
  return grants;
}
