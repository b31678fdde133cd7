/**
 * Drives slot moves out of the groups that this node leads.
 *
 * The state of a move is stored in the groups' logs and every step is idempotent, so a new leader resumes the move
 * where its predecessor stopped.
 */
import { HASH_SLOTS } from "../base/hash-slot.ts";
import type { GroupId } from "../base/ids.ts";
import { KeySlots } from "../base/key-slots.ts";
import type { MapChange, Move } from "../machine/cluster-map.ts";
import { destinationOf, foundedGroups, leftFor, openMoves } from "../machine/cluster-map.ts";
import { changeMapOperation } from "../machine/moves/map-operations.ts";
import { moveOperation, REFUSED, TAKEN } from "../machine/moves/move-steps.ts";
import type { Outgoing } from "../machine/moves/ownership.ts";
import { nextFounding } from "./choose-hosts.ts";
import { bytesMaxToRecord } from "./memory-limit.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { HostedGroup } from "../group/hosted-group.ts";
import type { Departures, SlotTransfer } from "../router/departures.ts";

/** How many rows a node adds to its hash slot index per tick. This takes about 10 ms. */
const ROWS_INDEXED_PER_TICK = 20_000;

/** How long a group backs off after it failed to send slots. Also the longest pause between two packets. */
const BACKOFF_MS = 2_000;

export class Mover {
  readonly #context: NodeContext;
  readonly #departures: Departures;
  /** For each source group, the first tick at which its packet may be delivered. Infinity during a delivery. */
  readonly #nextDeliveryTick = new Map<GroupId, number>();
  readonly #pausedUntilTick = new Map<GroupId, number>();
  /** The tick at which each group's current packet was requested. Removed when the pause after that packet starts. */
  readonly #packetStartTick = new Map<GroupId, number>();
  /** For each group, the slots that did not fit in a packet. They are skipped until the group's next backoff. */
  readonly #tooLarge = new Map<GroupId, KeySlots>();
  #pendingMapChanges = 0;

  constructor(context: NodeContext, departures: Departures) {
    this.#context = context;
    this.#departures = departures;
  }

  /** Starts at most one packet per group, which leaves the time between ticks to clients and their ties. */
  tick(): void {
    const { groups, hosted } = this.#context;
    if (groups[0]?.hosted?.leads === true && this.#pendingMapChanges === 0) this.#maintainMap();
    if (groups.length === 1) return;
    let budget = ROWS_INDEXED_PER_TICK;
    for (const group of hosted) {
      budget -= group.indexSlots(budget);
      this.deliver(group);
      if (budget > 0 && group.leads) this.#sendNext(group);
    }
  }

  /** If this node leads the group, sends the group's outgoing packet to the target and logs the target's decision. */
  deliver(group: HostedGroup): void {
    const { id: from, leads } = group;
    const { outgoing } = group.summary.ownership;
    if (outgoing === null || !leads || outgoing.to >= this.#context.groups.length) return;
    if ((this.#nextDeliveryTick.get(from) ?? 0) > this.#context.tick) return;
    this.#nextDeliveryTick.set(from, Infinity);
    const { number, to } = outgoing;
    const { clock } = this.#context;
    const startMs = clock.monotonicMs();
    const isCancelled = this.#moveOf(outgoing)?.state === "cancelled";
    const operation = isCancelled
      ? moveOperation({ step: "refuse", from, number })
      : moveOperation({ step: "enter", from, number }, group.outgoingPacket());
    this.#context.group(to).write(operation, {
      resolve: (decision) => {
        if (decision !== TAKEN && decision !== REFUSED) {
          this.#nextDeliveryTick.set(from, this.#context.tick + 1);
          return;
        }
        if (decision === TAKEN)
          this.#recordArrival(outgoing, Math.ceil(clock.monotonicMs() - startMs));
        else if (!isCancelled) this.#recordTargetFull(from, outgoing);
        const step = decision === TAKEN ? "forget" : "return";
        this.#context.group(from).write(moveOperation({ step, number }), {
          resolve: (reply) => {
            this.#nextDeliveryTick.set(
              from,
              typeof reply === "number" ? 0 : this.#context.tick + 1,
            );
          },
        });
      },
    });
  }

  #moveOf({ move }: Pick<Outgoing, "move">): Move | undefined {
    return this.#context.routes.map.moves.find(({ id }) => id === move);
  }

  /** Records delivered slots in the map at once, because a tie may move them back before group 0's leader sees them. */
  #recordArrival(outgoing: Outgoing, pauseMs: number): void {
    const move = this.#moveOf(outgoing);
    if (move === undefined) return;
    if (pauseMs > move.longestPauseMs) this.#changeMap({ kind: "paused", id: move.id, pauseMs });
    this.#changeMap({ kind: "arrived", id: move.id, slots: outgoing.slots });
  }

  #recordTargetFull(from: GroupId, outgoing: Outgoing): void {
    this.#backOff(from);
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

  #sendNext({ id: from, summary }: HostedGroup): void {
    const { tick } = this.#context;
    if ((this.#pausedUntilTick.get(from) ?? 0) > tick) return;
    const startTick = this.#packetStartTick.get(from);
    if (startTick !== undefined) {
      if (summary.ownership.outgoing !== null) return;
      this.#packetStartTick.delete(from);
      // A packet blocks every replica. Pausing for as long as it took limits a move to half of the time.
      if (tick - startTick > 1) {
        this.#pausedUntilTick.set(from, tick + Math.min(tick - startTick, this.#backoffTicks));
        return;
      }
    }
    const transfer = this.#nextTransfer(from);
    if (transfer === null) {
      if (this.#tooLarge.has(from)) this.#backOff(from);
      return;
    }
    this.#departures.ask(transfer, ({ number, tooLarge }) => {
      if (number !== 0) this.#packetStartTick.set(from, tick);
      if (tooLarge.size === 0) return;
      this.#tooLarge.set(from, tooLarge.union(this.#tooLarge.get(from) ?? KeySlots.NONE));
      if (transfer.move === 0) return;
      const slot = (tooLarge.bounds[0] ?? 0) % HASH_SLOTS;
      const reason = `hash slot ${slot} has more keys, holders and waiters than a packet takes, and stays in group ${from}`;
      this.#changeMap({ kind: "stuck", id: transfer.move, slots: tooLarge.bounds, reason });
    });
  }

  /** Selects the group's next slots to send: those of the oldest open move, or else all slots if the group is closed. */
  #nextTransfer(from: GroupId): SlotTransfer | null {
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

  #backOff(group: GroupId): void {
    this.#tooLarge.delete(group);
    this.#pausedUntilTick.set(group, this.#context.tick + this.#backoffTicks);
  }

  get #backoffTicks(): number {
    return Math.ceil(BACKOFF_MS / this.#context.timings.tickMs);
  }

  /** On group 0's leader, records the memory limit, creates new groups and marks slots that are already in place. */
  #maintainMap(): void {
    const { groups, routes } = this.#context;
    const { map } = routes;
    const bytes = bytesMaxToRecord(this.#context);
    if (bytes !== null) this.#changeMap({ kind: "memory", bytes });
    if (map.openGroups > foundedGroups(map)) this.#changeMap(nextFounding(this.#context));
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
    this.#pendingMapChanges += 1;
    this.#context.group(0).write(changeMapOperation(change), {
      resolve: () => {
        this.#pendingMapChanges -= 1;
      },
    });
  }
}
