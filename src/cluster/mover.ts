/**
 * Carries moves through, in the groups that this node leads. All that it goes by is in the logs, and each step is
 * harmless twice: whoever leads next goes on where this node has stopped.
 */
import { HASH_SLOTS } from "../base/hash-slot.ts";
import type { GroupId } from "../base/ids.ts";
import { KeySlots } from "../base/key-slots.ts";
import type { MapChange, Move } from "../machine/cluster-map.ts";
import { destinationOf, foundedGroups, leftFor, openMoves } from "../machine/cluster-map.ts";
import { changeMapOperation } from "../commands/map-operations.ts";
import { moveOperation, REFUSED, TAKEN } from "../machine/moves/move-steps.ts";
import type { Outgoing } from "../machine/moves/ownership.ts";
import { bytesMaxToRecord } from "./memory-limit.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import type { Departures, Journey } from "../router/departures.ts";

/** Rows that a node indexes by hash slot in a tick, which takes some 10 ms. */
const INDEXED_PER_TICK = 20_000;

/** How long a group waits after slots could not leave it, and at most between two packets. */
const REST_MS = 2_000;

export class Mover {
  readonly #context: NodeContext;
  readonly #departures: Departures;
  /** Groups whose packet is being delivered by this node, with the tick from which it may try again after a failure. */
  readonly #delivering = new Map<GroupId, number>();
  readonly #restsUntilTick = new Map<GroupId, number>();
  /** The tick in which the newest packet of a group was asked for, until the rest behind it begins. */
  readonly #beganTick = new Map<GroupId, number>();
  /** Slots that were found too large for a packet since the group last rested. */
  readonly #tooLarge = new Map<GroupId, KeySlots>();
  #changesOnTheirWay = 0;

  constructor(context: NodeContext, departures: Departures) {
    this.#context = context;
    this.#departures = departures;
  }

  /** A group begins a packet of a move once a tick at most: clients and their ties have the time between. */
  tick(): void {
    const { groups } = this.#context;
    if (groups[0]?.leads === true && this.#changesOnTheirWay === 0) this.#keepMap(groups[0]);
    if (groups.length === 1) return;
    let room = INDEXED_PER_TICK;
    for (const group of groups) {
      room -= group.machine.indexSlots(room);
      this.deliver(group);
      if (room > 0 && group.leads) this.#sendNext(group);
    }
  }

  /** Brings the packet of a group to its end, if it has one and this node leads it. */
  deliver({ id: from, leads, machine }: GroupReplica): void {
    const { outgoing } = machine.ownership.facts;
    if (outgoing === null || !leads || outgoing.to >= this.#context.groups.length) return;
    if ((this.#delivering.get(from) ?? 0) > this.#context.tick) return;
    this.#delivering.set(from, Infinity);
    const { number, to } = outgoing;
    const { clock } = this.#context;
    const beganMs = clock.monotonicMs();
    const isCancelled = this.#moveOf(outgoing)?.state === "cancelled";
    const operation = isCancelled
      ? moveOperation({ step: "refuse", from, number })
      : moveOperation({ step: "enter", from, number }, machine.document("packet"));
    this.#context.write(to, operation, {
      resolve: (verdict) => {
        if (verdict !== TAKEN && verdict !== REFUSED) {
          this.#delivering.set(from, this.#context.tick + 1);
          return;
        }
        if (verdict === TAKEN)
          this.#noteArrival(outgoing, Math.ceil(clock.monotonicMs() - beganMs));
        else if (!isCancelled) this.#noteFull(from, outgoing);
        const step = verdict === TAKEN ? "forget" : "return";
        this.#context.write(from, moveOperation({ step, number }), {
          resolve: (reply) => {
            this.#delivering.set(from, typeof reply === "number" ? 0 : this.#context.tick + 1);
          },
        });
      },
    });
  }

  #moveOf({ move }: Pick<Outgoing, "move">): Move | undefined {
    return this.#context.routes.map.moves.find(({ id }) => id === move);
  }

  /** A tie may take the slots back before the leader of group 0 has seen them: they have arrived all the same. */
  #noteArrival(outgoing: Outgoing, pauseMs: number): void {
    const move = this.#moveOf(outgoing);
    if (move === undefined) return;
    if (pauseMs > move.longestPauseMs) this.#changeMap({ kind: "paused", id: move.id, pauseMs });
    this.#changeMap({ kind: "arrived", id: move.id, slots: outgoing.slots });
  }

  #noteFull(from: GroupId, outgoing: Outgoing): void {
    this.#rest(from);
    const move = this.#moveOf(outgoing);
    if (move === undefined) return;
    const reason = `group ${outgoing.to} has no room for more keys`;
    this.#changeMap({
      kind: "stuck",
      id: move.id,
      slots: leftFor(move, outgoing.to).bounds,
      reason,
    });
  }

  #sendNext({ id: from, machine }: GroupReplica): void {
    const { tick } = this.#context;
    if ((this.#restsUntilTick.get(from) ?? 0) > tick) return;
    const beganTick = this.#beganTick.get(from);
    if (beganTick !== undefined) {
      if (machine.ownership.facts.outgoing !== null) return;
      this.#beganTick.delete(from);
      // Each replica stands still for a packet: a move takes half of the time at most, however busy the nodes are.
      if (tick - beganTick > 1) {
        this.#restsUntilTick.set(from, tick + Math.min(tick - beganTick, this.#restTicks));
        return;
      }
    }
    const journey = this.#nextJourney(from);
    if (journey === null) {
      if (this.#tooLarge.has(from)) this.#rest(from);
      return;
    }
    this.#departures.ask(journey, ({ number, tooLarge }) => {
      if (number !== 0) this.#beganTick.set(from, tick);
      if (tooLarge.size === 0) return;
      this.#tooLarge.set(from, tooLarge.union(this.#tooLarge.get(from) ?? KeySlots.NONE));
      if (journey.move === 0) return;
      const slot = (tooLarge.bounds[0] ?? 0) % HASH_SLOTS;
      const reason = `hash slot ${slot} has more keys, holders and waiters than a packet takes, and stays in group ${from}`;
      this.#changeMap({ kind: "stuck", id: journey.move, slots: tooLarge.bounds, reason });
    });
  }

  /** The oldest move that wants slots of the group elsewhere; then, of a closed group, all that it has. */
  #nextJourney(from: GroupId): Journey | null {
    const { routes } = this.#context;
    const { map } = routes;
    const moves = openMoves(map);
    if (moves.length === 0 && from < map.openGroups) return null;
    const owned = routes.ownedBy(from).without(this.#tooLarge.get(from) ?? KeySlots.NONE);
    for (const move of moves) {
      const misplaced = owned.intersection(new KeySlots(move.left)).without(leftFor(move, from));
      const [first] = misplaced.bounds;
      if (first === undefined) continue;
      const to = destinationOf(move, first);
      return { from, to, slots: misplaced.intersection(leftFor(move, to)), move: move.id };
    }
    if (from < map.openGroups || owned.size === 0) return null;
    return { from, to: from % map.openGroups, slots: owned, move: 0 };
  }

  #rest(group: GroupId): void {
    this.#tooLarge.delete(group);
    this.#restsUntilTick.set(group, this.#context.tick + this.#restTicks);
  }

  get #restTicks(): number {
    return Math.ceil(REST_MS / this.#context.timings.tickMs);
  }

  /** The leader of group 0 records the memory limit, founds new groups, and notes slots that were in place already. */
  #keepMap({ members }: GroupReplica): void {
    const { groups, routes } = this.#context;
    const { map } = routes;
    const bytes = bytesMaxToRecord(this.#context);
    if (bytes !== null) this.#changeMap({ kind: "memory", bytes });
    if (map.openGroups > foundedGroups(map)) {
      // A learner is added later, as to any group: in a log without an entry it would never count as caught up.
      const voters = members.filter(({ voter }) => voter);
      this.#changeMap({ kind: "found", groups: map.openGroups, members: voters });
    }
    for (const move of openMoves(map)) {
      const arrived = groups
        .reduce(
          (all, { id }) => all.union(leftFor(move, id).intersection(routes.ownedBy(id))),
          KeySlots.NONE,
        )
        .without(routes.contested);
      if (arrived.size > 0)
        this.#changeMap({ kind: "arrived", id: move.id, slots: arrived.bounds });
    }
  }

  #changeMap(change: MapChange): void {
    this.#changesOnTheirWay += 1;
    this.#context.write(0, changeMapOperation(change), {
      resolve: () => {
        this.#changesOnTheirWay -= 1;
      },
    });
  }
}
