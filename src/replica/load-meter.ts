/**
 * Samples the requests that a group's leader serves, for the balancer. The samples are not replicated state.
 *
 * The first report starts the sampling, and it stops when nobody asks any more. A request that is not sampled costs one
 * subtraction, and the number of samples per second does not depend on the load.
 */
import { HASH_SLOTS } from "../base/slots/hash-slot.ts";
import type { Ballot, Millis } from "../base/ids.ts";
import type { KeySlot } from "../base/slots/key-slots.ts";
import { keySlot } from "../base/slots/key-slots.ts";
import { STATE_DATABASES } from "../base/limits.ts";
import { Prng } from "../base/prng.ts";
import type { PeerContext } from "../group/context.ts";
import type { LoadReport, SlotLink } from "../group/load-report.ts";
import { LOAD_SAMPLES } from "../group/load-report.ts";
import { COOLDOWN_INTERVALS, WINDOW_INTERVALS } from "../group/timings.ts";
import type { Inspector } from "../machine/inspector.ts";
import type { Operation } from "../machine/operation.ts";
import { slotsOf } from "../machine/operations/table.ts";

const SAMPLES_KEPT_MAX = 2 * WINDOW_INTERVALS * LOAD_SAMPLES;

/** The distance between samples is adjusted after this many samples. */
const SAMPLES_PER_ADJUSTMENT = 64;

const LINKS_MAX = 4_096;
const LINKS_PER_SAMPLE_MAX = 64;

/**
 * A namespace is reported in `LoadReport.tangled` if this many samples of the last half interval
 * combined slots in a new way.
 */
const TANGLED_SAMPLES = 10;

/** Large enough to make sampling rare while it is off, and still a small integer for V8. */
const NEVER = 2 ** 29;

interface Sample {
  readonly atMs: Millis;
  readonly slot: KeySlot;
  /** The number of requests that the sample represents. */
  readonly weight: number;
  readonly hasNewLink: boolean;
}

export class LoadMeter {
  readonly #context: Pick<PeerContext, "clock" | "timings">;
  readonly #needsOneGroup: (operation: Operation) => boolean;
  readonly #random = new Prng("load");
  /** The term in which the samples were taken, or null while sampling is off. */
  #ballot: Ballot | null = null;
  #startedMs: Millis = 0;
  #reportedMs: Millis = 0;
  #samples: Sample[] = [];
  readonly #links = new Map<string, { readonly link: SlotLink; readonly atMs: Millis }>();
  /** The number of requests from the last sample to the next one, and how many of them are still to come. */
  #distance = NEVER;
  #countdown = NEVER;
  #meanDistance = 1;
  /** The activity since the last adjustment. */
  #recent = { sinceMs: 0, samples: 0, requests: 0 };

  /** `needsOneGroup` is false for an operation that the router can split, which therefore links no slots. */
  constructor(
    context: Pick<PeerContext, "clock" | "timings">,
    needsOneGroup: (operation: Operation) => boolean,
  ) {
    this.#context = context;
    this.#needsOneGroup = needsOneGroup;
  }

  count(operation: Operation): void {
    this.#countdown -= 1;
    if (this.#countdown === 0) this.#sample(operation);
  }

  countAll(operations: readonly Operation[]): void {
    if (this.#countdown > operations.length) this.#countdown -= operations.length;
    else for (const operation of operations) this.count(operation);
  }

  /** Reports the last `windowMs`. Call it only on the leader. */
  report(ballot: Ballot, windowMs: Millis): Omit<LoadReport, "stored"> {
    const nowMs = this.#context.clock.monotonicMs();
    const { balanceMs } = this.#context.timings;
    if (ballot !== this.#ballot || this.#isAbandoned(nowMs)) this.#start(ballot, nowMs);
    this.#reportedMs = nowMs;
    if (nowMs - this.#recent.sinceMs > balanceMs) this.#adjust(nowMs);
    const requests = new Map<KeySlot, number>();
    const newLinks = new Map<number, number>();
    for (const { atMs, slot, weight, hasNewLink } of this.#samples) {
      if (nowMs - atMs <= windowMs) requests.set(slot, (requests.get(slot) ?? 0) + weight);
      if (!hasNewLink || nowMs - atMs > balanceMs / 2) continue;
      const namespace = Math.floor(slot / HASH_SLOTS);
      newLinks.set(namespace, (newLinks.get(namespace) ?? 0) + 1);
    }
    for (const [name, { atMs }] of this.#links) {
      if (nowMs - atMs > COOLDOWN_INTERVALS * balanceMs) this.#links.delete(name);
    }
    return {
      measuredMs: Math.floor(Math.min(windowMs, nowMs - this.#startedMs)),
      requests,
      links: Array.from(this.#links.values(), ({ link }) => link),
      tangled: [...newLinks].filter(([, count]) => count >= TANGLED_SAMPLES).map(([id]) => id),
    };
  }

  #isAbandoned(nowMs: Millis): boolean {
    return nowMs - this.#reportedMs > COOLDOWN_INTERVALS * this.#context.timings.balanceMs;
  }

  #start(ballot: Ballot, nowMs: Millis): void {
    this.#ballot = ballot;
    this.#startedMs = nowMs;
    this.#samples = [];
    this.#recent = { sinceMs: nowMs, samples: 0, requests: 0 };
    this.#meanDistance = 1;
    this.#schedule(1);
  }

  #sample(operation: Operation): void {
    const atMs = this.#ballot === null ? 0 : this.#context.clock.monotonicMs();
    if (this.#ballot === null || this.#isAbandoned(atMs)) {
      this.#ballot = null;
      this.#samples = [];
      this.#links.clear();
      this.#schedule(NEVER);
      return;
    }
    const slots = slotsOf(operation);
    if (operation.kind === "eval") slots.push(...(operation.confinedTo ?? []));
    if (slots.length > 0) {
      const hasNewLink =
        slots.length > 1 && this.#needsOneGroup(operation) && this.#link(slots, atMs);
      const slot = slots[this.#random.below(slots.length)] as KeySlot;
      this.#samples.push({ atMs, slot, weight: this.#distance, hasNewLink });
      if (this.#samples.length > SAMPLES_KEPT_MAX) this.#samples.splice(0, LOAD_SAMPLES);
    }
    this.#recent.samples += 1;
    this.#recent.requests += this.#distance;
    if (this.#recent.samples >= SAMPLES_PER_ADJUSTMENT) this.#adjust(atMs);
    else this.#scheduleAtRandom();
  }

  /** Records that the slots were used together. Returns true if one of the links was unknown. */
  #link(slots: readonly KeySlot[], atMs: Millis): boolean {
    const [first = 0, ...others] = [...new Set(slots)].sort((a, b) => a - b);
    let isNew = false;
    for (const other of others.slice(0, LINKS_PER_SAMPLE_MAX)) {
      const name = `${first} ${other}`;
      const isKnown = this.#links.has(name);
      if (!isKnown) isNew = true;
      if (isKnown || this.#links.size < LINKS_MAX) {
        this.#links.set(name, { link: [first, other], atMs });
      }
    }
    return isNew;
  }

  #adjust(nowMs: Millis): void {
    const gapMs = this.#context.timings.balanceMs / LOAD_SAMPLES;
    const { sinceMs, requests } = this.#recent;
    // One pipeline can arrive within a millisecond. The lower limit keeps it from looking like an endless rate.
    const elapsedMs = Math.max(nowMs - sinceMs, (SAMPLES_PER_ADJUSTMENT * gapMs) / 4);
    this.#meanDistance = Math.max(1, Math.round((requests * gapMs) / elapsedMs));
    this.#recent = { sinceMs: nowMs, samples: 0, requests: 0 };
    this.#scheduleAtRandom();
  }

  /**
   * Randomises the sampling interval, because a fixed one could synchronise with a client that
   * cycles through its keys.
   */
  #scheduleAtRandom(): void {
    this.#schedule(1 + this.#random.below(2 * this.#meanDistance - 1));
  }

  #schedule(distance: number): void {
    this.#distance = distance;
    this.#countdown = distance;
  }
}

/** Estimates the bytes in each slot from evenly spaced keys. Each database gets samples in proportion to its size. */
export function sampleStored(inspect: Inspector): Map<KeySlot, number> {
  const stored = new Map<KeySlot, number>();
  for (let db = 0; db < STATE_DATABASES; db += 1) {
    const { bytes } = inspect.counts(db);
    if (bytes === 0) continue;
    const keys = inspect.sampleKeys(db, Math.ceil((LOAD_SAMPLES * bytes) / inspect.stateBytes));
    for (const key of keys) {
      const slot = keySlot(db, key);
      stored.set(slot, (stored.get(slot) ?? 0) + Math.round(bytes / keys.length));
    }
  }
  return stored;
}
