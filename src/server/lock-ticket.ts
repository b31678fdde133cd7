/**
 * LOCK.TICKET with WAIT, or of a user who may not name every key: asks again after each news of the ticket while it is
 * pending, and at last.
 */
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { LockPlan, TicketCheck } from "../commands/plan.ts";
import { ticketId } from "../machine/locks/ticket-id.ts";
import type { LockRequest } from "../router/lock-request.ts";
import type { LockSession } from "../router/lock-session.ts";
import type { Replica } from "../replica/replica.ts";
import type { RoutedSink } from "../router/lane.ts";
import type { Blocker } from "./connection.ts";
import type { LockWaitParts } from "./lock-watch.ts";

type TicketPlan = Extract<LockPlan, { kind: "lock-ticket" }>;

export class TicketWait implements Blocker {
  readonly #replica: Replica;
  readonly #session: LockSession;
  readonly #plan: TicketPlan;
  #sink: RoutedSink | null;
  readonly #stopWatching: () => void;
  readonly #stopTimer: () => void;
  readonly #stopListening: () => void;
  /** The request in flight; it may claim a grant. */
  #asking: LockRequest | null = null;
  #isAsking = false;
  /** There was news since the group was asked. */
  #news = false;
  #timeOver = false;
  /** The permission check that must pass before the group is asked again. */
  #check: TicketCheck | undefined;
  /** The error for a ticket that is still pending when this node stops; null before that. */
  #stopped: ErrorReply | null = null;

  /** Begins at once; `sink` gets the map of the ticket, nil for one that is not known, or an error. */
  constructor(
    parts: LockWaitParts & { readonly session: LockSession },
    plan: TicketPlan,
    sink: RoutedSink,
  ) {
    this.#replica = parts.replica;
    this.#session = parts.session;
    this.#plan = plan;
    this.#sink = sink;
    const { group, operation, waitMs } = plan;
    // News that come while the group is being asked are not missed.
    this.#stopWatching = this.#replica.locks.watchTicket(
      { group, ticket: operation.ticket },
      () => {
        this.#news = true;
        this.#ask();
      },
    );
    this.#stopTimer = parts.scheduler.after(waitMs, () => {
      this.interrupt(null);
    });
    this.#stopListening = this.#replica.locks.whenStopping((told) => {
      this.#stopped = told;
      // A grant that is being claimed is told: it would be lost else.
      if (!this.#isAsking) this.#end(told);
    });
    this.recheck(plan.check);
  }

  /** Claims nothing more until the user's permission for the ticket's key is confirmed. */
  recheck(check: TicketCheck | undefined): void {
    this.#check = check;
    this.#news = true;
    this.#ask();
  }

  /** Its place in the queue is that of now, not of when it was asked last. */
  interrupt(error: ErrorReply | null): void {
    if (error !== null) {
      this.#giveUp(error);
      return;
    }
    this.#timeOver = true;
    this.#ask();
  }

  gone(): void {
    this.#giveUp(null);
  }

  /** A user who may not have the ticket neither claims it nor learns anything of it. */
  #askAfter({ operation, refusal }: TicketCheck): void {
    this.#isAsking = true;
    const {
      group,
      operation: { ticket },
    } = this.#plan;
    this.#replica.routing.router.send(group, operation, "readBehindWrites", {
      context: { lane: this.#sink?.context?.lane },
      anchor: { db: 0, key: "", ticket: ticketId(group, ticket) },
      resolve: (key) => {
        this.#isAsking = false;
        if (this.#sink === null) return;
        const reply = refusal(key);
        if (reply === undefined) this.#ask();
        else this.#end(reply);
      },
    });
  }

  #ask(): void {
    if (this.#isAsking || this.#sink === null) return;
    const check = this.#check;
    this.#check = undefined;
    if (check !== undefined) {
      this.#askAfter(check);
      return;
    }
    this.#isAsking = true;
    this.#news = false;
    const { group, operation } = this.#plan;
    const { ticket } = operation;
    this.#asking = this.#replica.locks.requests.claim(
      this.#session,
      { group, ticket },
      {
        context: { lane: this.#sink.context?.lane },
        resolve: (reply) => {
          this.#isAsking = false;
          if (!isPending(reply)) this.#end(reply);
          else if (this.#timeOver || this.#stopped !== null) this.#end(this.#stopped ?? reply);
          else if (this.#news) this.#ask();
        },
      },
    );
  }

  /** Nobody is told any more what it claims, which is given back. */
  #giveUp(reply: Reply): void {
    if (this.#isAsking) this.#asking?.gone();
    this.#end(reply);
  }

  #end(reply: Reply): void {
    this.#stopListening();
    this.#stopWatching();
    this.#stopTimer();
    const sink = this.#sink;
    this.#sink = null;
    if (sink !== null) sink.resolve(reply);
  }
}

/** True when a ticket's map says that it waits still. */
function isPending(reply: Reply): boolean {
  if (typeof reply !== "object" || reply === null || !("kind" in reply)) return false;
  if (reply.kind !== "map") return false;
  return reply.entries.some(([field, value]) => field === "state" && value === "pending");
}
