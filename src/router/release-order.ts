/**
 * Keeps the commands of one connection in front of its releases [S12].
 *
 * - One group runs a connection's commands in order. With several, a possible release is *held* until the earlier commands
 *   of a lower rank are answered (`release-rank.ts`). Later commands for its slots are held behind it, and the others pass.
 * - A read or a refused write has no receipt, so it could run again after the release: if an agent resends it, or if its
 *   leader fails. Its group gets a fence before the release (`connection-fences.ts`).
 */
import type { KeySlot } from "../base/slots/key-slots.ts";
import { databaseOf } from "../machine/operations/table.ts";
import { ConnectionFences, hasSeveralGroups } from "./connection-fences.ts";
import type { LaneReleases, RoutedRequest } from "./lane.ts";
import type { NodeContext } from "./node-context.ts";
import type { Rank } from "./release-rank.ts";
import { RANK } from "./release-rank.ts";

/** Stands for several slots, or for unknown ones. */
const ANY_SLOT = -1;

export class ReleaseOrder implements LaneReleases {
  /** The requests that wait, oldest first. */
  readonly held: RoutedRequest[] = [];
  readonly fences: ConnectionFences;
  readonly #context: NodeContext;
  readonly #proceed: (request: RoutedRequest) => void;
  /** For each rank below that of a release, the requests without a reply, oldest first. One group needs only its reads. */
  readonly #open = Array.from({ length: RANK.release }, () => new Set<RoutedRequest>());
  #openCount = 0;
  /** The only slot of all such requests since there was none. */
  #commonSlot: KeySlot = ANY_SLOT;
  /** The held requests for each slot, oldest first. */
  readonly #heldSlots = new Map<KeySlot, RoutedRequest[]>();
  /** The same for each rank. Only the first of each can be next, so a reply does not cost a pass over all of them. */
  readonly #heldRanks = new Map<Rank, RoutedRequest[]>();
  /** The latest read without a name, unless a fence is behind it. */
  #unfencedRead: RoutedRequest | null = null;

  /** `proceed` sends a request that was held. */
  constructor(context: NodeContext, proceed: (request: RoutedRequest) => void) {
    this.#context = context;
    this.#proceed = proceed;
    this.fences = new ConnectionFences(context, () => this.#releaseHeld());
  }

  /** True if a release that came now might need a fence or a wait. */
  get isActive(): boolean {
    return this.#openCount > 0 || this.fences.isActive;
  }

  /** Takes a new request, whose number, rank and reach are set. Returns true if it is held. */
  admit(request: RoutedRequest): boolean {
    const isSeveral = hasSeveralGroups(this.#context);
    const mayRelease = request.rank > RANK.data;
    if (mayRelease) this.fences.fenceExposed(request);
    if (mayRelease && !isSeveral && this.#unfencedRead !== null) {
      this.fences.fenceUnnamed(firstNumberOf(this.#open[RANK.data]), this.#unfencedRead);
      this.#unfencedRead = null;
    }
    const isHeld = mayRelease && isSeveral && this.#mustWait(request);
    if (isHeld) this.#hold(request);
    if (isSeveral || request.method !== "write") this.#track(request, isSeveral);
    return isHeld;
  }

  /** Call this when a request has its final reply. */
  answered(request: RoutedRequest): void {
    if (request.rank === RANK.holding || this.#open[request.rank]?.delete(request) !== true) return;
    this.#openCount -= 1;
    if (this.#openCount === 0) this.#unfencedRead = null;
    this.#releaseHeld();
  }

  /** Call this before {@link answered} for a write that has failed without a receipt. */
  refused({ context, rank, number, operation, group }: RoutedRequest): void {
    const name = context?.name ?? null;
    if (name === null || rank === RANK.holding) return;
    // The only group notices a refusal by itself, but only in a resent copy. The first copy may still be on a frozen node.
    if (!name.isResent && !hasSeveralGroups(this.#context)) return;
    const release = this.held.find((one) => one.number > number);
    // The range of refused offsets must not include a held write.
    if (release !== undefined) this.fences.fenceExposed(release);
    this.fences.expose(name, { db: databaseOf(operation), group, isRefused: true });
    if (release !== undefined) this.fences.fenceExposed(release);
  }

  /** True if the request may use a key of an earlier one that is held. */
  isBlocked(request: RoutedRequest): boolean {
    const { number } = request;
    if ((this.held[0]?.number ?? Infinity) >= number) return false;
    const slots = slotsOf(request);
    return (
      slots[0] === ANY_SLOT ||
      [ANY_SLOT, ...slots].some(
        (slot) => (this.#heldSlots.get(slot)?.[0]?.number ?? Infinity) < number,
      )
    );
  }

  /** Holds a request that {@link isBlocked}, and returns true then. If it were parked, no later renewal could pass it. */
  holdIfBlocked(request: RoutedRequest): boolean {
    const isBlocked = this.isBlocked(request);
    if (isBlocked) this.#hold(request);
    return isBlocked;
  }

  #track(request: RoutedRequest, isSeveral: boolean): void {
    const open = this.#open[request.rank];
    if (open === undefined) return;
    open.add(request);
    this.#openCount += 1;
    if (!isSeveral && (request.context?.name ?? null) === null) this.#unfencedRead = request;
    const slot = isSeveral ? soleSlotOf(request) : ANY_SLOT;
    this.#commonSlot = this.#openCount === 1 || this.#commonSlot === slot ? slot : ANY_SLOT;
  }

  #mustWait(release: RoutedRequest): boolean {
    const { number, rank } = release;
    if (rank <= RANK.data) return false;
    if (this.fences.firstWaiting <= number) return true;
    // The lane keeps the commands of one slot in order.
    if (this.#commonSlot !== ANY_SLOT && this.#commonSlot === soleSlotOf(release)) return false;
    return this.#open.some((open, lower) => lower < rank && firstNumberOf(open) < number);
  }

  #hold(request: RoutedRequest): void {
    this.held.push(request);
    enlist(this.#heldRanks, request.rank, request);
    for (const slot of slotsOf(request)) enlist(this.#heldSlots, slot, request);
  }

  #releaseHeld(): void {
    for (let request = this.#nextReady(); request !== null; request = this.#nextReady()) {
      this.held.splice(this.held.indexOf(request), 1);
      delist(this.#heldRanks, request.rank, request);
      for (const slot of slotsOf(request)) delist(this.#heldSlots, slot, request);
      this.#proceed(request);
    }
  }

  /** Returns the oldest held request that can go. */
  #nextReady(): RoutedRequest | null {
    if (this.held.length === 0) return null;
    let next: RoutedRequest | null = null;
    for (const [first] of this.#heldRanks.values()) {
      if (first === undefined || first.number > (next?.number ?? Infinity)) continue;
      if (!this.#mustWait(first) && !this.isBlocked(first)) next = first;
    }
    return next;
  }
}

function enlist<Key>(lists: Map<Key, RoutedRequest[]>, key: Key, request: RoutedRequest): void {
  const list = lists.get(key);
  if (list === undefined) lists.set(key, [request]);
  else list.push(request);
}

function delist<Key>(lists: Map<Key, RoutedRequest[]>, key: Key, request: RoutedRequest): void {
  const list = lists.get(key) ?? [];
  list.splice(list.indexOf(request), 1);
  if (list.length === 0) lists.delete(key);
}

/** The result does not change while the request is held. */
function slotsOf({ slots, reach }: RoutedRequest): readonly KeySlot[] {
  return reach === "any" || slots.length === 0 ? [ANY_SLOT] : slots;
}

function soleSlotOf({ slots, reach }: RoutedRequest): KeySlot {
  return slots.length === 1 && reach === "declared" ? (slots[0] as KeySlot) : ANY_SLOT;
}

function firstNumberOf(requests: ReadonlySet<RoutedRequest> | undefined): number {
  const [first] = requests ?? [];
  return first?.number ?? Infinity;
}
