/**
 * Lock requests of this node's clients are kept by number, from the command to the answer.
 *
 *     ask ─▶ asked ──reply QUEUED──▶ queued ──the leader tells its end──▶ answered
 *              │ └──────reply: granted at once, nil, an error─────────▶ answered
 *              └──────────────────────┴─ client gone, interrupted, too late ────▶ withdrawn
 *
 * The leader that applies the entry tells this node what a wait has come to. That may get lost, with the leader or on
 * the way: so this node asks about its requests by their numbers, at once when another node leads or the link is new,
 * else now and then. A request that is withdrawn may have been granted meanwhile; a withdrawal gives such a grant
 * back, see `lock-withdraw`. A ticket that was claimed is given back later: a client that has it may ask for it
 * again, and keeps it then.
 *
 * After a pause of this process, or of the network, what the leader has told in the meantime comes first and looks as
 * if it had just happened, while its lease is over by now. So a grant that is heard late is asked about, too.
 *
 * Group time stands still while a group has no leader, but a client's patience does not: a request is
 * answered by this node's own clock when its wait and the time of a request are over.
 */
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import { Heap } from "../base/heap.ts";
import { keySlot } from "../base/key-slots.ts";
import {
  LOCK_REQUESTS_ASKED_MAX,
  LOCK_REQUESTS_CONNECTION_MAX,
  LOCK_REQUESTS_MAX,
} from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { elementOperation, putBackOperation } from "../machine/locks/elements.ts";
import type { RequestState, WaitEnd } from "../machine/locks/find-request.ts";
import { lookUpOperation, requestStates } from "../machine/locks/find-request.ts";
import type { LockOutcome } from "../machine/locks/lock-event.ts";
import type { Asker, LockWithdrawOperation } from "../machine/locks/lock-operation.ts";
import { acquireAllOperation, acquireOperation } from "../machine/locks/lock-operation.ts";
import { giveUpOperation } from "../machine/locks/release.ts";
import { ticketId } from "../machine/locks/ticket-id.ts";
import type { Operation } from "../machine/operation.ts";
import { isQueued } from "../machine/results.ts";
import type { WaitAnswerMessage } from "../wire/peer-messages.ts";
import type { LockSessions } from "./connection-sessions.ts";
import type { LockContext } from "./lock-context.ts";
import * as errors from "../group/error-replies.ts";
import { groupBy } from "../base/group-by.ts";
import type { LockCleanups } from "./lock-cleanups.ts";
import { isUnknown } from "../group/reply-outcome.ts";
import type { LockRequestOperation } from "./lock-request.ts";
import { isWait, LockRequest } from "./lock-request.ts";
import type { LockSession } from "./lock-session.ts";
import type { RoutedSink } from "./lane.ts";
import { NO_GROUP } from "./routes.ts";

/** The time since which news of a group's leader may be old. */
interface Lateness {
  readonly sinceMs: Millis;
  /** The last request that was made before this node heard of it: later ones are answered behind what is old. */
  readonly number: number;
  readonly tick: number;
}

export class LockRequestTable {
  readonly #context: LockContext;
  readonly #cleanups: LockCleanups;
  readonly #sessions: LockSessions;
  /**
   * Requests that wait, by number; first the one about which the group was not asked for longest. One for an element
   * whose client has gone stays until the group has told what it was given.
   */
  readonly #waiting = new Map<number, LockRequest>();
  readonly #byEnd = new Heap<LockRequest>((a, b) =>
    a.endsTick === b.endsTick ? a.number < b.number : a.endsTick < b.endsTick,
  );
  readonly #late = new Map<GroupId, Lateness>();
  /** Pops whose element was delivered or put back. The command's reply and a lookup may both report that element. */
  readonly #settledPops = new WeakSet<LockRequest>();
  #lastNumber = 0;
  /** Answers that came up to this tick, or should have, may have got lost. */
  #lostTick = -1;

  constructor(context: LockContext, cleanups: LockCleanups, sessions: LockSessions) {
    this.#context = context;
    this.#cleanups = cleanups;
    this.#sessions = sessions;
  }

  /** How many clients wait for their turn. */
  get size(): number {
    return this.#waiting.size;
  }

  /**
   * Asks for one or several locks in the name of a session; `group` is what the routes say of them. `sink` gets the
   * answer: of the machine, or why nobody asked, or that nobody knows. The fields of `Asker` are filled in here.
   */
  ask(
    session: LockSession,
    what: { readonly group: GroupId; readonly operation: LockRequestOperation },
    sink: RoutedSink,
  ): LockRequest | null {
    const { operation } = what;
    const isFull = this.#waiting.size >= LOCK_REQUESTS_MAX || this.#cleanups.full;
    if (isWait(operation) && (isFull || session.requests.size >= LOCK_REQUESTS_CONNECTION_MAX)) {
      sink.resolve(errors.TOO_MANY_LOCK_REQUESTS);
      return null;
    }
    const request = this.#add(session, what.group === NO_GROUP ? 0 : what.group, operation, sink);
    const { tick, timings, requestTicks } = this.#context;
    request.askedTick = tick;
    if (request.waits) {
      request.endsTick = tick + Math.ceil(operation.waitMs / timings.tickMs) + requestTicks;
      this.#waiting.set(request.number, request);
      this.#byEnd.push(request);
    }
    if (leavesSomething(operation, session.resumable)) session.touched.add(request.group);
    this.#write(what.group, askedBy(operation, this.#askerOf(request)), request);
    return request;
  }

  /**
   * Asks what has become of a ticket, and claims what it was granted, in the name of a session. A claim
   * whose answer finds no client, or is not known, is given back after the grace, unless somebody was
   * told of the grant meanwhile.
   */
  claim(
    session: LockSession,
    { group: issuer, ticket }: { readonly group: GroupId; readonly ticket: number },
    sink: RoutedSink,
  ): LockRequest {
    const group = this.#context.routes.knows(issuer) ? issuer : 0;
    const request = this.#add(session, group, ticketId(issuer, ticket), sink);
    const claimer = this.#askerOf(request);
    this.#write(issuer, { kind: "lock-ticket", ticket, claimer }, request);
    return request;
  }

  #add(
    session: LockSession,
    group: GroupId,
    what: LockRequestOperation | number,
    sink: RoutedSink,
  ): LockRequest {
    this.#lastNumber += 1;
    const request = new LockRequest(this, { number: this.#lastNumber, group, session }, what, sink);
    session.requests.add(request);
    session.asked(group);
    return request;
  }

  /** Sends an operation to the group that has the lock which the sink is anchored at. */
  #write(group: GroupId, operation: Operation, sink: RoutedSink): void {
    this.#context.routing.router.send(group, operation, "write", sink);
  }

  #askerOf({ session, number }: LockRequest): Asker {
    const { self, boot } = this.#context;
    return { session: session.id, node: self, boot, request: number, address: session.address };
  }

  /** The group has answered the operation of a request. */
  replied(request: LockRequest, reply: Reply): void {
    this.#take(request, reply);
    request.session.replied(request.askedGroup);
  }

  #take(request: LockRequest, reply: Reply): void {
    if (isQueued(reply)) {
      request.queued = true;
      // A command that was sent again has its first answer, however long the wait has been over.
      if (request.wasUnknown) this.#askAbout([request]);
      return;
    }
    const late = this.#lateness(request);
    if (request.answered) this.#putBack(request, reply, 0);
    else if (isUnknown(reply)) this.#outcomeIsUnknown(request, reply);
    else if (isNegative(reply) || (request.claims && !isClaimed(reply)))
      this.#answerClient(request, reply);
    else if (late !== undefined && request.waits && !request.takes) {
      request.doubtful = { reply, sinceMs: late.sinceMs };
      // Its owner may have had the lock before: then it is held as it asked this time.
      this.#tellWhatIsLeft(request, errors.WAIT_UNKNOWN);
    } else this.#granted(request, reply);
  }

  /** Nobody here knows of the command of a request; whoever leads may know that it waits, or has its lock. */
  #outcomeIsUnknown(request: LockRequest, reply: Reply): void {
    if (request.queued) return;
    const canAsk = request.waits && this.#context.group(request.group).leader !== 0;
    if (canAsk && request.refusal === null) {
      request.refusal = reply;
      this.#askAbout([request]);
    } else this.#undo(request, reply);
  }

  /** The leader of a group tells what a wait has come to. */
  told(from: NodeId, end: WaitAnswerMessage): void {
    const request = this.#find(end.group, end);
    if (request === null) return;
    request.queued = true;
    const late = this.#lateness(request);
    const isOfLeader = from === this.#context.group(end.group).leader && end.isCurrent;
    if (!isGrant(request, end) || (isOfLeader && late === undefined)) {
      this.#ended(request, end);
      return;
    }
    if (isOfLeader && late !== undefined) {
      request.doubtful = { reply: end.reply, sinceMs: late.sinceMs };
    }
    this.#askAbout([request]);
  }

  /** This node has applied an entry of an older level that decided about a wait: no leader tells of it. */
  found(group: GroupId, end: LockOutcome): void {
    const request = end.node === this.#context.self ? this.#find(group, end) : null;
    if (request === null) return;
    if (isGrant(request, end) && this.#late.has(group)) this.#undo(request, errors.WAIT_DOUBTFUL);
    else this.#ended(request, end);
  }

  /** The lateness that an answer to a request may have; undefined for one that is of now. */
  #lateness({ group, number }: LockRequest): Lateness | undefined {
    const late = this.#late.get(group);
    return late !== undefined && number <= late.number ? late : undefined;
  }

  /** The request that a group tells of, and so has had last. */
  #find(
    group: GroupId,
    { boot, request: number }: LockOutcome | WaitAnswerMessage,
  ): LockRequest | null {
    // Requests of an earlier start of this node had the same numbers.
    if (boot !== this.#context.boot) return null;
    const request = this.#waiting.get(number) ?? null;
    if (request !== null) request.group = group;
    return request;
  }

  /** A wait is over: its client is told, unless that was answered otherwise. */
  #ended(request: LockRequest, end: WaitEnd): void {
    const { reply, elsewhere, endsMs } = end;
    if (request.answered) {
      this.#forget(request);
      this.#putBack(request, reply, endsMs);
      return;
    }
    request.queued = true;
    request.elsewhere = elsewhere;
    if (request.takes && reply !== null) request.interruptedInVain();
    if (isGrant(request, end)) this.#granted(request, reply);
    else this.#answerClient(request, reply);
  }

  /**
   * What the leader of a group says may be old: it was not heard since `sinceMs`, or this process did not run.
   * That is over when it has answered a question that was asked later.
   */
  heardLate(group: GroupId, sinceMs: Millis): void {
    // Any request may have moved to this group meanwhile.
    const requests = [...this.#waiting.values()];
    if (requests.length === 0) return;
    const earlier = this.#late.get(group);
    const isOpen = earlier !== undefined && requests.some(({ number }) => number <= earlier.number);
    const before = isOpen ? earlier.sinceMs : Infinity;
    const { tick } = this.#context;
    this.#late.set(group, { sinceMs: Math.min(before, sinceMs), number: this.#lastNumber, tick });
    this.askAboutAll();
  }

  /** Answers of leaders may have got lost: from the next tick on all is asked about that waits, in portions. */
  askAboutAll(): void {
    this.#lostTick = this.#context.tick;
  }

  /** Asks what has become of requests of one group. */
  #askAbout(requests: readonly LockRequest[]): void {
    const { tick } = this.#context;
    for (const request of requests) {
      request.askedTick = tick;
      if (this.#waiting.delete(request.number)) this.#waiting.set(request.number, request);
    }
    const [first] = requests;
    if (first === undefined) return;
    const { group } = first;
    const { self: node, boot } = this.#context;
    const late = this.#late.get(group);
    const names = requests.map(({ session, number, db, key }) => ({
      session: session.id,
      request: number,
      slot: keySlot(db, key),
    }));
    const wereQueued = requests.map(({ queued }) => queued);
    this.#context.read(group, lookUpOperation({ node, boot }, names), {
      resolve: (reply) => {
        const lateSince = this.#late.get(group);
        const isLate = lateSince !== undefined && lateSince !== late;
        // Without an answer, or where that may be late itself, it is asked again; and while this node finds out by
        // its log, which may come behind the answer.
        if (isError(reply) || isLate || this.#isByLog(group)) {
          for (const request of requests) this.#refuse(request);
          return;
        }
        this.#late.delete(group);
        const states = requestStates(reply);
        const moved = requests.filter(
          (one, index) => one.group === group && states[index] === "moved",
        );
        states.forEach((state, index) => {
          const request = requests[index];
          // Another group has told of it since, which is newer.
          if (request?.group !== group) return;
          // The group may have looked before the command came, whose reply has overtaken this one.
          if (state === "unknown" && request.queued && wereQueued[index] === false)
            this.askAboutAll();
          else this.#answered(request, state);
        });
        this.#askAbout(requests.slice(states.length).filter((request) => request.group === group));
        this.#askByGroup(moved.filter((request) => request.group !== group));
      },
    });
  }

  /** The group says what has become of a request. */
  #answered(request: LockRequest, state: RequestState): void {
    if (!this.#waiting.has(request.number)) return;
    if (state === "moved") {
      const group = this.#context.routes.groupOf(request.db, request.key);
      // This node has yet to learn where it is.
      if (group === NO_GROUP || group === request.group) this.askAboutAll();
      else request.group = group;
      return;
    }
    if (state !== "unknown") request.refusal = null;
    if (state === "waiting") request.queued = true;
    else if (state === "unknown") this.#isUnknown(request);
    // Those that the owner held before came of other requests: the group cannot tell of them.
    else if (state.keys < request.keys && isGrant(request, state))
      this.#undo(request, errors.WAIT_UNKNOWN);
    else this.#ended(request, state);
  }

  /** Nothing is left of a request that waited; one whose command is on its way still may come. */
  #isUnknown(request: LockRequest): void {
    request.wasUnknown = true;
    this.#refuse(request);
    if (!request.queued || !this.#waiting.has(request.number)) return;
    if (request.takes) {
      if (this.#context.routes.hasMoved) this.#findElement(request);
      else this.#elementIsLost(request);
    } else if (request.endsTick - this.#context.requestTicks <= this.#context.tick) {
      this.#answerClient(request, null);
    } else if (!request.interrupted) {
      request.doubtful = null;
      request.interrupt(errors.WAIT_LOST);
    }
  }

  /** The answer to a wait for an element stays in the group that gave it, which its key may have passed through unseen. */
  #findElement(request: LockRequest): void {
    const { self: node, boot } = this.#context;
    const name = { session: request.session.id, request: request.number };
    this.#context.routing.everyGroup.send(lookUpOperation({ node, boot }, [name]), {
      resolve: (replies) => {
        if (!this.#waiting.has(request.number) || replies.some(isError)) return;
        const states = replies.flatMap(requestStates);
        const group = states.findIndex((state) => state !== "unknown");
        const state = states[group];
        if (state === undefined) {
          this.#elementIsLost(request);
          return;
        }
        request.group = group;
        this.#answered(request, state);
      },
    });
  }

  #elementIsLost(request: LockRequest): void {
    request.interruptedInVain();
    this.#answerClient(request, errors.ELEMENT_LOST);
  }

  /** Nobody knows of a request's command, nor could anybody tell what has become of it. */
  #refuse(request: LockRequest): void {
    if (request.refusal !== null && !request.answered) this.#undo(request, request.refusal);
  }

  /** Tells of a grant although nobody was asked whether it is so still; one that may be over is given back. */
  #tellWhatIsLeft(request: LockRequest, refusal: Reply): void {
    const reply = this.#leftOf(request);
    if (reply === null) this.withdraw(request, refusal);
    else this.#granted(request, reply);
  }

  /** The doubtful grant of a request with what is left of its lease at least; null where it may be over. */
  #leftOf({ doubtful, bound }: LockRequest): Reply {
    if (doubtful === null) return null;
    const lateMs = Math.ceil(this.#context.clock.boottimeMs() - doubtful.sinceMs);
    // By then the others may have ended the sessions of this node, and what is bound to them.
    if (bound && lateMs >= this.#context.timings.sessionTimeoutMs) return null;
    return grantAfter(doubtful.reply, lateMs);
  }

  /** A snapshot has taken the place of a group's state: with an older level, nobody tells of what ended before it. */
  installed(group: GroupId): void {
    if (!this.#isByLog(group)) return;
    for (const request of [...this.#waiting.values()]) {
      if (request.group === group && request.queued) request.interrupt(errors.WAIT_LOST);
    }
  }

  /** Answers those whose time is over, and asks about those of which nothing was heard for a while. */
  tick(): void {
    const { tick, requestTicks } = this.#context;
    for (let first = this.#byEnd.peek(); first !== null; first = this.#byEnd.peek()) {
      if (first.endsTick > tick) break;
      // A grant to an interrupted request is being given back.
      if (first.takes) this.withdraw(first, errors.POP_UNKNOWN);
      else if (first.doubtful === null || first.interrupted)
        this.withdraw(first, errors.WAIT_UNKNOWN);
      else this.#tellWhatIsLeft(first, errors.WAIT_DOUBTFUL);
    }
    for (const [group, late] of this.#late) {
      // No answer to a question counts below that level.
      if (this.#isByLog(group) && late.tick + requestTicks <= tick) this.#late.delete(group);
    }
    this.#askAgain();
  }

  #askAgain(): void {
    const { tick, timings } = this.#context;
    const retryTicks = Math.ceil(timings.forwardRetryMs / timings.tickMs);
    const lastTick = Math.max(this.#lostTick, tick - retryTicks);
    const due: LockRequest[] = [];
    for (const request of this.#waiting.values()) {
      if (request.askedTick > lastTick || due.length === LOCK_REQUESTS_ASKED_MAX) break;
      due.push(request);
    }
    this.#askByGroup(due);
  }

  #askByGroup(all: readonly LockRequest[]): void {
    for (const requests of groupBy(all, ({ group }) => group).values()) this.#askAbout(requests);
  }

  /** Answers a request and takes it, and what it was or will be granted, back. */
  withdraw(request: LockRequest, reply: Reply): void {
    this.#answerClient(request, reply);
    if (request.takes) this.#waiting.set(request.number, request);
    this.#takeBack(request, this.#withdrawal(request), (found) => {
      if (found === 0) this.#askWhatItGot(request);
      else this.#forget(request);
    });
  }

  /** A request was withdrawn after its end: of an element that it was given the group tells. */
  #askWhatItGot(request: LockRequest): void {
    if (!this.#waiting.has(request.number)) return;
    request.queued = true;
    this.#askAbout([request]);
  }

  /**
   * Puts back an element that no client has received. This happens at most once: if its own outcome is unknown, the
   * element may be lost, as with a node that dies.
   */
  #putBack(request: LockRequest, reply: Reply, endsMs: Millis): void {
    const { group, element, anchor } = request;
    const timeOf = { group, nowMs: this.#context.group(group).machine.nowMs };
    const operation = element === null ? null : putBackOperation(element, reply, endsMs, timeOf);
    if (operation === null || this.#settledPops.has(request)) return;
    this.#settledPops.add(request);
    this.#cleanups.do(group, operation, { anchor, atMostOnce: true });
  }

  /** Ends a wait; what the group says to that decides what the client is told. */
  interrupt(request: LockRequest): void {
    const withdrawal = this.#withdrawal(request);
    const { level } = this.#context.group(request.group).machine;
    const isGivenUp = request.isGivenUp && level >= FEATURES.givenUpTogether;
    this.#takeBack(request, isGivenUp ? giveUpOperation(withdrawal) : withdrawal, (found) => {
      if (request.takes && found === 0) {
        this.#askWhatItGot(request);
        return;
      }
      // Its owner had the lock before, and has it still, as it asked this time: it is told so.
      const reply = found === 0 ? this.#leftOf(request) : null;
      if (reply !== null) request.interruptedInVain();
      this.#answerClient(request, reply);
    });
  }

  /** Takes back a request that may wait, or will, or holds already: nobody here can tell. */
  #undo(request: LockRequest, reply: Reply): void {
    if (!request.claims) {
      this.withdraw(request, reply);
      return;
    }
    this.#answerClient(request, reply);
    // Its client was told to look, and finds what its ticket was granted.
    this.#withdrawAfterGrace(request);
  }

  #granted(request: LockRequest, reply: Reply): void {
    // The withdrawal is on its way and gives the grant back; its client is told then.
    if (request.interrupted) {
      request.doubtful = { reply, sinceMs: this.#context.clock.boottimeMs() };
      return;
    }
    if (request.hasClient) {
      this.#answerClient(request, reply);
      return;
    }
    this.#forget(request);
    request.answered = true;
    if (!this.#isKept(request)) this.#withdrawAfterGrace(request);
  }

  /**
   * True when a grant stays that no client was told of here: it ends with the session by itself, or the client
   * has come back over another connection, and is answered with it when it asks again.
   */
  #isKept({ claims, bound, elsewhere, session }: LockRequest): boolean {
    return !claims && (bound || elsewhere || this.#sessions.isOpen(session.id));
  }

  #answerClient(request: LockRequest, reply: Reply): void {
    this.#forget(request);
    if (request.answered) return;
    if (request.takes && Array.isArray(reply) && !request.interrupted)
      this.#settledPops.add(request);
    request.answer(reply);
  }

  #forget(request: LockRequest): void {
    request.session.requests.delete(request);
    if (this.#waiting.delete(request.number) && !request.answered) this.#byEnd.remove(request);
  }

  #withdrawAfterGrace(request: LockRequest): void {
    const { askedGroup: group, session: behind } = request;
    const { sessionGraceMs, tickMs } = this.#context.timings;
    const delayTicks = Math.max(1, Math.ceil(sessionGraceMs / tickMs));
    this.#cleanups.do(group, this.#withdrawal(request), { behind, delayTicks, anchor: request });
  }

  /** Sends a withdrawal behind the request's own command, to the group that has its locks by then. */
  #takeBack(request: LockRequest, operation: Operation, done: (found: Reply) => void): void {
    const { askedGroup: group, session: behind } = request;
    this.#cleanups.do(group, operation, { done, behind, anchor: request });
  }

  #withdrawal({ session, number }: LockRequest): LockWithdrawOperation {
    const { self, boot } = this.#context;
    return { kind: "lock-withdraw", session: session.id, node: self, boot, request: number };
  }

  /** True below the level from which leaders answer: each node finds out by its own copy of the log. */
  #isByLog(group: GroupId): boolean {
    return this.#context.group(group).machine.level < FEATURES.leaderAnswers;
  }
}

/** A grant with what is left of its lease so much later; null when that is over. Other replies stay as they are. */
export function grantAfter(reply: Reply, laterMs: Millis): Reply {
  if (!Array.isArray(reply)) return reply;
  const [what = null, remainingMs, ...holds] = reply as readonly Reply[];
  if (typeof remainingMs !== "number" || remainingMs < 0) return reply;
  return remainingMs <= laterMs ? null : [what, remainingMs - laterMs, ...holds];
}

/** The operation of a request, as the log has it. */
function askedBy(operation: LockRequestOperation, asker: Asker): Operation {
  if (operation.kind === "element") return elementOperation(operation, asker);
  return operation.kind === "lock-acquire"
    ? acquireOperation(operation, operation, asker)
    : acquireAllOperation(operation, operation, asker);
}

/** True when something of a session may stay in the group behind the answer to an operation. */
function leavesSomething(operation: LockRequestOperation, resumable: boolean): boolean {
  if (operation.kind === "element") return false;
  if (operation.bind || (resumable && operation.waitMs > 0)) return true;
  return operation.kind === "lock-acquire" && operation.async;
}

/** True when the map of a ticket says that its grant is claimed. */
function isClaimed(reply: Reply): boolean {
  if (typeof reply !== "object" || reply === null || !("kind" in reply)) return false;
  if (reply.kind !== "map") return false;
  return reply.entries.some(([field, value]) => field === "state" && value === "claimed");
}

/** True when a wait has come to a lock, which may have a lease. */
function isGrant(request: LockRequest, { reply }: Pick<WaitEnd, "reply">): boolean {
  return !request.takes && !isNegative(reply);
}

/** True when an answer says that nothing was granted. */
function isNegative(reply: Reply): boolean {
  return reply === null || isError(reply);
}
