/** Open-loop load on one server: pairs arrive independently, so a stall cannot hide the requests that it delays. */
import { setTimeout as sleep } from "node:timers/promises";
import type { LockConnection } from "../peers/clients/contract.ts";
import { quantile } from "../statistics.ts";

const PAIRS_PER_SECOND = 15;
/** Longer than the request timeouts of both systems. */
const PAIR_LIMIT_MS = 15_000;

export interface Pair {
  readonly startMs: number;
  /** When the lock was granted, or infinity. */
  grantMs: number;
  isReleased: boolean;
}

let keys = 0;

/** Sends pairs for `forMs`, and waits for their results. */
export async function sendPairs(connection: LockConnection, forMs: number): Promise<Pair[]> {
  const pairs: Pair[] = [];
  const running: Promise<unknown>[] = [];
  const run = async (pair: Pair): Promise<void> => {
    keys += 1;
    const release = await connection.acquire(`lock:${keys}`, () => true);
    if (release === null) return;
    pair.grantMs = performance.now();
    await release();
    pair.isReleased = true;
  };
  for (const endMs = performance.now() + forMs; performance.now() < endMs;) {
    const pair = { startMs: performance.now(), grantMs: Infinity, isReleased: false };
    pairs.push(pair);
    running.push(run(pair).catch(() => undefined));
    await sleep((-Math.log(1 - Math.random()) * 1_000) / PAIRS_PER_SECOND);
  }
  await Promise.race([Promise.all(running), sleep(PAIR_LIMIT_MS, null, { ref: false })]);
  return pairs;
}

/** The p99 of the time to acquire. A failed acquisition counts as infinitely slow. */
export function p99Ms(pairs: readonly Pair[]): number {
  return quantile(
    pairs.map(({ startMs, grantMs }) => grantMs - startMs),
    0.99,
  );
}

/** The longest time from a request until the grant of that request or of a later one. */
export function longestGapMs(pairs: readonly Pair[]): number {
  let [longestMs, nextGrantMs] = [0, Infinity];
  for (const { startMs, grantMs } of pairs.toReversed()) {
    nextGrantMs = Math.min(nextGrantMs, grantMs);
    longestMs = Math.max(longestMs, nextGrantMs - startMs);
  }
  return longestMs;
}
