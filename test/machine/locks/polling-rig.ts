/** A machine whose clients poll with SET NX. The rig sends the operations that their nodes would send. */
import type { Reply } from "../../../src/base/reply.ts";
import type { LockAcquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import { nxSessionId } from "../../../src/machine/locks/polling/nx-request.ts";
import { CommandRig } from "./command-rig.ts";
import { asking, field } from "./lock-rig.ts";

let attempts = 0;

/** Returns the NX request of a new attempt on the key `k`. */
export function attempt(value: string, waitMs: number, ttlMs = 10_000): LockAcquireOperation {
  attempts += 1;
  return asking("k", value, { session: nxSessionId(`${attempts}`), waitMs, ttlMs });
}

export class PollingRig extends CommandRig {
  /** Makes an attempt that does not block. Returns true if it took the lock. */
  poll(value: string): boolean {
    if (this.run(`set k ${value} nx px 10000`) !== null) return true;
    this.apply(attempt(value, 0));
    return false;
  }

  /** Lets time pass, with an entry after each deadline. */
  wait(ms: number): void {
    const endMs = this.nowMs + ms;
    while (this.nowMs < endMs) {
      const dueMs = (this.machine.inspect.nextDeadlineMs() ?? Infinity) + 1;
      this.after(Math.max(1, Math.min(dueMs, endMs) - this.nowMs));
    }
  }

  /** Returns the queue of `k` as `owner:phase` words. */
  places(): string {
    const queue = this.read({ kind: "lock-queue", db: 0, key: "k", count: 1_000 }) as Reply[];
    return queue
      .map((one) => `${String(field(one, "owner"))}:${String(field(one, "polling"))}`)
      .join(" ");
  }
}
