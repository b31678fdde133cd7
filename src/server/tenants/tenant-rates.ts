/**
 * Enforces each tenant's RATE with a token bucket that holds one second's requests.
 *
 * Every node keeps a copy of the bucket. While requests arrive, the nodes report ten times per second how many they have
 * admitted, and take those of their peers from their own copy. Requests that several nodes have admitted before they
 * heard of each other leave a debt.
 */
import type { Millis } from "../../base/ids.ts";
import { AGENT_PATIENCE_MS, RATE_BURST_MS } from "../../base/limits.ts";

/** How often nodes exchange reports while requests arrive. */
const EXCHANGE_MS: Millis = 100;

/** The approximate period over which demand is averaged. */
const AVERAGED_MS: Millis = 250;

/** A node discards a tenant's bucket after this long without requests. */
const KEPT_MS: Millis = 10_000;

/** A debt shrinks a little faster than RATE. Otherwise a copy that has fallen behind the others could stay empty. */
const REPAYMENT = 1.03;

/** The longest time for which RATE delays one request. */
export const RATE_DELAY_MS_MAX: Millis = 1_000;

/** Another node's last report and its age. */
export interface PeerReport {
  readonly text: string;
  readonly ageMs: Millis;
}

/** The other nodes, with which this one exchanges reports. */
export interface Peers {
  /** Returns one report for each other node. The text is empty if the node has not reported. */
  reports(): readonly PeerReport[];
  /** Sends this node's report to the other nodes immediately. */
  tell(): void;
}

/** What happens to a request that finds the bucket empty. */
export type Excess = "refuse" | "delay" | "admit";

/** The requests that pile up during a failover or another pause were sent over this many seconds at most. */
const LATE_SECONDS = AGENT_PATIENCE_MS / 1000;

interface Bucket {
  tokens: number;
  /** The late requests that took no token. They are repaid from this node's part of the tokens that overflow. */
  late: number;
  /** A tenant that has recently exceeded its RATE gains nothing from a pause. */
  exceededAtMs: Millis;
  filledMs: Millis;
  /** Requests per second, including refused requests. */
  demand: number;
  /** The number of requests that this node has admitted. */
  taken: number;
  /** The same for each peer, when its report was last read. */
  takenElsewhere: readonly (number | undefined)[];
  readAtMs: Millis;
  /** When the latest delayed request may start. */
  delayedUntilMs: Millis;
}

export class TenantRates {
  readonly #peers: Peers;
  /** Keyed by the tenant's database. */
  readonly #buckets = new Map<number, Bucket>();
  #toldMs = -Infinity;
  #lateUntilMs = -Infinity;

  constructor(peers: Peers) {
    this.#peers = peers;
  }

  /** Reports that the cluster has kept requests waiting. Those that piled up behind them follow within the same time. */
  paused(ms: Millis, nowMs: Millis): void {
    this.#lateUntilMs = Math.max(this.#lateUntilMs, nowMs + Math.min(ms, AGENT_PATIENCE_MS));
  }

  /** Counts a request. Returns 0 if it may start now, and otherwise the time until it may start or be sent again. */
  request(db: number, limit: number, excess: Excess, nowMs: Millis, isResent = false): Millis {
    const bucket = this.#buckets.get(db) ?? this.#addBucket(db, limit, nowMs);
    const elapsedMs = Math.max(0, nowMs - bucket.filledMs);
    bucket.filledMs += elapsedMs;
    bucket.demand = bucket.demand * Math.exp(-elapsedMs / AVERAGED_MS) + 1000 / AVERAGED_MS;
    if (nowMs - this.#toldMs >= EXCHANGE_MS) {
      this.#toldMs = nowMs;
      this.#peers.tell();
    }
    if (limit === Infinity) return 0;
    const earned = ((bucket.tokens < 0 ? REPAYMENT : 1) * limit * elapsedMs) / 1000;
    const tokens = bucket.tokens + earned - this.#newlyTakenElsewhere(db, bucket, limit, nowMs);
    const peers = bucket.takenElsewhere.length;
    bucket.tokens = Math.max(Math.min(tokens, limit), -limit * Math.max(1, peers));
    bucket.late = Math.max(0, bucket.late - Math.max(0, tokens - limit) / (peers + 1));
    const isOwed = nowMs < this.#lateUntilMs && nowMs - bucket.exceededAtMs > KEPT_MS;
    // The peers' counts for the time of a freeze can arrive after the tokens of that time have overflowed.
    if (isOwed) bucket.tokens = Math.max(0, bucket.tokens);
    const isLate = isResent || (isOwed && bucket.tokens < limit / 2);
    if (isLate && bucket.late < LATE_SECONDS * limit) {
      bucket.late += 1;
      return 0;
    }
    const isExcess = bucket.tokens < 1;
    if (isExcess) bucket.exceededAtMs = nowMs;
    if (isExcess && excess === "refuse") return Math.ceil(((1 - bucket.tokens) * 1000) / limit);
    bucket.tokens -= 1;
    bucket.taken += 1;
    if (!isExcess || excess === "admit") return 0;
    // Delayed requests start at this node's part of RATE whatever the debt, which renewals alone can keep up.
    const slotMs = Math.max(nowMs, bucket.delayedUntilMs) + (1000 * (peers + 1)) / limit;
    bucket.delayedUntilMs = Math.min(slotMs, nowMs + RATE_DELAY_MS_MAX);
    return bucket.delayedUntilMs - nowMs;
  }

  /** Returns a tenant's requests per second, summed over all nodes. */
  demand(db: number, nowMs: Millis): number {
    const bucket = this.#buckets.get(db);
    return this.#peers.reports().reduce(
      (sum, { text, ageMs }) => {
        // A node that has stopped reporting is assumed to receive no more requests, so its demand decays.
        const silentMs = Math.max(0, ageMs - 2.5 * EXCHANGE_MS);
        return sum + (reported(text, db)[0] ?? 0) * Math.exp(-silentMs / AVERAGED_MS);
      },
      bucket === undefined ? 0 : demandAt(bucket, nowMs),
    );
  }

  /** Encodes this node's demand and admitted requests by database: `34=120.5:4711`. */
  report(nowMs: Millis): string[] {
    const words: string[] = [];
    for (const [db, bucket] of this.#buckets) {
      const demand = demandAt(bucket, nowMs);
      if (nowMs - bucket.filledMs <= KEPT_MS)
        words.push(`${db}=${demand.toFixed(1)}:${bucket.taken}`);
      else if (bucket.late === 0) this.#buckets.delete(db);
    }
    return words;
  }

  #addBucket(db: number, limit: number, nowMs: Millis): Bucket {
    const times = {
      filledMs: nowMs,
      readAtMs: -Infinity,
      exceededAtMs: -Infinity,
      delayedUntilMs: nowMs,
    };
    const bucket = { tokens: limit, late: 0, demand: 0, taken: 0, takenElsewhere: [], ...times };
    this.#buckets.set(db, bucket);
    return bucket;
  }

  #newlyTakenElsewhere(db: number, bucket: Bucket, limit: number, nowMs: Millis): number {
    if (nowMs - bucket.readAtMs < EXCHANGE_MS / 10) return 0;
    bucket.readAtMs = nowMs;
    let sum = 0;
    let estimated = 0;
    bucket.takenElsewhere = this.#peers.reports().map(({ text, ageMs }, peer) => {
      // The count for a long gap in the reports would look like one burst.
      if (ageMs > RATE_BURST_MS + EXCHANGE_MS) return undefined;
      const before = bucket.takenElsewhere[peer];
      const [demand = 0, taken] = reported(text, db);
      if (taken === undefined) return before;
      // A peer's first count may include old requests. Its demand shows how many it has just admitted.
      if (before === undefined) estimated += Math.min(taken, (demand * AVERAGED_MS) / 1000);
      // A node restarts its count at 0 after a long idle period.
      else sum += Math.max(0, taken - before);
      return taken;
    });
    return sum + Math.min(estimated, limit);
  }
}

function demandAt({ demand, filledMs }: Bucket, nowMs: Millis): number {
  return demand * Math.exp(Math.min(0, filledMs - nowMs) / AVERAGED_MS);
}

/** Returns the demand and the admitted requests in a report, or nothing if the report does not mention the tenant. */
function reported(text: string, db: number): readonly number[] {
  const name = `${db}=`;
  const word = text.split(" ").find((one) => one.startsWith(name));
  return word?.slice(name.length).split(":").map(Number) ?? [];
}
