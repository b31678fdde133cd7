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

/** How often nodes tell one another while requests come. */
const EXCHANGE_MS: Millis = 100;

/** How often a node computes its share anew. */
const SHARED_MS: Millis = 10;

/** Demand is an average over about so long. */
const AVERAGED_MS: Millis = 250;

/** For how long a node may save up what it did not use: a short burst, which ten seconds do not notice. */
const SAVED_MS: Millis = 250;

/**
 * A node has this much saved up when a tenant begins there: the other nodes do not know of the tenant's requests yet.
 */
const SAVED_FIRST_MS: Millis = 50;

/**
 * A node that was asked for little takes so many requests at once in any case, as far as they are no more than a second's:
 * a client connects, takes a lock and frees it.
 */
const BURST = 10;

/** A node forgets what it has taken when it was asked for nothing for so long. */
const KEPT_MS: Millis = 10_000;

/** The most that is made up for, in time at the limit, where nodes have taken less than the limit together. */
const CREDIT_MS: Millis = 300;

/** The same where less than the limit was asked for: what nobody has missed is a burst. */
const UNASKED_CREDIT_MS: Millis = 100;

/** The most that is made up for, in time at the limit beside a burst of each node, where they have taken too much. */
const DEBT_MS: Millis = 500;

/** The part of the limit that is kept for nodes of which nobody asks anything, so that who begins there need not wait. */
const IDLE_PART = 0.01;

/** Less is no demand. */
const DEMAND_MIN = 0.05;

/** Another node's last report, as {@link TenantRates.report} makes it, and its age. */
export interface DemandReport {
  readonly text: string;
  readonly ageMs: Millis;
}

/** The other nodes, with which this one exchanges reports. */
export interface RatePeers {
  /** One of each other node, with an empty text where it has said nothing. */
  reports(): readonly DemandReport[];
  /** Has them told of this node now. */
  tell(): void;
}

interface Bucket {
  /** Requests that may come now. */
  tokens: number;
  filledMs: Millis;
  /** Requests in a second, those that were refused among them. */
  demand: number;
  countedMs: Millis;
  /** Requests in a second that this node may take. */
  share: number;
  sharedMs: Millis;
  /** Requests that this node has taken. */
  taken: number;
  /** Requests that all nodes might have taken and have not; below 0 where they have taken too many. */
  balance: number;
  /** Requests that each node had taken when the balance was drawn, this one first; undefined where it was not heard of. */
  counted: readonly (number | undefined)[];
}

/** The requests for a tenant at one node. */
interface Usage {
  readonly demand: number;
  /** Undefined where nothing is heard of it. */
  readonly taken: number | undefined;
}

const UNHEARD: Usage = { demand: 0, taken: undefined };

export class TenantRates {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #peers: RatePeers;
  /** By the databases of tenants. */
  readonly #buckets = new Map<number, Bucket>();
  #toldMs = -Infinity;

  constructor(clock: Pick<Clock, "monotonicMs">, peers: RatePeers) {
    this.#clock = clock;
    this.#peers = peers;
  }

  /** Counts a request of a tenant; answers in how many milliseconds it may come, 0 for now. */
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
    // After a burst there is no other until it is made up for.
    const savedMax = Math.max(
      1,
      burst + Math.min(0, bucket.balance),
      (bucket.share * SAVED_MS) / 1000,
    );
    bucket.tokens = Math.min(saved, savedMax);
    bucket.filledMs = nowMs;
    if (bucket.tokens < 1) {
      if (bucket.taken !== bucket.counted[0]) this.#share(bucket, limit, db);
      // A share with something to make up for is soon smaller.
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

  /** How many requests a tenant sends in a second, to all nodes. */
  demand(db: number): number {
    const bucket = this.#buckets.get(db);
    if (bucket !== undefined) count(bucket, this.#clock.monotonicMs(), 0);
    return this.#usageElsewhere(db).reduce((sum, one) => sum + one.demand, bucket?.demand ?? 0);
  }

  /** The demand at this node and the requests it has taken, by database, for the other nodes: `34=120.5:4711 36=3.1:8`. */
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

  /** Draws the balance of all nodes, and computes the share of this one from it. */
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
      // A node that was asked for nothing for long counts from 0 again.
      if (count !== undefined && before !== undefined) balance -= Math.max(0, count - before);
    }
    bucket.counted = counts;
    const demands = others.map(({ demand }) => demand);
    const demand = demands.reduce((sum, one) => sum + one, bucket.demand);
    const creditMs = demand < limit ? UNASKED_CREDIT_MS : CREDIT_MS;
    const bounded = Math.min(balance, (limit * creditMs) / 1000);
    const debt = (limit * DEBT_MS) / 1000 + BURST * counts.length;
    bucket.balance = Math.max(bounded, -debt);
    // At this rate it is made up for within a second; a larger debt takes longer, since requests go on.
    const rate = Math.max(limit + bucket.balance, limit / 2);
    bucket.share = shareOf(rate, bucket.demand, demands);
  }

  #usageElsewhere(db: number): readonly Usage[] {
    const name = `${db}=`;
    return this.#peers.reports().map(({ text, ageMs }) => {
      const found = text.split(" ").find((one) => one.startsWith(name));
      if (found === undefined) return UNHEARD;
      const [demand, taken] = found.slice(name.length).split(":").map(Number);
      // A node that reports nothing more is taken to get no more requests: its demand fades.
      const silentMs = Math.max(0, ageMs - 2.5 * EXCHANGE_MS);
      return { demand: (demand ?? 0) * Math.exp((-2 * silentMs) / EXCHANGE_MS), taken };
    });
  }
}

/** Adds requests to the demand, of which the older ones count less and less. */
function count(bucket: Bucket, nowMs: Millis, requests: number): void {
  const fading = Math.exp((bucket.countedMs - nowMs) / AVERAGED_MS);
  bucket.demand = bucket.demand * fading + (requests * 1000) / AVERAGED_MS;
  bucket.countedMs = nowMs;
}

/** The part of a limit that a node may take, by its own demand and that of the others. */
export function shareOf(limit: number, own: number, others: readonly number[]): number {
  const nodes = others.length + 1;
  const least = (limit * IDLE_PART) / nodes;
  // Nobody gets more than the limit, however much more is asked.
  const bounded = (demand: number): number => Math.min(Math.max(demand, least), limit);
  const wanted = bounded(own);
  const demands = [wanted, ...others.map(bounded)].sort((a, b) => a - b);
  let left = limit;
  for (const [index, demand] of demands.entries()) {
    const part = left / (nodes - index);
    // This one and all that are asked for more get as much.
    if (demand > part) return Math.min(wanted, part);
    left -= demand;
  }
  return wanted + (left / nodes + (left * wanted) / (limit - left)) / 2;
}
