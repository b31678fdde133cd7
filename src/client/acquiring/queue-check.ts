/**
 * Checks that waiting lock requests are still queued. A gateway may silently drop the idle connection of a waiter while
 * its node is fine, and a blocked connection cannot be pinged.
 *
 * Reading a queue is expensive if it is long, so the frequent check is LOCK.INFO, which reveals a grant or an empty
 * queue. All waits for one key share their checks. A wrong conclusion is safe: the request is only repeated.
 */
import { pause } from "../clock.ts";
import type { Dialer } from "../connections/dialer.ts";
import { isTemporary } from "../requests/failures.ts";
import { readQueue } from "../requests/replies.ts";
import type { Requester } from "../requests/requester.ts";
import type { WaitLine } from "../requests/wait-line.ts";

/** The intervals between checks, as multiples of `attemptTimeoutMs`. They grow with the cost of the checks. */
const INTERVAL = {
  info: { min: 0.5, perKey: 0.05, perHolder: 0.005 },
  queue: { min: 2, perWaiter: 0.05 },
  /** A request that cannot be checked is repeated at this interval. */
  unchecked: 15,
} as const;

/** A new request may be a slow write, so it is not repeated before this many timeouts. */
const WRITE_TIMEOUTS = 2.5;

/** The highest COUNT of LOCK.QUEUE. */
const QUEUE_COUNT_MAX = 10_000;

interface Wait {
  readonly line: WaitLine;
  readonly owner: string;
  readonly sentMs: number;
  /** The owner's token at the last check. An owner that upgrades has one while it waits. */
  token: bigint | undefined;
  /** When the request was first missing from the queue, or `Infinity`. */
  missingSinceMs: number;
}

interface Checked {
  readonly waits: Set<Wait>;
  readonly stop: AbortController;
  holders: number;
  queueReadMs: number;
}

export class QueueCheck {
  readonly #dialer: Dialer;
  readonly #requester: Requester;
  readonly #keys = new Map<string, Checked>();

  constructor(dialer: Dialer, requester: Requester) {
    this.#dialer = dialer;
    this.#requester = requester;
  }

  /** Waits for `reply`. Closes the waiting connection if the owner has left the queue and no reply follows. */
  async during<T>(line: WaitLine, owner: string, reply: Promise<T>): Promise<T> {
    const { key } = line;
    const { waits, stop } = this.#keys.get(key) ?? this.#start(key);
    const sentMs = this.#dialer.clock.nowMs();
    const wait = { line, owner, sentMs, token: undefined, missingSinceMs: Infinity };
    waits.add(wait);
    return reply.finally(() => {
      waits.delete(wait);
      if (waits.size > 0) return;
      this.#keys.delete(key);
      // Without a reason, every wait would create an error with a stack trace.
      stop.abort(null);
    });
  }

  #start(key: string): Checked {
    const queueReadMs = this.#dialer.clock.nowMs();
    const checked = {
      waits: new Set<Wait>(),
      stop: new AbortController(),
      holders: 0,
      queueReadMs,
    };
    this.#keys.set(key, checked);
    void this.#run(key, checked);
    return checked;
  }

  async #run(key: string, checked: Checked): Promise<void> {
    const { clock, settings } = this.#dialer;
    const { signal } = checked.stop;
    const { min, perKey, perHolder } = INTERVAL.info;
    for (;;) {
      const interval = Math.max(min, perKey * this.#keys.size, perHolder * checked.holders);
      await pause(clock, interval * settings.attemptTimeoutMs, signal);
      if (signal.aborted) return;
      try {
        await this.#check(key, checked);
      } catch (thrown) {
        if (isTemporary(thrown)) continue;
        // The user may lack the permission to inspect the lock.
        await pause(clock, INTERVAL.unchecked * settings.attemptTimeoutMs, signal);
        for (const { line } of checked.waits) line.failOver("the wait cannot be checked");
      }
    }
  }

  async #check(key: string, checked: Checked): Promise<void> {
    const { clock, settings } = this.#dialer;
    const { signal } = checked.stop;
    const waits = [...checked.waits];
    const askedMs = clock.nowMs();
    const { holders = [], waiters = 0 } = (await this.#requester.info(key, { signal })) ?? {};
    const tookMs = clock.nowMs() - askedMs;
    checked.holders = holders.length;
    const interval = INTERVAL.queue.min + INTERVAL.queue.perWaiter * waiters;
    let isDue =
      waiters === 0 || askedMs - checked.queueReadMs >= interval * settings.attemptTimeoutMs;
    for (const wait of waits) {
      const token = holders.find(({ owner }) => owner === wait.owner)?.token;
      if (token !== undefined && token !== wait.token) {
        wait.token = token;
        wait.missingSinceMs = askedMs;
      }
      isDue ||= isOverdue(wait, askedMs);
    }
    if (!isDue) return;
    const queued = waiters === 0 ? new Set() : await this.#queuedOwners(key, signal);
    checked.queueReadMs = askedMs;
    // The line of a wait that has ended may already carry another request.
    for (const wait of waits.filter((each) => checked.waits.has(each))) {
      if (queued.has(wait.owner)) {
        wait.missingSinceMs = Infinity;
        wait.line.resetTimeout(tookMs);
      } else if (isOverdue(wait, askedMs)) wait.line.failOver("the reply to the wait was lost");
      else wait.missingSinceMs = Math.min(wait.missingSinceMs, askedMs);
    }
  }

  async #queuedOwners(key: string, signal: AbortSignal): Promise<Set<string>> {
    const args = ["LOCK.QUEUE", key, "COUNT", String(QUEUE_COUNT_MAX)];
    const { reply } = await this.#requester.send("inspecting", args, { signal });
    return new Set(readQueue(reply).map(({ owner }) => owner));
  }
}

function isOverdue({ line: { timeoutMs }, sentMs, missingSinceMs }: Wait, nowMs: number): boolean {
  return nowMs >= Math.max(missingSinceMs + timeoutMs, sentMs + WRITE_TIMEOUTS * timeoutMs);
}
