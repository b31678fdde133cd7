/** A request of a client for locks or an element, and how far it has come: see `lock-request-table.ts`. */
import type { HeapItem } from "../base/heap.ts";
import { NOT_IN_HEAP } from "../base/heap.ts";
import type { GroupId, Millis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { causeOf } from "../base/reply.ts";
import type { ElementRequest } from "../machine/locks/elements.ts";
import { canPutBack } from "../machine/locks/elements.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
} from "../machine/locks/lock-operation.ts";
import type { LockSession } from "./lock-session.ts";
import type { RequestTrace } from "../group/request-trace.ts";
import type { Anchor, ClientContext, Lane, RoutedSink } from "./lane.ts";

/** Operations that may put a client into a queue. */
export type LockRequestOperation = LockAcquireOperation | LockAcquireAllOperation | ElementRequest;

/** True when the answer may take as long as the operation says. */
export function isWait(operation: LockRequestOperation): boolean {
  return operation.waitMs > 0 && !(operation.kind === "lock-acquire" && operation.async);
}

/** All requests of this node, as one of them needs them. */
interface RequestTable {
  replied(request: LockRequest, reply: Reply): void;
  withdraw(request: LockRequest, reply: Reply): void;
  interrupt(request: LockRequest): void;
}

/** One request of a client, from its command to its answer. */
export class LockRequest implements RoutedSink, Anchor, HeapItem {
  heapIndex = NOT_IN_HEAP;
  readonly number: number;
  /** The group that was last known to have its locks. */
  group: GroupId;
  /** The group under which its session counts it as asked. */
  readonly askedGroup: GroupId;
  /** The first of its keys; or, of a claim, its ticket. */
  readonly db: number = 0;
  readonly key: string = "";
  readonly ticket: number = 0;
  readonly session: LockSession;
  /** The tick after which this node waits no longer. */
  endsTick = 0;
  readonly waits: boolean = false;
  /** It claims what a ticket was granted. */
  readonly claims: boolean = false;
  /** How many locks it asks for. */
  readonly keys: number = 1;
  /** The grant ends with its session. */
  readonly bound: boolean = false;
  /** The element that it asks for; null when it asks for locks. */
  readonly element: ElementRequest | null = null;
  /** The group has told that the request is in a queue. */
  queued = false;
  /** Nothing that comes is for the client any more. */
  answered = false;
  /** As it was granted, its session lived at other nodes, too. */
  elsewhere = false;
  /** The tick in which the group was asked about it last, or it was made. */
  askedTick = 0;
  /** The group did not know it then: its command was on its way, or had come to its end. */
  wasUnknown = false;
  /** The reply to its client if the group does not know the request: nobody knew of its command. */
  refusal: Reply = null;
  /**
   * The grant that this node was told of late, or after the wait was interrupted, and the earliest time at which it
   * can have been made.
   */
  doubtful: { readonly reply: Reply; readonly sinceMs: Millis } | null = null;
  readonly #requests: RequestTable;
  #sink: RoutedSink | null;
  /** The reply to the client when its wait is interrupted; undefined while it is not. */
  #interruption: Reply | undefined = undefined;

  /** `what` is the operation, or the id of the ticket that is claimed. */
  constructor(
    requests: RequestTable,
    { number, group, session }: Pick<LockRequest, "number" | "group" | "session">,
    what: LockRequestOperation | number,
    sink: RoutedSink,
  ) {
    this.#requests = requests;
    this.#sink = sink;
    this.number = number;
    this.group = group;
    this.askedGroup = group;
    this.session = session;
    if (typeof what === "number") {
      this.ticket = what;
      this.claims = true;
      return;
    }
    this.db = what.db;
    this.key = what.kind === "lock-acquire" ? what.key : (what.keys[0] ?? "");
    this.keys = what.kind === "lock-acquire" ? 1 : what.keys.length;
    this.waits = isWait(what);
    if (what.kind === "element") this.element = what;
    else this.bound = what.bind;
  }

  get context(): ClientContext {
    return this;
  }

  get anchor(): Anchor {
    return this;
  }

  get lane(): Lane | undefined {
    return this.#sink?.context?.lane;
  }

  sentTo(group: GroupId): void {
    if (group === this.group) return;
    this.group = group;
    if (this.session.touched.has(this.askedGroup)) this.session.touched.add(group);
  }

  /** The answer of the operation itself. */
  resolve(reply: Reply): void {
    this.#requests.replied(this, reply);
  }

  /**
   * Nobody waits for it any more: it leaves its queue, and what it got is given back. Whoever has a
   * ticket may ask for it again over another connection, and has a while to do so.
   */
  abandon(): void {
    this.#sink = null;
    if (!this.answered && !this.claims) this.#requests.withdraw(this, null);
  }

  /** Its client may come back elsewhere: the session's end decides. An element would find nobody. */
  gone(): void {
    if (this.takes) this.abandon();
    this.#sink = null;
  }

  /** Tells the client, and nothing after that; a request that has not ended may go on over another connection. */
  hand(reply: Reply): void {
    const sink = this.#sink;
    this.#sink = null;
    if (sink !== null) sink.resolve(reply);
  }

  /** Ends the wait: the client is told `reply`, and a grant that came before it knows is given back. */
  interrupt(reply: Reply): void {
    if (this.answered || this.#interruption !== undefined) return;
    this.#interruption = reply;
    this.#requests.interrupt(this);
  }

  /**
   * Ends the wait of a client that has lost the permission. An element that was popped for it meanwhile is put back. An
   * element that was moved to another list cannot be, so that client still gets its reply.
   */
  deny(reply: Reply): void {
    if (this.answered || this.element === null || !canPutBack(this.element)) this.interrupt(reply);
    else this.#requests.withdraw(this, reply);
  }

  /** For the table: it was granted what cannot be taken back; its client is told that. */
  interruptedInVain(): void {
    this.#interruption = undefined;
  }

  /** Its client has ended the wait, with CLIENT UNBLOCK; a node that stops does so, too. */
  get isGivenUp(): boolean {
    const why = this.#interruption;
    return why === null || (why !== undefined && causeOf(why)?.type === "unblocked");
  }

  get interrupted(): boolean {
    return this.#interruption !== undefined;
  }

  /** For the table: tells the client. */
  answer(reply: Reply): void {
    this.answered = true;
    if (this.queued) this.trace?.reached("waited", { group: this.group });
    this.hand(this.#interruption ?? reply);
  }

  get trace(): RequestTrace | null {
    return this.#sink?.context?.trace ?? null;
  }

  get takes(): boolean {
    return this.element !== null;
  }

  get hasClient(): boolean {
    return this.#sink !== null;
  }

  get isAbandoned(): boolean {
    return this.#sink === null || this.#sink.context?.isAbandoned === true;
  }
}
