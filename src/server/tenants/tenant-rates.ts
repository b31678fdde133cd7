/**
 * Divides each tenant's request rate limit among the nodes, according to demand.
 *
 * While requests arrive, the nodes exchange their demand ten times per second, and all compute the same
 * shares. If total demand exceeds the limit, the busiest nodes get equal shares. Otherwise each node gets its
 * demand, and the spare rate is divided half equally and half in proportion to demand.
 *
 * Delayed reports can make the shares add up to more or less than the limit. Nodes therefore also report how
 * many requests they admitted, and compensate within about two seconds. A silent node is assumed to have no
 * demand.
 */
import type { Millis } from "../../base/ids.ts";
import { TENANT_DEBT_MS_MAX } from "../../base/limits.ts";
import type { Clock } from "../../base/ports.ts";

/** How often nodes exchange reports while requests arrive. */
const EXCHANGE_MS: Millis = 100;

/** How often a node recomputes its share. */
const SHARED_MS: Millis = 10;

/** The approximate period over which demand is averaged. */
const AVERAGED_MS: Millis = 250;

/** A node may save up the unused allowance of this much time. The resulting burst barely affects a ten-second average. */
const SAVED_MS: Millis = 250;

/** A tenant starts on a node with the allowance of this much time, which lasts until other nodes learn of its requests. */
const SAVED_FIRST_MS: Millis = 50;

/**
 * The minimum burst on a node with little demand, capped at one second's limit. It lets a client connect, acquire a
 * lock and release it.
 */
const BURST = 10;

/** A node discards a tenant's counters after this long without requests. */
const KEPT_MS: Millis = 10_000;

/** The most unused allowance that all nodes together carry forward, in milliseconds' worth of the rate limit. */
const CREDIT_MS: Millis = 300;

/** The maximum credit while demand is below the limit. It is lower, because unrequested capacity only allows a burst. */
const UNASKED_CREDIT_MS: Millis = 100;

/** The most excess requests that must be made up for, in milliseconds' worth of the rate limit, plus one burst per node. */
const DEBT_MS: Millis = 500;

/** The fraction of the limit that is reserved for idle nodes, so that a first request there need not wait. */
const IDLE_PART = 0.01;

/** A lower demand counts as zero. */
const DEMAND_MIN = 0.05;

/** Another node's last report, as {@link TenantRates.report} makes it, and its age. */
export interface DemandReport {
  readonly text: string;
  readonly ageMs: Millis;
}

/** The other nodes, with which this one exchanges reports. */
export interface RatePeers {
  /** Returns one report for each other node. The text is empty if the node has not reported. */
  reports(): readonly DemandReport[];
  /** Sends this node's report to the other nodes immediately. */
  tell(): void;
}

interface Bucket {
  /** The number of requests that can be admitted now. */
  tokens: number;
  filledMs: Millis;
  /** Requests per second, including rejected requests. */
  demand: number;
  countedMs: Millis;
  /** The requests per second that this node may admit. */
  share: number;
  sharedMs: Millis;
  /** The number of requests that this node has admitted. */
  taken: number;
  /** The unused allowance of all nodes, in requests. Negative if they have admitted too many. */
  balance: number;
  /** Each node's admitted requests when the balance was last computed, this node first. Undefined without a report. */
  counted: readonly (number | undefined)[];
}

/** The requests for a tenant at one node. */
interface Usage {
  readonly demand: number;
  /** The number of admitted requests, or undefined if the node has not reported on the tenant. */
  readonly taken: number | undefined;
}

const UNHEARD: Usage = { demand: 0, taken: undefined };

export class TenantRates {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #peers: RatePeers;
  /** Keyed by the tenant's database. */
  readonly #buckets = new Map<number, Bucket>();
  #toldMs = -Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">, peers: RatePeers) {
    this.#clock = clock;
    this.#peers = peers;
  }

  /** Counts a tenant's request. Returns 0 if it is admitted, and otherwise the milliseconds until a retry. */
  request(db: number, limit: number): Millis {
    const nowMs = this.#clock.monotonicMs();
    const burst = Math.min(BURST, limit);
    const bucket = this.#buckets.get(db) ?? this.#addBucket(db, nowMs, burst);
    count(bucket, nowMs, 1);
    if (nowMs - this.#toldMs >= EXCHANGE_MS) {
      this.#toldMs = nowMs;
      this.#peers.tell();
    }
    if (limit === Infinity) return 0;
    if (nowMs - bucket.sharedMs >= SHARED_MS) this.#share(bucket, limit, db);
    const saved = bucket.tokens + (bucket.share * (nowMs - bucket.filledMs)) / 1000;
    // Another burst is allowed only after the debt of the previous one has been repaid.
    const savedMax = Math.max(
      1,
      burst + Math.min(0, bucket.balance),
      (bucket.share * SAVED_MS) / 1000,
    );
    bucket.tokens = Math.min(saved, savedMax);
    bucket.filledMs = nowMs;
    if (bucket.tokens < 1) {
      if (bucket.taken !== bucket.counted[0]) this.#share(bucket, limit, db);
      // Credit raises the share only temporarily, so compute the delay from the share without it.
      const lasting = (bucket.share * limit) / (limit + Math.max(0, bucket.balance));
      return Math.ceil(((1 - bucket.tokens) * 1000) / lasting);
    }
    bucket.tokens -= 1;
    bucket.taken += 1;
    return 0;
  }

  /** Counts an admitted request as `requests` more. The tenant's next request waits until they are paid for. */
  charge(db: number, limit: number, requests: number): void {
    const bucket = this.#buckets.get(db);
    if (bucket === undefined) return;
    count(bucket, this.#clock.monotonicMs(), requests);
    if (limit === Infinity) return;
    bucket.tokens = Math.max(bucket.tokens - requests, (-limit * TENANT_DEBT_MS_MAX) / 1000);
    bucket.taken += requests;
  }

  /** Returns a tenant's requests per second, summed over all nodes. */
  demand(db: number): number {
    const bucket = this.#buckets.get(db);
    if (bucket !== undefined) count(bucket, this.#clock.monotonicMs(), 0);
    return this.#usageElsewhere(db).reduce((sum, one) => sum + one.demand, bucket?.demand ?? 0);
  }

  /** Encodes this node's demand and admitted requests by database, for the other nodes: `34=120.5:4711 36=3.1:8`. */
  report(): string {
    const nowMs = this.#clock.monotonicMs();
    const demands: string[] = [];
    for (const [db, bucket] of this.#buckets) {
      count(bucket, nowMs, 0);
      const { demand, taken } = bucket;
      if (demand >= DEMAND_MIN) demands.push(`${db}=${demand.toFixed(1)}:${taken}`);
      else if (nowMs - bucket.filledMs > KEPT_MS) this.#buckets.delete(db);
    }
    return demands.join(" ");
  }

  #addBucket(db: number, nowMs: Millis, tokens: number): Bucket {
    const times = { filledMs: nowMs - SAVED_FIRST_MS, countedMs: nowMs, sharedMs: -Infinity };
    const counts = { tokens, demand: 0, share: 0, taken: 0, balance: 0, counted: [] };
    const bucket = { ...counts, ...times };
    this.#buckets.set(db, bucket);
    return bucket;
  }

  /** Updates the balance of all nodes, and computes this node's share from it. */
  #share(bucket: Bucket, limit: number, db: number): void {
    const others = this.#usageElsewhere(db);
    const nowMs = bucket.countedMs;
    const elapsedMs = nowMs - bucket.sharedMs;
    bucket.sharedMs = nowMs;
    let balance = bucket.balance + (limit * elapsedMs) / 1000;
    const { counted } = bucket;
    const counts = [bucket.taken, ...others.map(({ taken }, index) => taken ?? counted[index + 1])];
    for (const [index, count] of counts.entries()) {
      const before = counted[index];
      // A node restarts its count at 0 after a long idle period.
      if (count !== undefined && before !== undefined) balance -= Math.max(0, count - before);
    }
    bucket.counted = counts;
    const demands = others.map(({ demand }) => demand);
    const demand = demands.reduce((sum, one) => sum + one, bucket.demand);
    const creditMs = demand < limit ? UNASKED_CREDIT_MS : CREDIT_MS;
    const bounded = Math.min(balance, (limit * creditMs) / 1000);
    const debt = (limit * DEBT_MS) / 1000 + BURST * counts.length;
    bucket.balance = Math.max(bounded, -debt);
    // This rate settles the balance within a second. A large debt takes longer, because half the limit stays available.
    const rate = Math.max(limit + bucket.balance, limit / 2);
    bucket.share = shareOf(rate, bucket.demand, demands);
  }

  #usageElsewhere(db: number): readonly Usage[] {
    const name = `${db}=`;
    return this.#peers.reports().map(({ text, ageMs }) => {
      const found = text.split(" ").find((one) => one.startsWith(name));
      if (found === undefined) return UNHEARD;
      const [demand, taken] = found.slice(name.length).split(":").map(Number);
      // A node that has stopped reporting is assumed to receive no more requests, so its demand decays.
      const silentMs = Math.max(0, ageMs - 2.5 * EXCHANGE_MS);
      return { demand: (demand ?? 0) * Math.exp((-2 * silentMs) / EXCHANGE_MS), taken };
    });
  }
}

/** Adds requests to the demand, which is an exponentially decaying average. */
function count(bucket: Bucket, nowMs: Millis, requests: number): void {
  const fading = Math.exp((bucket.countedMs - nowMs) / AVERAGED_MS);
  bucket.demand = bucket.demand * fading + (requests * 1000) / AVERAGED_MS;
  bucket.countedMs = nowMs;
}

/** Returns a node's share of a limit, given its own demand and that of the other nodes. */
export function shareOf(limit: number, own: number, others: readonly number[]): number {
  const nodes = others.length + 1;
  const least = (limit * IDLE_PART) / nodes;
  // Cap each demand at the limit, because no node can get more.
  const bounded = (demand: number): number => Math.min(Math.max(demand, least), limit);
  const wanted = bounded(own);
  const demands = [wanted, ...others.map(bounded)].sort((a, b) => a - b);
  let left = limit;
  for (const [index, demand] of demands.entries()) {
    const part = left / (nodes - index);
    // The node with this demand and all nodes with a higher demand get equal shares.
    if (demand > part) return Math.min(wanted, part);
    left -= demand;
  }
  return wanted + (left / nodes + (left * wanted) / (limit - left)) / 2;
}
