/** The requests of one connection, on their way to the groups of their keys: see `router.ts`. */
import type { GroupId } from "../base/ids.ts";
import type { KeySlot } from "../base/key-slots.ts";
import { keySlot } from "../base/key-slots.ts";
import type { Reply } from "../base/reply.ts";
import { slotsOf } from "../machine/operations/table.ts";
import type { Operation } from "../machine/operation.ts";
import type { ReplySink, RequestContext } from "../group/request.ts";

/** The lock of an operation that does not name it: its key, or its ticket by `ticketId` where that is not 0. */
export interface Anchor {
  readonly db: number;
  readonly key: string;
  readonly ticket: number;
}

/** The context of a request as the router sees it. */
export interface ClientContext extends RequestContext {
  /** Keeps the request in order with the others of its connection. Without a lane it may be reordered freely. */
  readonly lane?: Lane | undefined;
}

/** A sink with the routing details of one operation. */
export interface RoutedSink extends ReplySink<ClientContext> {
  readonly anchor?: Anchor | undefined;
  /** The operation is handed to this group now; again if that has it no more. */
  sentTo?(group: GroupId): void;
}

/** A sink for an operation on the ticket with this id. */
export function aboutTicket(ticket: number, sink: RoutedSink): RoutedSink {
  return {
    context: sink.context,
    anchor: { db: 0, key: "", ticket },
    resolve: (reply) => {
      sink.resolve(reply);
    },
  };
}

/** As the methods of the replica with these names. */
export type Way = "write" | "read" | "readBehindWrites";

/**
 * The hash slots that a request can touch: those of its keys (`declared`); the same, enforced by the group for a script
 * (`confined`); or `any`. See `script-reach.ts`.
 */
export type Reach = "declared" | "confined" | "any";

/** Stands for the slots of a request that may touch any key. */
const ANY_SLOT = -1;

const NO_SLOTS: readonly KeySlot[] = [];

export class Lane {
  /** Not sent yet, or to be sent again; the oldest first. */
  waiting: RoutedRequest[] = [];
  /** That of the routes by which those in flight were sent; -1 when one of them has come back. */
  version = 0;
  lastNumber = 0;
  /** The slots of requests in flight that have several. */
  linked: Set<KeySlot> | null = null;
  /** True while the request in flight must be the only one. */
  isExclusive = false;
  /** The tick in which such a request last ran. The timeout of the requests that wait behind it starts again then. */
  progressTick = 0;
  isAdvancing = false;
  /** How often requests were sent, how many replies have come, and the highest `sendIndex` among those. */
  #sent = 0;
  #replied = 0;
  #lastReplied = -1;
  /** Confined scripts in flight. */
  #confined = 0;
  /** Reads in flight, and by slot the last write that was sent while there were any. */
  #reads = 0;
  #sentBehindReads: Map<KeySlot, number> | null = null;
  #lastWrite = 0;
  /** By slot, the last request that ran while an earlier one had no final reply; and the last of them all. */
  #ranEarly: Map<KeySlot, number> | null = null;
  #lastRanEarly = 0;

  get inFlight(): number {
    return this.#sent - this.#replied;
  }

  /** True while a command that bypasses the lane could overtake a request that waits, or a script that is run again. */
  get mayBeOvertaken(): boolean {
    return this.waiting.length > 0 || this.#confined > 0 || this.isExclusive;
  }

  /** A request is sent. Slots are computed for writes behind reads alone. */
  noteSent(request: RoutedRequest): void {
    request.sendIndex = this.#sent;
    this.#sent += 1;
    if (request.reach === "confined") this.#confined += 1;
    if (request.way !== "write") {
      this.#reads += 1;
      return;
    }
    this.#lastWrite = request.number;
    if (this.#reads === 0) return;
    const isUnknown = request.reach === "any" || request.slots.length === 0;
    for (const slot of isUnknown ? [ANY_SLOT] : request.slots)
      (this.#sentBehindReads ??= new Map()).set(slot, request.number);
  }

  /** True when a write was sent behind request `number` that may touch these slots; without slots, any write. */
  hasWriteBehind(number: number, slots: readonly KeySlot[]): boolean {
    if (slots.length === 0) return this.#lastWrite > number;
    return [ANY_SLOT, ...slots].some((slot) => (this.#sentBehindReads?.get(slot) ?? 0) > number);
  }

  /** {@link ReplySink.isOvertaken} for a read of all keys, which is sent now and not by the router. */
  watchWrites(): () => boolean {
    const { lastNumber } = this;
    return () => this.hasWriteBehind(lastNumber, []);
  }

  /** A request is sent while there are several groups: later ones on its slots wait if it has more than one. */
  link(request: RoutedRequest): void {
    request.isLinked = request.slots.length > 1;
    if (request.isLinked) for (const slot of request.slots) (this.linked ??= new Set()).add(slot);
  }

  /** A request has a reply. `mayHaveRun` is false if it has come back and will be sent again. */
  noteReplied(request: RoutedRequest, mayHaveRun: boolean): void {
    const { sendIndex, number } = request;
    const areEarlierReplied = sendIndex === this.#replied && sendIndex > this.#lastReplied;
    const isEarly = !areEarlierReplied || (this.waiting[0]?.number ?? Infinity) < number;
    this.#replied += 1;
    this.#lastReplied = Math.max(this.#lastReplied, sendIndex);
    this.isExclusive = false;
    if (request.reach === "confined") this.#confined -= 1;
    if (request.way !== "write") this.#reads -= 1;
    if (this.#reads === 0) this.#sentBehindReads = null;
    if (this.inFlight === 0) this.linked = null;
    else if (request.isLinked) for (const slot of request.slots) this.linked?.delete(slot);
    if (!mayHaveRun) return;
    if (this.inFlight === 0 && this.waiting.length === 0) this.#ranEarly = null;
    else if (isEarly) this.#noteRanEarly(request);
  }

  #noteRanEarly({ reach, slots, number }: RoutedRequest): void {
    const ran = (this.#ranEarly ??= new Map<KeySlot, number>());
    for (const slot of reach === "any" ? [ANY_SLOT] : slots) {
      ran.set(slot, Math.max(number, ran.get(slot) ?? 0));
    }
    this.#lastRanEarly = Math.max(this.#lastRanEarly, number);
  }

  /** True if any later request of the lane has run. */
  hasAnyRunAfter({ number }: RoutedRequest): boolean {
    return this.#lastRanEarly > number;
  }

  /** True if a later request has run that may have touched one of the same slots. The request must not run then. */
  hasConflictAfter(request: RoutedRequest): boolean {
    if (!this.hasAnyRunAfter(request)) return false;
    if (request.reach === "any") return true;
    const { number, slots } = request;
    return [ANY_SLOT, ...slots].some((slot) => (this.#ranEarly?.get(slot) ?? 0) > number);
  }

  /** The body of a script whose EVAL waits here: an EVALSHA later in the pipeline must find it. */
  scriptBody(sha: string): string | null {
    for (const { operation } of this.waiting) {
      if (operation.kind !== "eval" || operation.body === null) continue;
      if (operation.sha === sha) return operation.body;
    }
    return null;
  }
}

export class RoutedRequest implements ReplySink {
  readonly operation: Operation;
  readonly way: Way;
  readonly sink: RoutedSink;
  readonly lane: Lane;
  /** Its place in the lane, and the tick in which its client began to wait. */
  number = 0;
  sinceTick = 0;
  /** The group that it was meant for. */
  group: GroupId = 0;
  /** The version of the routes as it was sent last, and the tick in which it came back; -1 before that. */
  version = 0;
  returnedTick = -1;
  /** Its position among all that the lane has sent, as it was sent last. */
  sendIndex = 0;
  /** Set each time before it is sent. */
  reach: Reach = "declared";
  /** How often its script has needed a slot of another group. */
  reruns = 0;
  /** The slots that its script has needed beyond those of its keys. */
  extraSlots: readonly KeySlot[] = NO_SLOTS;
  /** Its script needs too many slots to be confined to them. */
  isUnconfinable = false;
  /** Its slots are in {@link Lane.linked}. */
  isLinked = false;
  /** All groups are being asked for its ticket. */
  isSearching = false;
  #slots: KeySlot[] | null = null;
  readonly #answered: (request: RoutedRequest, reply: Reply) => void;

  constructor(
    operation: Operation,
    way: Way,
    sink: RoutedSink,
    answered: (request: RoutedRequest, reply: Reply) => void,
  ) {
    this.operation = operation;
    this.way = way;
    this.sink = sink;
    this.lane = sink.context?.lane ?? new Lane();
    this.#answered = answered;
  }

  /** Without repeats. The router adds those of a ticket, and those that a script turns out to need. */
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

  resolve(reply: Reply): void {
    this.#answered(this, reply);
  }
}
