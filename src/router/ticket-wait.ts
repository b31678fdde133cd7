/**
 * LOCK.TICKET with WAIT, or for a user whose access to keys is restricted. While the ticket is pending, it is claimed
 * again after each event about it, and once more at the deadline so that the reply has the current queue position.
 *
 *     idle ──event, deadline──▶ [checking ──allowed──▶] claiming ──granted, ended, error──▶ reply
 *       ▲─────────────────────────────────still pending────┘
 */
import type { GroupId } from "../base/ids.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { LockPlan, TicketCheck } from "../commands/plan.ts";
import * as errors from "../group/error-replies.ts";
import { ticketId } from "../machine/locks/tickets/ticket-id.ts";
import { BlockedRequest } from "./blocked-request.ts";
import type { BlockedTable } from "./blocked-table.ts";
import type { RoutedSink } from "./lane.ts";
import { aboutTicket } from "./lane.ts";
import type { NodeContext } from "./node-context.ts";
import { ticketState } from "./lock-replies.ts";
import type { LockRequestTracker } from "./lock-request-tracker.ts";
import type { LockRequest } from "./lock-request.ts";
import type { LockSession } from "./lock-session.ts";

export type TicketPlan = Extract<LockPlan, { kind: "lock-ticket" }>;

/** The action to take if the ticket is still pending. A later value overrides an earlier one. */
const IF_PENDING = ["wait", "claim-again", "reply", "stop"] as const;
type IfPending = (typeof IF_PENDING)[number];

type State =
  | { readonly kind: "idle" }
  /** The ticket's key is being read, to check the user's permission. */
  | { readonly kind: "checking"; readonly ifPending: IfPending }
  | { readonly kind: "claiming"; readonly ifPending: IfPending };

/** The services that a ticket wait uses: see `LockService`. */
interface TicketHost {
  readonly context: NodeContext;
  readonly blocked: BlockedTable;
  readonly requests: LockRequestTracker;
}

export class TicketWait extends BlockedRequest {
  readonly #host: TicketHost;
  readonly #session: LockSession;
  readonly #name: { readonly group: GroupId; readonly ticket: number };
  #state: State = { kind: "idle" };
  /** The permission check that must pass before the next claim. */
  #check: TicketCheck | undefined;
  #lastClaim: LockRequest | null = null;

  /** Starts the wait. `sink` receives the ticket's map, nil for an unknown ticket, or an error. */
  constructor(
    host: TicketHost,
    session: LockSession,
    plan: TicketPlan & { readonly db?: number },
    sink: RoutedSink,
  ) {
    super(sink);
    this.#host = host;
    this.#session = session;
    this.#name = { group: plan.group, ticket: plan.operation.ticket };
    // Subscribe first, so that no event is missed while the first claim is in flight.
    const about = { ticket: ticketId(plan.group, plan.operation.ticket) };
    const filter = { kinds: ["wait-ended", "gap"], about, stage: "answer" } as const;
    const unsubscribe = host.context.events.subscribe(filter, () => this.#wake("claim-again"));
    host.blocked.addPoll(this, plan.db ?? 0, unsubscribe);
    host.blocked.setDeadline(this, plan.waitMs);
    this.recheck(plan.check);
  }

  /** Claims nothing more until `check` has confirmed the user's permission for the ticket's key. */
  recheck(check: TicketCheck | undefined): void {
    this.#check = check;
    this.#wake("claim-again");
  }

  expire(): void {
    this.#wake("reply");
  }

  interrupt(error: ErrorReply | null): void {
    if (error === null) this.expire();
    else this.#giveUp(error);
  }

  gone(): void {
    this.#giveUp(null);
  }

  /** At shutdown, waits for a claim in flight, because the client would otherwise lose its lock. */
  stop(): void {
    if (this.#state.kind === "idle") this.#end(errors.WAIT_STOPPED);
    else this.#wake("stop");
  }

  #wake(ifPending: IfPending): void {
    const state = this.#state;
    if (state.kind === "idle") this.#send(ifPending);
    else if (IF_PENDING.indexOf(ifPending) > IF_PENDING.indexOf(state.ifPending)) {
      this.#state = { kind: state.kind, ifPending };
    }
  }

  /** Sends the permission check if one is due, and otherwise a claim. */
  #send(ifPending: IfPending): void {
    if (!this.hasClient) return;
    const check = this.#check;
    this.#check = undefined;
    const context = { lane: this.lane, client: this.client };
    if (check === undefined) {
      this.#state = {
        kind: "claiming",
        ifPending: ifPending === "claim-again" ? "wait" : ifPending,
      };
      const resolve = (reply: Reply): void => this.#claimed(reply);
      this.#lastClaim = this.#host.requests.claim(this.#session, this.#name, { context, resolve });
      return;
    }
    this.#state = { kind: "checking", ifPending };
    const { group, ticket } = this.#name;
    const resolve = (key: Reply): void => this.#checked(check, key);
    const sink = aboutTicket(ticketId(group, ticket), { context, resolve });
    this.#host.context.router.send(group, check.operation, "readBehindWrites", sink);
  }

  /** A user without permission neither claims the ticket nor learns anything about it. */
  #checked(check: TicketCheck, key: Reply): void {
    const ifPending = this.#becomeIdle();
    if (!this.hasClient) return;
    const refusal = check.refusal(key);
    if (refusal === undefined) this.#send(ifPending);
    else this.#end(refusal);
  }

  #claimed(reply: Reply): void {
    const ifPending = this.#becomeIdle();
    if (ticketState(reply) !== "pending" || ifPending === "reply") this.#end(reply);
    else if (ifPending === "stop") this.#end(errors.WAIT_STOPPED);
    else if (ifPending === "claim-again") this.#send(ifPending);
  }

  #becomeIdle(): IfPending {
    const state = this.#state;
    this.#state = { kind: "idle" };
    return state.kind === "idle" ? "wait" : state.ifPending;
  }

  /**
   * Ends the wait. If a claim in flight succeeds, the client will not learn of it, so the lock is released after
   * the grace period.
   */
  #giveUp(reply: Reply): void {
    this.#lastClaim?.gone();
    this.#end(reply);
  }

  #end(reply: Reply): void {
    this.#host.blocked.endPoll(this, reply);
  }
}
