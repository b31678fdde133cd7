/** The state with which the router keeps the requests of one connection in order: see `router.ts`. */
import type { CommandName } from "../base/identity/command-name.ts";
import type { GroupId } from "../base/ids.ts";
import type { KeySlot } from "../base/slots/key-slots.ts";
import { keySlot } from "../base/slots/key-slots.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { slotsOf } from "../machine/operations/table.ts";
import type { Operation } from "../machine/operation.ts";
import type { ReplySink, RequestContext } from "../group/request.ts";
import { mayHaveFailed } from "../group/reply-outcome.ts";
import type { Rank } from "./release-rank.ts";
import { RANK } from "./release-rank.ts";
import type { ReadName } from "./resends.ts";
import { asResentRead, rejectionOfWrite, resultOfWrite } from "./resends.ts";

/**
 * Routes an operation that has no keys to the group of a lock: by `ticket` (a `ticketId`), or by `key` if
 * `ticket` is 0.
 */
export interface Anchor {
  readonly db: number;
  readonly key: string;
  readonly ticket: number;
}

/** The context of a request as the router sees it. */
export interface ClientContext extends RequestContext {
  /** The connection's pipeline, which keeps its requests in order. Requests without one may be reordered. */
  readonly lane?: Lane | undefined;
}

/** A sink with the routing details of one operation. */
export interface RoutedSink extends ReplySink<ClientContext> {
  readonly anchor?: Anchor | undefined;
  /** Called each time the operation is sent, including after a group has replied "moved". */
  sentTo?(group: GroupId): void;
}

/** Wraps a sink so that its operation is routed to the group that has the ticket. */
export function aboutTicket(ticket: number, sink: RoutedSink): RoutedSink {
  return {
    context: sink.context,
    anchor: { db: 0, key: "", ticket },
    resolve: (reply) => {
      sink.resolve(reply);
    },
  };
}

/** The method of `Group` with which a request is sent. */
export type SendMethod = "write" | "read" | "readBehindWrites";

/**
 * The hash slots that a request can touch: those of its keys (`declared`); the same, enforced by the group for a script
 * (`confined`); or `any`. See `script-reach.ts`.
 */
export type Reach = "declared" | "confined" | "any";

/** A read or a refused write, which has no receipt and so could run again. */
export interface ExposedCommand {
  readonly db: number;
  /** May be `NO_GROUP`. */
  readonly group: GroupId;
  /** False for a read. */
  readonly isRefused: boolean;
}

/** Keeps a lane's requests in front of its releases, see `release-order.ts`. */
export interface LaneReleases {
  readonly held: readonly RoutedRequest[];
  readonly isActive: boolean;
  readonly fences: {
    expose(name: CommandName, command: ExposedCommand): void;
    nameOf(read: RoutedRequest): ReadName | null;
  };
  admit(request: RoutedRequest): boolean;
  isBlocked(request: RoutedRequest): boolean;
  holdIfBlocked(request: RoutedRequest): boolean;
  refused(request: RoutedRequest): void;
  answered(request: RoutedRequest): void;
}

/** A placeholder for the slots of a request that may touch any key. */
const ANY_SLOT = -1;

const NO_SLOTS: readonly KeySlot[] = [];

export class Lane {
  /** The requests that are waiting to be sent, or to be resent after a "moved" reply, oldest first. */
  parked: RoutedRequest[] = [];
  /** The route version with which the requests in flight were sent, or -1 once one of them got a "moved" reply. */
  version = 0;
  lastNumber = 0;
  /** The slots of the multi-slot requests in flight. Later requests for these slots must wait. */
  reservedSlots: Set<KeySlot> | null = null;
  /** True while the request in flight must be the only one. */
  isExclusive = false;
  /**
   * The last tick in which a request that had to run alone completed. This restarts the timeout of the waiting
   * requests.
   */
  progressTick = 0;
  isAdvancing = false;
  /** Null until the connection has a command that a release could overtake. */
  releases: LaneReleases | null = null;
  /** The number of the last possible release that was sent while the cluster seemed to have only one group. */
  lastUnheldRelease = 0;
  /** The number of groups with an early answer that the leader has not repeated yet: see `UnconfirmedAnswers`. */
  unconfirmedGroups = 0;
  /** Called once, when {@link unconfirmedGroups} returns to 0. */
  onConfirmed: (() => void) | null = null;
  /** The number of sends and of replies, and the highest `sendIndex` that has a reply. */
  #sent = 0;
  #replied = 0;
  #lastReplied = -1;
  /** The number of scripts in flight that will be rolled back if they access an undeclared slot. */
  #confined = 0;
  /** The number of reads in flight. */
  #reads = 0;
  /** For each slot, the number of the last write that was sent while a read was in flight. */
  #sentBehindReads: Map<KeySlot, number> | null = null;
  #lastWrite = 0;
  /** For each slot, the number of the last request that ran before an earlier request had its final reply. */
  #ranEarly: Map<KeySlot, number> | null = null;
  /** The highest number ever stored in {@link #ranEarly}. */
  #lastRanEarly = 0;
  /** The highest number of a request that was sent while an earlier one was held. */
  #lastPassing = 0;

  get inFlight(): number {
    return this.#sent - this.#replied;
  }

  /**
   * True if a command that bypasses this pipeline could overtake a waiting request or a script that must be
   * rerun.
   */
  get mayBeOvertaken(): boolean {
    return this.#firstWaiting !== Infinity || this.#confined > 0 || this.isExclusive;
  }

  /** The number of the oldest request that is parked or held. */
  get #firstWaiting(): number {
    const parked = this.parked[0]?.number ?? Infinity;
    const { releases } = this;
    return releases === null ? parked : Math.min(parked, releases.held[0]?.number ?? Infinity);
  }

  /**
   * Records that a request was sent. A write that follows a read also records its hash slots, so that a retry of
   * the read can detect the later write.
   */
  recordSent(request: RoutedRequest): void {
    request.sendIndex = this.#sent;
    this.#sent += 1;
    // The held request may be sent before this one has its reply. Only that reply shows whether this one has run.
    request.passesHeld = this.releases !== null && this.#firstWaiting < request.number;
    if (request.passesHeld) this.#lastPassing = Math.max(this.#lastPassing, request.number);
    if (request.reach === "confined") this.#confined += 1;
    if (request.method !== "write") {
      this.#reads += 1;
      return;
    }
    this.#lastWrite = Math.max(this.#lastWrite, request.number);
    if (this.#reads === 0) return;
    const isUnknown = request.reach === "any" || request.slots.length === 0;
    for (const slot of isUnknown ? [ANY_SLOT] : request.slots)
      (this.#sentBehindReads ??= new Map()).set(slot, request.number);
  }

  /** True if a write that may touch these slots was sent after request `number`. With no slots, any write counts. */
  hasWriteBehind(number: number, slots: readonly KeySlot[]): boolean {
    if (slots.length === 0) return this.#lastWrite > number;
    return [ANY_SLOT, ...slots].some((slot) => (this.#sentBehindReads?.get(slot) ?? 0) > number);
  }

  /** Returns the {@link ReplySink.isOvertaken} function for a read of all keys that bypasses the router and is sent now. */
  watchWrites(): () => boolean {
    const { lastNumber } = this;
    return () => this.hasWriteBehind(lastNumber, []);
  }

  /** Reserves the slots of a multi-slot request until it has a reply. This is needed only if there are several groups. */
  reserveSlots(request: RoutedRequest): void {
    request.reservesSlots = request.slots.length > 1;
    if (request.reservesSlots)
      for (const slot of request.slots) (this.reservedSlots ??= new Set()).add(slot);
  }

  /** Records a reply. `mayHaveRun` is false if the reply was "moved" and the request will be sent again. */
  recordReply(request: RoutedRequest, mayHaveRun: boolean): void {
    const { sendIndex, number } = request;
    const areEarlierReplied = sendIndex === this.#replied && sendIndex > this.#lastReplied;
    const isEarly = request.passesHeld || !areEarlierReplied || this.#firstWaiting < number;
    this.#replied += 1;
    this.#lastReplied = Math.max(this.#lastReplied, sendIndex);
    this.isExclusive = false;
    if (request.reach === "confined") this.#confined -= 1;
    if (request.method !== "write") this.#reads -= 1;
    if (this.#reads === 0) this.#sentBehindReads = null;
    if (this.inFlight === 0) this.reservedSlots = null;
    else if (request.reservesSlots)
      for (const slot of request.slots) this.reservedSlots?.delete(slot);
    if (!mayHaveRun) return;
    if (this.inFlight === 0 && this.#firstWaiting === Infinity) this.#ranEarly = null;
    else if (isEarly) this.#noteRanEarly(request);
  }

  #noteRanEarly({ reach, slots, number }: RoutedRequest): void {
    const ran = (this.#ranEarly ??= new Map<KeySlot, number>());
    for (const slot of reach === "any" ? [ANY_SLOT] : slots) {
      ran.set(slot, Math.max(number, ran.get(slot) ?? 0));
    }
    this.#lastRanEarly = Math.max(this.#lastRanEarly, number);
  }

  /** True if a later request of the same connection has run, or may run first. */
  mayBePassed({ number }: RoutedRequest): boolean {
    return Math.max(this.#lastRanEarly, this.#lastPassing) > number;
  }

  /** True if a later request has run that may have touched one of the same slots, or released a lock. The request must not run then. */
  hasConflictAfter(request: RoutedRequest): boolean {
    if (this.#lastRanEarly <= request.number) return false;
    if (request.reach === "any" || this.lastUnheldRelease > request.number) return true;
    const { number, slots } = request;
    return [ANY_SLOT, ...slots].some((slot) => (this.#ranEarly?.get(slot) ?? 0) > number);
  }

  /**
   * Returns the source of a script whose EVAL is still waiting to be sent, for a later EVALSHA in the same
   * pipeline.
   */
  scriptBody(sha: string): string | null {
    for (const { operation } of [...this.parked, ...(this.releases?.held ?? [])]) {
      if (operation.kind !== "eval" || operation.body === null) continue;
      if (operation.sha === sha) return operation.body;
    }
    return null;
  }
}

/**
 * A request that the router is handling. It receives the group's reply and passes the final result to the
 * caller's `sink`.
 */
export class RoutedRequest implements ReplySink {
  readonly operation: Operation;
  readonly method: SendMethod;
  readonly sink: RoutedSink;
  readonly lane: Lane;
  /** The position of the request in its connection's pipeline. */
  number = 0;
  /** The tick in which the client began to wait. */
  sinceTick = 0;
  /** The route that the caller passed to `Router.send`. */
  group: GroupId = 0;
  /** The version of the routes at the last send. */
  version = 0;
  /** The tick in which the request last got a "moved" reply, or -1. */
  bouncedTick = -1;
  /** The position of the request's latest send among all sends of its connection. */
  sendIndex = 0;
  /** The hash slots that the request may access; see {@link Reach}. Updated before each send. */
  reach: Reach = "declared";
  /** The number of times that the script has needed a slot of another group. */
  reruns = 0;
  /** The slots that the script has needed in addition to those of its declared keys. */
  extraSlots: readonly KeySlot[] = NO_SLOTS;
  /** True if the script uses too many slots to list them all, so it is sent without a slot restriction. */
  isUnconfinable = false;
  /** True if the slots of the request are in {@link Lane.reservedSlots}. */
  reservesSlots = false;
  /** True if an earlier request was held at the latest send. */
  passesHeld = false;
  rank: Rank = RANK.holding;
  /** True once all groups have been asked for the slot of the request's ticket. */
  isSearching = false;
  #slots: KeySlot[] | null = null;
  readonly #onReply: (request: RoutedRequest, reply: Reply) => void;

  constructor(
    operation: Operation,
    method: SendMethod,
    sink: RoutedSink,
    onReply: (request: RoutedRequest, reply: Reply) => void,
  ) {
    this.operation = operation;
    this.method = method;
    this.sink = sink;
    this.lane = sink.context?.lane ?? new Lane();
    this.#onReply = onReply;
  }

  /** The distinct slots of the request. The router adds the slot of a ticket, and any that a script turns out to need. */
  get slots(): KeySlot[] {
    if (this.#slots !== null) return this.#slots;
    const { anchor } = this.sink;
    const named = slotsOf(this.operation);
    if (named.length === 0 && anchor?.ticket === 0) named.push(keySlot(anchor.db, anchor.key));
    this.#slots = named.length > 1 ? [...new Set(named)] : named;
    return this.#slots;
  }

  get context(): RequestContext | undefined {
    return this.sink.context;
  }

  isOvertaken(): boolean {
    return this.lane.hasWriteBehind(this.number, this.reach === "any" ? NO_SLOTS : this.slots);
  }

  fencedRepeat(operation: Operation): Operation | null {
    const name = this.lane.releases?.fences.nameOf(this) ?? null;
    return name === null ? null : asResentRead(name, operation);
  }

  resolve(reply: Reply): void {
    this.#onReply(this, reply);
  }

  /** Passes the group's final reply to the caller. */
  finish(reply: Reply): void {
    const hasFailed = this.method === "write" && isError(reply);
    this.#end(hasFailed ? resultOfWrite(this.context, reply) : reply);
  }

  /** Passes a reply of the router itself to the caller. */
  answer(reply: Reply): void {
    this.#end(this.method === "write" ? rejectionOfWrite(this.context, reply) : reply);
  }

  #end(reply: Reply): void {
    const { releases } = this.lane;
    if (releases !== null && this.method === "write" && mayHaveFailed(reply))
      releases.refused(this);
    releases?.answered(this);
    this.sink.resolve(reply);
  }
}
