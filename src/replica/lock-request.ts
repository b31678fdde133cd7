/** A request of a client for locks or an element, and how far it has come: see `lock-request-table.ts`. */
import type { HeapItem } from "../base/heap.ts";
import { NOT_IN_HEAP } from "../base/heap.ts";
import type { GroupId, Millis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { ElementRequest } from "../machine/locks/elements.ts";
import type { LockSession } from "./lock-session.ts";
import type { RequestTrace } from "./request-trace.ts";
import type { Anchor, Lane, RoutedSink } from "./routing/lane.ts";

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
  readonly db: number;
  readonly key: string;
  readonly ticket: number;
  readonly session: LockSession;
  /** The tick after which this node waits no longer. */
  readonly endsTick: number;
  readonly waits: boolean;
  /** It claims what a ticket was granted. */
  readonly claims: boolean;
  /** How many locks it asks for. */
  readonly keys: number;
  /** The grant ends with its session. */
  readonly bound: boolean;
  /** The element that it asks for; null when it asks for locks. */
  readonly element: ElementRequest | null;
  /** The group has told that the request is in a queue. */
  queued = false;
  /** Nothing that comes is for the client any more. */
  answered = false;
  /** As it was granted, its session lived at other nodes, too. */
  elsewhere = false;
  /** The tick in which the group was asked about it last, or it was made. */
  askedTick: number;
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

  constructor(
    requests: RequestTable,
    what: Pick<
      LockRequest,
      | "number"
      | "group"
      | "session"
      | "endsTick"
      | "waits"
      | "claims"
      | "keys"
      | "bound"
      | "element"
      | "askedTick"
      | "db"
      | "key"
      | "ticket"
    >,
    sink: RoutedSink,
  ) {
    this.#requests = requests;
    this.number = what.number;
    this.group = what.group;
    this.askedGroup = what.group;
    this.db = what.db;
    this.key = what.key;
    this.ticket = what.ticket;
    this.session = what.session;
    this.endsTick = what.endsTick;
    this.waits = what.waits;
    this.claims = what.claims;
    this.keys = what.keys;
    this.bound = what.bound;
    this.element = what.element;
    this.askedTick = what.askedTick;
    this.#sink = sink;
  }

  get anchor(): Anchor {
    return this;
  }

  get lane(): Lane | undefined {
    return this.#sink?.lane;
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

  /** The client is gone: the end of its session says what becomes of the request. */
  gone(): void {
    this.orphan();
  }

  /** Its client may come back elsewhere: the session's end decides. An element would find nobody. */
  orphan(): void {
    if (this.takes) this.abandon();
    this.#sink = null;
  }

  /** Its client goes on over another connection; this one is told so. */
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

  /** For the table: it was granted what cannot be taken back; its client is told that. */
  interruptedInVain(): void {
    this.#interruption = undefined;
  }

  /** Its client has ended the wait, with CLIENT UNBLOCK; a node that stops does so, too. */
  get isGivenUp(): boolean {
    const why = this.#interruption;
    return why === null || (why !== undefined && isError(why) && why.text.startsWith("UNBLOCKED "));
  }

  get interrupted(): boolean {
    return this.#interruption !== undefined;
  }

  /** For the table: tells the client. */
  answer(reply: Reply): void {
    this.answered = true;
    const sink = this.#sink;
    this.#sink = null;
    if (this.queued) sink?.trace?.reached("waited", { group: this.group });
    if (sink !== null) sink.resolve(this.#interruption ?? reply);
  }

  get trace(): RequestTrace | null {
    return this.#sink?.trace ?? null;
  }

  get takes(): boolean {
    return this.element !== null;
  }

  get hasClient(): boolean {
    return this.#sink !== null;
  }

  get isAbandoned(): boolean {
    return this.#sink === null || this.#sink.isAbandoned === true;
  }
}
