/**
 * Brings each request to the group that owns its keys, also while those move.
 *
 *     send ─┬─▶ in flight ─┬─▶ answered
 *           ▼       ▲      │ "moved": it has not run [M3]
 *           waiting ┘ ◀────┘ for its slots to arrive somewhere, or to be tied
 *
 * The requests of a connection share a lane, which keeps their order: none is sent while an earlier one waits, or may
 * still come back from a group that had its slots by older routes. Their replies leave in that order in any case.
 * A request that has come back is rejected with TRYAGAIN if a later one has run on one of its slots in the meantime.
 */
import { present } from "../base/assert.ts";
import type { GroupId } from "../base/ids.ts";
import type { KeySlot, KeySlots } from "../base/key-slots.ts";
import {
  FORWARDED_BYTES_MAX,
  FORWARDED_NODE_OPERATIONS_MAX,
  SCRIPT_RERUNS_MAX,
} from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { CROSS_SLOT, NO_MOVES_YET } from "../commands/error-replies.ts";
import { FOREIGN_KEY, MOVED } from "../machine/error-replies.ts";
import { findTicketOperation } from "../machine/locks/tickets.ts";
import { guarded } from "../machine/moves/guard.ts";
import { databaseOf, needsGuard, sizeOf } from "../machine/operations/table.ts";
import type { Operation } from "../machine/operation.ts";
import { evalOperation } from "../machine/operation.ts";
import { EVERY_SLOT, isMoved, neededSlot } from "../machine/results.ts";
import type { NodeContext } from "./node-context.ts";
import * as errors from "../group/error-replies.ts";
import { InFlightLimit } from "../group/in-flight-limit.ts";
import { mayHaveFailed } from "../group/reply-outcome.ts";
import type { Departures } from "./departures.ts";
import type { EveryGroup } from "./every-group.ts";
import type { Lane, RoutedSink, Way } from "./lane.ts";
import { RoutedRequest } from "./lane.ts";
import { NO_GROUP } from "./routes.ts";
import { ScriptReach } from "./script-reach.ts";
import { isSplittable, split } from "./split.ts";
import { Ties } from "./ties.ts";

/** So many requests of a pipeline have their slots tied at once. */
const TIED_AHEAD = 256;

export class Router {
  readonly #context: NodeContext;
  readonly #everyGroup: EveryGroup;
  readonly #departures: Departures;
  readonly #reach: ScriptReach;
  /** Null where ties are switched off. */
  readonly #ties: Ties | null;
  /** Lanes in which anything waits. */
  readonly #stalled = new Set<Lane>();
  readonly #load = new InFlightLimit({
    operations: FORWARDED_NODE_OPERATIONS_MAX,
    bytes: FORWARDED_BYTES_MAX,
  });

  constructor(context: NodeContext, everyGroup: EveryGroup, departures: Departures) {
    this.#context = context;
    this.#everyGroup = everyGroup;
    this.#departures = departures;
    this.#reach = new ScriptReach(context);
    const onRefused = (slots: KeySlots, reply: Reply): void => {
      this.#refuse((request) => this.#needsTie(request, slots), reply);
    };
    this.#ties = context.options.ties === false ? null : new Ties(context, departures, onRefused);
  }

  /**
   * `group` is what the routes say of the operation just now, {@link NO_GROUP} included. One that names no key has the
   * anchor of its sink, and `group` is where its lock was as long as no slot has moved.
   */
  send(group: GroupId, operation: Operation, way: Way, sink: RoutedSink): void {
    const request = new RoutedRequest(operation, way, sink, this.#answered);
    const { lane } = request;
    const { tick, routes } = this.#context;
    lane.lastNumber += 1;
    request.number = lane.lastNumber;
    request.sinceTick = tick;
    request.group = group;
    // A ticket may be of a group that this node has not heard of yet.
    const isKnown = routes.knows(group) && !(routes.hasMoved && needsGuard(operation));
    if (isKnown && lane.waiting.length === 0 && this.#isItsTurn(request)) {
      this.#dispatch(request, group);
    } else if (this.#load.full) {
      sink.resolve(errors.TOO_MANY_IN_FLIGHT);
    } else {
      this.#park(request, lane.waiting.length);
      if (lane.waiting.length === 1) this.#advance(lane);
      this.#ties?.ask();
    }
  }

  /** Routes have changed, or a group is ready for another packet. */
  goOn(): void {
    this.#everyGroup.goOn();
    this.#advanceAll();
  }

  tick(): void {
    this.#everyGroup.goOn();
    const lateTick = this.#context.tick - this.#context.requestTicks;
    const isLate = ({ sinceTick, lane }: RoutedRequest): boolean =>
      Math.max(sinceTick, lane.progressTick) <= lateTick;
    this.#refuse(isLate, errors.NOT_ARRIVED_IN_TIME);
    this.#advanceAll();
  }

  /** Requests that wait for slots are told to try elsewhere. */
  stop(): void {
    this.#everyGroup.stop();
    this.#refuse(() => true, errors.STOPPING);
  }

  #advanceAll(): void {
    this.#ties?.findRefused();
    if (this.#stalled.size === 0) return;
    for (const lane of [...this.#stalled]) this.#advance(lane);
    this.#ties?.ask();
  }

  /** Also sets the reach with which the request is sent if it is its turn. */
  #isItsTurn(request: RoutedRequest): boolean {
    const { inFlight, version, linked, isExclusive } = request.lane;
    request.reach = this.#reach.of(request);
    if (inFlight === 0) return true;
    if (isExclusive || this.#mustRunAlone(request)) return false;
    if (version !== this.#context.routes.version) return false;
    // A request with several slots comes back when one of them has moved: none with another may run before it.
    return linked === null || !request.slots.some((slot) => linked.has(slot));
  }

  /** A group runs requests in order, so a script of any reach can be pipelined if one group has all keys. */
  #mustRunAlone({ reach, operation }: RoutedRequest): boolean {
    const { groups, routes } = this.#context;
    if (reach !== "any" || groups.length === 1) return false;
    const db = databaseOf(operation);
    return groups[routes.groupOfSlots([], db)]?.machine.ownership.partOf(db) !== 1;
  }

  #dispatch(request: RoutedRequest, group: GroupId): void {
    const { lane } = request;
    lane.isExclusive = this.#mustRunAlone(request);
    lane.version = this.#context.routes.version;
    request.version = lane.version;
    lane.noteSent(request);
    if (this.#context.groups.length > 1) lane.link(request);
    request.sink.sentTo?.(group);
    this.#context[request.way](group, this.#operationFor(request, group), request);
  }

  #operationFor(request: RoutedRequest, group: GroupId): Operation {
    const { operation } = request;
    if (operation.kind === "eval") {
      // The body was left out for another group.
      const lacksBody = operation.body === null && group !== request.group;
      const confinedTo = request.reach === "confined" ? request.extraSlots : undefined;
      if (!lacksBody && confinedTo === undefined) return operation;
      const { db, sha, keys, args, readOnly, access } = operation;
      const body = lacksBody ? this.#context.scriptBody(sha) : operation.body;
      return evalOperation({ db, sha, body, keys, args, readOnly, access, confinedTo });
    }
    if (!this.#context.routes.hasMoved || !needsGuard(operation)) return operation;
    if (this.#context.groups[group]?.machine.ownership.hasMoved !== true) return operation;
    const slot = present(request.slots[0], "an operation without keys has an anchor");
    const ticket = request.sink.anchor?.ticket ?? 0;
    return guarded("ticket" in operation ? { ...operation, ticket } : operation, { slot });
  }

  readonly #answered = (request: RoutedRequest, reply: Reply): void => {
    const { lane } = request;
    const hasComeBack = isMoved(reply);
    if (lane.isExclusive && !mayHaveFailed(reply)) lane.progressTick = this.#context.tick;
    lane.noteReplied(request, !hasComeBack);
    if (hasComeBack) this.#cameBack(request, reply);
    else request.sink.resolve(reply);
    if (lane.waiting.length === 0) return;
    this.#advance(lane);
    this.#ties?.ask();
  };

  #cameBack(request: RoutedRequest, reply: Reply): void {
    const { lane, operation } = request;
    const needed = operation.kind === "eval" ? neededSlot(reply) : null;
    if (operation.kind !== "eval" || needed === null || request.slots.includes(needed)) {
      request.returnedTick = this.#context.tick;
    } else {
      this.#reach.noteUndeclared(operation);
      if (needed === EVERY_SLOT) request.isUnconfinable = true;
      else this.#addSlot(request, needed);
    }
    if (request.reruns > SCRIPT_RERUNS_MAX) {
      request.sink.resolve(errors.TOO_MANY_FOREIGN_KEYS);
      return;
    }
    lane.version = -1;
    this.#park(request, lane.waiting.findLastIndex(({ number }) => number <= request.number) + 1);
  }

  /** A script needs one more slot. Only slots of other groups count against its limit of reruns. */
  #addSlot(request: RoutedRequest, slot: KeySlot): void {
    const { routes } = this.#context;
    const group = routes.groupOfSlots(request.slots, databaseOf(request.operation));
    if (request.reach !== "confined" || routes.groupOfSlot(slot) !== group) request.reruns += 1;
    request.slots.push(slot);
    request.extraSlots = [...request.extraSlots, slot];
    if (request.extraSlots.length > SCRIPT_RERUNS_MAX) request.isUnconfinable = true;
  }

  #park(request: RoutedRequest, index: number): void {
    if (this.#context.isStopping) {
      request.sink.resolve(errors.STOPPING);
      return;
    }
    request.lane.waiting.splice(index, 0, request);
    this.#load.add(1, sizeOf(request.operation));
    this.#stalled.add(request.lane);
  }

  #takeFirst(lane: Lane): RoutedRequest {
    const request = present(lane.waiting.shift(), "a request waits");
    this.#load.remove(1, sizeOf(request.operation));
    if (lane.waiting.length === 0) this.#stalled.delete(lane);
    return request;
  }

  /** Sends the requests of a lane as far as they can go, and notes the ties that the rest needs. */
  #advance(lane: Lane): void {
    if (lane.isAdvancing) return;
    lane.isAdvancing = true;
    while (lane.waiting[0] !== undefined && this.#isItsTurn(lane.waiting[0])) {
      if (!this.#step(lane.waiting[0])) break;
    }
    lane.isAdvancing = false;
    if (lane.inFlight > 0) return;
    for (const { slots, operation } of lane.waiting.slice(0, TIED_AHEAD)) {
      if (slots.length > 1 && !isSplittable(operation))
        this.#ties?.want(slots, databaseOf(operation));
    }
  }

  /** Does the next thing for the first request of a lane; false where it has to wait. */
  #step(request: RoutedRequest): boolean {
    const { lane, operation, sink } = request;
    const { routes } = this.#context;
    if (request.way === "write" && sink.context?.isAbandoned === true) {
      this.#takeFirst(lane).sink.resolve(errors.GIVEN_UP);
      return true;
    }
    // This node has yet to apply what the group that refused it has.
    if (request.returnedTick === this.#context.tick && request.version === routes.version) {
      return false;
    }
    const { slots } = request;
    if (slots.length === 0 && sink.anchor !== undefined)
      return this.#findTicket(request, sink.anchor.ticket);
    const group = routes.groupOfSlots(slots, databaseOf(operation));
    // A request that needs a tie is rejected only after it, so that the client's retry finds its slots in one group.
    if ((group !== NO_GROUP || isSplittable(operation)) && lane.hasConflictAfter(request)) {
      this.#takeFirst(lane).sink.resolve(MOVED);
      return true;
    }
    if (group !== NO_GROUP) {
      this.#dispatch(this.#takeFirst(lane), group);
      return true;
    }
    if (slots.length < 2 || slots.some((slot) => routes.groupOfSlot(slot) === NO_GROUP))
      return false;
    if (this.#ties === null) {
      this.#takeFirst(lane).sink.resolve(request.reruns > 0 ? FOREIGN_KEY : CROSS_SLOT);
      return true;
    }
    if (!isSplittable(operation)) {
      if (!this.#departures.hasOlderMember) return false;
      this.#takeFirst(lane).sink.resolve(NO_MOVES_YET);
      return true;
    }
    this.#takeFirst(lane);
    for (const part of split(operation, sink, (key) => routes.groupOf(operation.db, key))) {
      const child = new RoutedRequest(part.operation, request.way, part.sink, this.#answered);
      child.number = request.number;
      child.sinceTick = request.sinceTick;
      this.#park(child, 0);
      if (child.lane !== lane) this.#advance(child.lane);
    }
    return true;
  }

  /** True when the slot of the ticket is known. One that this node has not applied yet is asked for. */
  #findTicket(request: RoutedRequest, ticket: number): boolean {
    if (request.isSearching) return false;
    for (const { machine } of this.#context.groups) {
      const slot = machine.slotOfTicket(ticket);
      if (slot === null) continue;
      request.slots.push(slot);
      return true;
    }
    request.isSearching = true;
    this.#everyGroup.send(findTicketOperation(ticket), {
      resolve: (replies) => {
        const slot = replies.find((reply) => typeof reply === "number");
        if (slot !== undefined) request.slots.push(slot);
        else this.#refuseIn(request.lane, (one) => one === request, replies.find(isError) ?? null);
        this.#advance(request.lane);
      },
    });
    // The answer may be there already.
    return request.slots.length > 0 || request.lane.waiting[0] !== request;
  }

  #needsTie({ slots, operation }: RoutedRequest, of: KeySlots): boolean {
    if (isSplittable(operation) || !slots.some((slot) => of.has(slot))) return false;
    return slots.length > 1 && this.#context.routes.groupOfSlots(slots, 0) === NO_GROUP;
  }

  #refuse(isRefused: (request: RoutedRequest) => boolean, reply: Reply): void {
    for (const lane of [...this.#stalled]) this.#refuseIn(lane, isRefused, reply);
  }

  #refuseIn(lane: Lane, isRefused: (request: RoutedRequest) => boolean, reply: Reply): void {
    const refused = lane.waiting.filter(isRefused);
    if (refused.length > 0) lane.waiting = lane.waiting.filter((request) => !isRefused(request));
    if (lane.waiting.length === 0) this.#stalled.delete(lane);
    for (const { operation, sink } of refused) {
      this.#load.remove(1, sizeOf(operation));
      sink.resolve(reply);
    }
  }
}
