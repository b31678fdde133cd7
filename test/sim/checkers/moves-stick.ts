/**
 * A move of a whole namespace sticks [B1]: no slot that the cluster map records as arrived leaves the destination.
 * Other moves need not stick, because a client may use a moved key together with one that stayed.
 *
 * The check ends when the move is cancelled or fails, when its destination is closed, or when a newer move starts.
 */
import { HASH_SLOTS } from "../../../src/base/slots/hash-slot.ts";
import type { GroupId } from "../../../src/base/ids.ts";
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { ClusterMap } from "../../../src/machine/cluster/cluster-map.ts";
import type { Tally } from "../tally.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

export class MovesStick implements Checker {
  readonly name = "a move of a whole namespace sticks [B1]";
  readonly #tally: Tally;
  readonly #ownedBy: (group: GroupId) => KeySlots;
  #mapVersion = 0;
  #lastMove = 0;
  #watched: { readonly group: GroupId; arrived: KeySlots } | null = null;

  /** `ownedBy` returns the slots of a group as of the latest entry that any replica has applied. */
  constructor(tally: Tally, ownedBy: (group: GroupId) => KeySlots) {
    this.#tally = tally;
    this.#ownedBy = ownedBy;
  }

  /** Call this whenever a replica of group 0 may have changed the map. */
  noteMap(map: ClusterMap): void {
    if (map.version <= this.#mapVersion) return;
    this.#mapVersion = map.version;
    const move = map.moves.find(({ id }) => id === map.lastMove);
    if (move === undefined) return;
    const slots = new KeySlots(move.slots).inNamespace(0);
    if (move.id > this.#lastMove) {
      this.#lastMove = move.id;
      const group = "group" in move.to ? move.to.group : null;
      const mustStick = group !== null && slots.size === HASH_SLOTS;
      this.#watched = mustStick ? { group, arrived: KeySlots.NONE } : null;
    }
    if (this.#watched === null) return;
    // Allowed by scaling.md: "A slot stays in its old group if the target group lacks memory"
    // Allowed by reference/commands.md: "Cancels a move."
    if (move.state === "cancelled" || move.reason !== "" || this.#watched.group >= map.openGroups) {
      this.#watched = null;
      return;
    }
    const arrived = slots.without(new KeySlots(move.left));
    if (arrived.size === HASH_SLOTS && this.#watched.arrived.size < HASH_SLOTS) {
      this.#tally.add("namespaces moved");
    }
    this.#watched.arrived = arrived;
    this.#check();
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind === "applied" && (step.transfers?.size ?? 0) > 0) this.#check();
  }

  #check(): void {
    if (this.#watched === null) return;
    const { group, arrived } = this.#watched;
    const lost = arrived.without(this.#ownedBy(group));
    if (lost.size === 0) return;
    const what = `move ${this.#lastMove} records slots ${lost.text} as arrived, but group ${group} does not own them`;
    throw new Violation(this.name, what);
  }
}
