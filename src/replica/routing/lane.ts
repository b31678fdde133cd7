/** The requests of one connection, on their way to the groups of their keys: see `router.ts`. */
import type { GroupId } from "../../base/ids.ts";
import type { KeySlot } from "../../base/key-slots.ts";
import { keySlot } from "../../base/key-slots.ts";
import type { Reply } from "../../base/reply.ts";
import { slotsOf } from "../../machine/moves/operation-slots.ts";
import type { Operation } from "../../machine/operation.ts";
import type { ReplySink } from "../batch.ts";
import type { KeyWitness } from "../key-witness.ts";
import type { RequestTrace } from "../request-trace.ts";

/** The lock of an operation that does not name it: its key, or its ticket by `ticketId` where that is not 0. */
export interface Anchor {
  readonly db: number;
  readonly key: string;
  readonly ticket: number;
}

/** A sink that the router can tell more of than of any. */
export interface RoutedSink extends ReplySink {
  /** Without one, the request is in no order with others. */
  readonly lane?: Lane | undefined;
  readonly anchor?: Anchor | undefined;
  /** The operation is handed to this group now; again if that has it no more. */
  sentTo?(group: GroupId): void;
}

/** A sink for an operation on the ticket with this id. */
export function aboutTicket(ticket: number, sink: RoutedSink): RoutedSink {
  return {
    lane: sink.lane,
    anchor: { db: 0, key: "", ticket },
    get isAbandoned() {
      return sink.isAbandoned === true;
    },
    resolve: (reply) => {
      sink.resolve(reply);
    },
  };
}

/** As the methods of the replica with these names. */
export type Way = "write" | "read" | "readBehindWrites";

/** Stands for the slots of a write that names no key. */
const ANY_SLOT = -1;

export class Lane {
  /** Not sent yet, or to be sent again; the oldest first. */
  waiting: RoutedRequest[] = [];
  inFlight = 0;
  /** That of the routes by which those in flight were sent; -1 when one of them has come back. */
  version = 0;
  lastNumber = 0;
  /** The slots of requests in flight that have several. */
  linked: Set<KeySlot> | null = null;
  /** Scripts in flight among several groups, and by slot the last request that was sent while there were any. */
  scripts = 0;
  sentBehindScripts: Map<KeySlot, number> | null = null;
  isAdvancing = false;
  /** Reads in flight, and by slot the last write that was sent while there were any. */
  #reads = 0;
  #sentBehindReads: Map<KeySlot, number> | null = null;
  #lastWrite = 0;
  /** The same for writes that are answered: a read may be answered later than writes behind it. */
  #ranBehindReads: Map<KeySlot, number> | null = null;

  /** A request is sent. Slots are computed for writes behind reads alone. */
  noteSent(request: RoutedRequest): void {
    if (request.way !== "write") {
      this.#reads += 1;
      return;
    }
    this.#lastWrite = request.number;
    if (this.#reads === 0) return;
    for (const slot of request.slots.length === 0 ? [ANY_SLOT] : request.slots)
      (this.#sentBehindReads ??= new Map()).set(slot, request.number);
  }

  /** True when a write was sent behind request `number` that may touch these slots; without slots, any write. */
  hasWriteBehind(number: number, slots: readonly KeySlot[]): boolean {
    if (slots.length === 0) return this.#lastWrite > number;
    return [ANY_SLOT, ...slots].some((slot) => (this.#sentBehindReads?.get(slot) ?? 0) > number);
  }

  /** A request is answered, and has not come back. */
  noteRan(request: RoutedRequest): void {
    if (request.way !== "write" || this.#reads === 0) return;
    for (const slot of request.slots)
      (this.#ranBehindReads ??= new Map()).set(slot, request.number);
  }

  /** True for a read in flight, of whose slots a later write has had one already. */
  hasRunBehind({ way, number, slots }: RoutedRequest): boolean {
    return way !== "write" && slots.some((slot) => (this.#ranBehindReads?.get(slot) ?? 0) > number);
  }

  /** {@link ReplySink.isOvertaken} for a read of all keys, which is sent now and not by the router. */
  watchWrites(): () => boolean {
    const { lastNumber } = this;
    return () => this.hasWriteBehind(lastNumber, []);
  }

  /** A request is sent while there are several groups: later ones must not get ahead of it unnoticed. */
  noteSlots(request: RoutedRequest): void {
    const { slots, number, operation } = request;
    if (this.scripts > 0)
      for (const slot of slots) (this.sentBehindScripts ??= new Map()).set(slot, number);
    request.mayNeedMore = operation.kind === "eval";
    if (request.mayNeedMore) this.scripts += 1;
    request.isLinked = slots.length > 1;
    if (request.isLinked) for (const slot of slots) (this.linked ??= new Set()).add(slot);
  }

  /** A request is in flight no more. */
  forgetSlots(request: RoutedRequest): void {
    if (request.way !== "write") this.#reads -= 1;
    if (this.#reads === 0) this.#sentBehindReads = this.#ranBehindReads = null;
    if (request.mayNeedMore) this.scripts -= 1;
    if (this.scripts === 0) this.sentBehindScripts = null;
    if (this.inFlight === 0) this.linked = null;
    else if (request.isLinked) for (const slot of request.slots) this.linked?.delete(slot);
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
  /** How often its script has found that it needs another slot. */
  reruns = 0;
  /** Its slots are in {@link Lane.linked}. */
  isLinked = false;
  /** It counts in {@link Lane.scripts}. */
  mayNeedMore = false;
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
    this.lane = sink.lane ?? new Lane();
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

  get witness(): KeyWitness | null {
    return this.sink.witness ?? null;
  }

  get trace(): RequestTrace | null {
    return this.sink.trace ?? null;
  }

  get isAbandoned(): boolean {
    return this.sink.isAbandoned === true;
  }

  isOvertaken(): boolean {
    return this.lane.hasWriteBehind(this.number, this.slots);
  }

  resolve(reply: Reply): void {
    this.#answered(this, reply);
  }
}
