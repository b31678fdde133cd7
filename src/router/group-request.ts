/**
 * The life cycle that lock requests and blocking pops share. `wait-reply.ts` chooses every reply.
 *
 *     waiting ── the group decides ────────────────────────────────────────▶ answered
 *        │                                                                     ▲  ▲
 *        ├── UNBLOCK, shutdown, lost notification ─▶ cancelling ── outcome ────┘  │
 *        └── disconnect, deadline, failed command ───────┴── withdrawal ──────────┘
 *
 * A *cancellation* asks the group to end the request, and waits for its report. A *withdrawal* ends the request in the
 * same way, but after the client has left or has received UNKNOWN.
 *
 * Another node may deliver the result of a request with a name, so only {@link WaitUndo} may end such a request.
 */
import { assert } from "../base/assert.ts";
import { NOT_IN_HEAP } from "../base/collections/heap.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import type { GroupId } from "../base/ids.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import * as errors from "../group/error-replies.ts";
import type { RequestTrace } from "../group/request-trace.ts";
import type { RequestState, WaitEnd } from "../machine/locks/find-request.ts";
import type { LockWithdrawOperation } from "../machine/locks/lock-operation.ts";
import { isQueued } from "../machine/replies/results.ts";
import { BlockedRequest } from "./blocked-request.ts";
import type { BlockedTable, Wait } from "./blocked-table.ts";
import type { LockSessions } from "./connection-sessions.ts";
import type { Anchor, ClientContext, RoutedSink } from "./lane.ts";
import type { LockCleanups } from "./lock-cleanups.ts";
import type { LockRequestOperation } from "./lock-replies.ts";
import { isWait } from "./lock-replies.ts";
import type { LockSession } from "./lock-session.ts";
import type { NodeContext } from "./node-context.ts";
import type { PopDeliveries } from "./pop-deliveries.ts";
import { hasReceipt } from "./resends.ts";
import type { Ending } from "./wait-reply.ts";
import { chooseReply } from "./wait-reply.ts";
import { WaitUndo } from "./wait-undo.ts";

/** The services that a request uses: see `LockRequestTracker`. */
export interface RequestHost {
  readonly context: NodeContext;
  readonly table: BlockedTable<GroupRequest>;
  readonly cleanups: LockCleanups;
  readonly sessions: LockSessions;
  readonly deliveries: PopDeliveries;
  lookUp(requests: readonly GroupRequest[]): void;
  lookUpInAllGroups(request: GroupRequest, notFound: () => void): void;
}

export type RequestId = Pick<GroupRequest, "number" | "group" | "session">;

/** What this node knows about the arrival of the command in its group. */
type Progress =
  | "sent"
  /** A status check did not find the request: it has not arrived yet, or has already ended. */
  | "missed"
  /** The group has queued or granted the request. */
  | "arrived";

/** To save allocations, the object is also its command's reply receiver and context. */
export abstract class GroupRequest
  extends BlockedRequest
  implements Wait, RoutedSink, ClientContext, Anchor
{
  heapIndex = NOT_IN_HEAP;
  readonly number: number;
  readonly session: LockSession;
  /** The group to which the command was first sent. The session counts the command as in flight there. */
  readonly firstGroup: GroupId;
  /** The group that was last known to own the keys. */
  group: GroupId;
  /** The tick of the last status check, or the tick in which the command was sent. */
  lookupTick: number;
  readonly db: number = 0;
  /** The first key of the request. */
  readonly key: string = "";
  /** The id of the ticket whose grant is claimed, or 0. */
  readonly ticket: number = 0;
  /** Null unless the request came through an agent and gets a receipt. */
  readonly name: CommandName | null = null;
  /** True if the group may queue the request while the client waits. */
  readonly waits: boolean = false;
  readonly deadlineTick: number = 0;
  protected readonly host: RequestHost;
  /** Null unless the request is a named wait. */
  protected readonly undo: WaitUndo | null = null;
  #phase: "waiting" | "cancelling" | "answered" = "waiting";
  #progress: Progress = "sent";
  /** The command's UNKNOWN error, until a status check has found the request. */
  #failure: Reply = null;
  /** The reply for a cancellation that leaves nothing. */
  #cause: ErrorReply | null = null;

  /** `subject` is the operation, or the id of the ticket to claim. */
  constructor(
    host: RequestHost,
    { number, group, session }: RequestId,
    subject: LockRequestOperation | number,
    sink: RoutedSink,
  ) {
    super(sink);
    const { tick, timings, requestTicks } = host.context;
    this.host = host;
    this.number = number;
    this.session = session;
    this.firstGroup = group;
    this.group = group;
    this.lookupTick = tick;
    if (typeof subject === "number") {
      this.ticket = subject;
      return;
    }
    this.db = subject.db;
    this.key = subject.kind === "lock-acquire" ? subject.key : (subject.keys[0] ?? "");
    this.waits = isWait(subject);
    if (hasReceipt(sink.context, subject)) this.name = sink.context?.name ?? null;
    if (this.name?.attempt !== undefined) this.undo = new WaitUndo(host, this, subject, this.name);
    this.deadlineTick = tick + Math.ceil(subject.waitMs / timings.tickMs) + requestTicks;
  }

  /** Handles any reply to the command other than QUEUED. */
  protected abstract replied(reply: Reply): void;

  /** Handles a reliable report that the wait has ended. */
  abstract ended(end: WaitEnd): void;

  /** Handles the result of a status check that was sent at the boot time `askedMs`. */
  abstract lookedUp(found: Exclude<RequestState, "moved">, askedMs: number): void;

  /** Sends the cancellation, and calls {@link answer} with its outcome. `isGivenUp` is true for CLIENT UNBLOCK. */
  protected abstract sendCancellation(cause: ErrorReply | null, isGivenUp: boolean): void;

  /** Sends the withdrawal of a request without a name. */
  protected abstract sendWithdrawal(): void;

  get isQueued(): boolean {
    return this.#progress === "arrived" && !this.isFinished;
  }

  get isRepeatable(): boolean {
    return this.undo?.isRepeatable === true;
  }

  /** True once the request has left the table for good. */
  get isFinished(): boolean {
    return this.#phase === "answered";
  }

  protected get isAnswered(): boolean {
    return this.#phase === "answered";
  }

  protected get isCancelling(): boolean {
    return this.#phase === "cancelling";
  }

  /** True while only the reply to the undo of a named wait can decide the result [S9]. */
  protected get isUndoing(): boolean {
    return this.undo !== null && this.#phase === "cancelling";
  }

  afterGrantOf(_key: string, task: () => void): void {
    task();
  }

  // ── the command's sink ──────────────────────────────────────────────────────────────────────────

  get context(): ClientContext {
    return this;
  }

  get anchor(): Anchor {
    return this;
  }

  get trace(): RequestTrace | null {
    return this.clientContext?.trace ?? null;
  }

  get isAbandoned(): boolean {
    return !this.hasClient || this.clientContext?.isAbandoned === true;
  }

  sentTo(group: GroupId): void {
    if (group === this.group) return;
    this.group = group;
    if (this.session.touched.has(this.firstGroup)) this.session.touched.add(group);
  }

  resolve(reply: Reply): void {
    if (isQueued(reply)) {
      const wasMissed = this.#progress === "missed";
      this.markQueued();
      // A command that was resent receives its original reply, even if the wait has ended since.
      if (wasMissed && !this.isFinished) this.host.lookUp([this]);
    } else if (!this.isUndoing) this.replied(reply);
    this.session.replied(this.firstGroup);
  }

  // ── events from the client and the table ────────────────────────────────────────────────────────

  interrupt(error: ErrorReply | null): void {
    this.cancel(error, { isGivenUp: true });
  }

  override deny(error: ErrorReply): void {
    this.cancel(error);
  }

  gone(): void {
    this.abandon();
  }

  failedInFlight(): void {
    this.undo?.beforeReply();
    this.abandon();
  }

  leave(isSwitching: boolean): void {
    this.dropClient();
    this.#leaveToAgent(isSwitching);
  }

  /** Withdraws the request because its client cannot return. */
  abandon(): void {
    this.dropClient();
    this.withdraw(errors.WAIT_UNKNOWN);
  }

  stop(): void {
    if (this.undo === null) this.cancel(errors.WAIT_STOPPED);
    else this.#leaveToAgent(this.host.context.members.length > 1);
  }

  dismiss(): void {
    const ending = { by: "node", error: errors.STOPPED_UNKNOWN } as const;
    this.replyToClient(this.undo === null ? chooseReply(ending, null) : errors.WAIT_STOPPED);
  }

  /** The client of a named wait never sees `WAIT_STOPPED`. Its stream is dropped, and its agent resends the wait. */
  #leaveToAgent(isSwitching: boolean): void {
    if (this.undo === null || this.#phase !== "waiting") return;
    this.#finish(errors.WAIT_STOPPED);
    this.undo.unlessResent(isSwitching);
  }

  // ── progress ────────────────────────────────────────────────────────────────────────────────────

  /** Records that the group has queued the request. */
  protected markQueued(): void {
    this.#progress = "arrived";
  }

  /** Records that the command has run, so that its error no longer matters. */
  protected markFound(): void {
    this.#progress = "arrived";
    this.#failure = null;
  }

  /** Handles a command whose outcome is unknown, by asking the group's leader whether it has the request. */
  protected commandFailed(error: Reply): void {
    if (this.#progress === "arrived") return;
    if (this.waits && !this.isCancelling && this.host.context.group(this.group).summary.leader) {
      this.#failure = error;
      this.host.lookUp([this]);
    } else this.withdraw(error);
  }

  /** Handles a failed status check. If the command failed too, the client receives the command's error. */
  lookupFailed(_askedMs?: number): void {
    if (this.#failure !== null) this.withdraw(this.#failure);
  }

  /** Handles a status check that did not find the request. Returns true if the request had arrived, and so has ended. */
  protected missed(): boolean {
    if (this.#progress === "sent") this.#progress = "missed";
    if (this.#failure !== null) this.withdraw(this.#failure);
    return this.isQueued;
  }

  // ── endings ─────────────────────────────────────────────────────────────────────────────────────

  /** Cancels the request in its group. If that leaves nothing, the client receives `cause`. */
  protected cancel(cause: ErrorReply | null, { isGivenUp } = { isGivenUp: false }): void {
    if (this.#phase !== "waiting" || (this.name !== null && this.undo === null)) return;
    this.#phase = "cancelling";
    this.#cause = cause;
    this.sendCancellation(cause, isGivenUp);
  }

  /** Replies with an error that leaves the outcome open, and then ends the request in its group. */
  protected withdraw(error: Reply): void {
    // The client may have the result that a withdrawal would undo.
    if (this.isAnswered) return;
    this.answer({ by: "node", error });
    this.undo?.now();
    if (this.name === null) this.sendWithdrawal();
  }

  /** Replies to the client, unless the request has ended. */
  protected answer(ending: Ending): void {
    if (this.isAnswered) return;
    assert(ending.by !== "cancellation" || this.isCancelling, "an outcome has a cancellation");
    assert(ending.by !== "decision" || !this.isUndoing, "a result that is undone is not delivered");
    this.#finish(chooseReply(ending, this.#cause));
  }

  #finish(reply: Reply): void {
    if (this.#progress === "arrived") this.trace?.reached("waited", { group: this.group });
    this.#phase = "answered";
    this.session.requests.delete(this);
    this.host.table.removeWait(this);
    this.replyToClient(reply);
    this.finished();
  }

  /** Called after the reply. */
  protected finished(): void {}

  protected get withdrawal(): LockWithdrawOperation {
    const { self: node, boot } = this.host.context;
    return { kind: "lock-withdraw", session: this.session.id, node, boot, request: this.number };
  }
}
