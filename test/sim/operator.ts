/**
 * An operator who constantly moves slots. It moves active keys and slot ranges, moves them back, cancels
 * moves, creates groups, spreads slots over them and closes them. A rejected or lost request is not retried.
 */
import { HASH_SLOTS } from "../../src/base/slots/hash-slot.ts";
import type { GroupId } from "../../src/base/ids.ts";
import { keySlot, KeySlots } from "../../src/base/slots/key-slots.ts";
import type { Prng } from "../../src/base/prng.ts";
import { isError } from "../../src/base/reply.ts";
import type { ClusterMap, MapChange, MoveRequest } from "../../src/machine/cluster/cluster-map.ts";
import { foundedGroups, openMoves } from "../../src/machine/cluster/cluster-map.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import type { Routes } from "../../src/router/routes.ts";
import { NO_GROUP } from "../../src/router/routes.ts";
import type { FaultyWorld } from "./fault-injector.ts";
import type { SimNode } from "./sim-node.ts";
import { operatorGroupsMaxOf, tickMsOf } from "./swarm.ts";
import type { Count } from "./tally.ts";

/** A map change, and the counter to increment if it is accepted. */
type Deed = readonly [MapChange, Count];

const wishFor = (slots: KeySlots, to: MoveRequest["to"]): MoveRequest => ({
  subject: "slots",
  slots: slots.text,
  counted: slots.inNamespace(0).text,
  to,
});

export class Operator {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #keys: () => readonly string[];
  /** The slots of the last move, and the group that owned the first of them before the move. */
  #last: { readonly slots: KeySlots; readonly from: GroupId } | null = null;
  #isStopped = false;

  /** `keys` returns the keys that are currently worth moving. */
  constructor(world: FaultyWorld, random: Prng, keys: () => readonly string[]) {
    this.#world = world;
    this.#random = random;
    this.#keys = keys;
  }

  start(): void {
    const { events, swarm } = this.#world;
    events.in(this.#random.between(1, 2 * swarm.moveEveryMs) * 1000, () => {
      if (this.#isStopped) return;
      this.#ask((routes) => this.#draw(routes));
      this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
  }

  /** Called just before a move sends a batch of keys. Only a cancellation at this moment makes the batch return. */
  leaves(move: number): void {
    if (move === 0 || this.#isStopped || !this.#random.chance(1, 6)) return;
    this.#world.events.in(0, () => {
      this.#ask(() => [{ kind: "cancel", id: move }, "moves cancelled"]);
    });
  }

  /** Describes the unfinished move work that a node knows of, or returns null. */
  static unrest({ id, core }: SimNode): string | null {
    if (core === null) return null;
    const { map } = core.routes;
    const groups = Math.max(map.openGroups, foundedGroups(map));
    if (core.groupCount < groups) return `node ${id} has not founded group ${groups - 1}`;
    for (const { id: group, machine } of core.replica.groups) {
      const { facts, slots } = machine.inspect.ownership;
      if (facts.outgoing !== null || machine.inspect.document("packet") !== "") {
        return `group ${group} has a packet on its way`;
      }
      if (group >= map.openGroups && slots.size > 0) return `closed group ${group} has slots`;
    }
    const [open] = openMoves(map);
    if (open !== undefined) return `move ${open.id} is open`;
    return core.routes.isWhole ? null : `node ${id} knows no owner of some slots`;
  }

  #ask(draw: (routes: Routes) => Deed): void {
    const up = this.#world.nodes.filter((node) => node.up && !node.retired);
    const node = up.length === 0 ? null : this.#random.pick(up);
    const routes = node?.core?.routes;
    if (node === null || routes === undefined) return;
    const [change, count] = draw(routes);
    const ask = { kind: "group", group: 0, operation: changeMapOperation(change) } as const;
    node.request([
      {
        ask,
        sink: {
          resolve: (reply) => {
            if (isError(reply)) return;
            this.#world.tally.add(count);
            if (change.kind === "move") this.#cancelSoon(Number(reply));
          },
        },
      },
    ]);
  }

  #cancelSoon(id: number): void {
    if (!this.#random.chance(1, 8)) return;
    const { events, swarm } = this.#world;
    events.in(this.#random.below(2_000 * tickMsOf(swarm)), () => {
      if (!this.#isStopped) this.#ask(() => [{ kind: "cancel", id }, "moves cancelled"]);
    });
  }

  #draw(routes: Routes): Deed {
    const random = this.#random;
    const { map } = routes;
    const drawn = random.below(100);
    if (drawn < 15 || map.openGroups === 1) return this.#changeGroups(map);
    if (drawn < 30 && this.#last !== null) {
      const { slots, from } = this.#last;
      this.#last = null;
      return [{ kind: "move", ...wishFor(slots, { group: from }) }, "moves back"];
    }
    const first = random.below(HASH_SLOTS);
    const range = KeySlots.ofHashSlots(first >> 1, random.between(first, HASH_SLOTS - 1));
    const slots =
      drawn < 65
        ? KeySlots.of(
            Array.from({ length: random.between(1, 4) }, () =>
              keySlot(0, random.pick(this.#keys())),
            ),
          )
        : drawn < 80
          ? range.inNamespace(0)
          : drawn < 90
            ? KeySlots.ofNamespace(0)
            : range;
    const owner = routes.groupOfSlot(slots.first ?? 0);
    const from = owner === NO_GROUP ? 0 : owner;
    const group = (from + random.between(1, map.openGroups - 1)) % map.openGroups;
    this.#last = { slots, from };
    return [{ kind: "move", ...wishFor(slots, { group }) }, "moves"];
  }

  #changeGroups({ openGroups }: ClusterMap): Deed {
    const count = this.#random.between(
      openGroups === 1 ? 2 : 1,
      operatorGroupsMaxOf(this.#world.swarm),
    );
    if (count < openGroups) return [{ kind: "groups", count, spread: null }, "closings"];
    if (count > openGroups && this.#random.chance(1, 3)) {
      return [{ kind: "groups", count, spread: null }, "openings"];
    }
    return [{ kind: "groups", count, spread: wishFor(KeySlots.ALL, { spread: count }) }, "spreads"];
  }
}
