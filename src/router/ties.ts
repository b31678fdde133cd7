/**
 * Ties: slots that one request needs are brought together, in the lowest of their groups. So a slot never goes to and
 * fro between two programs, and nobody has to keep a record of ties. A group sends one packet at a time, which bounds
 * their rate: all slots that requests wait for meanwhile go in the next one.
 */
import type { GroupId } from "../base/ids.ts";
import type { KeySlot } from "../base/key-slots.ts";
import { KeySlots, namespaceOf } from "../base/key-slots.ts";
import type { ErrorReply } from "../base/reply.ts";
import * as errors from "../group/error-replies.ts";
import type { NodeContext } from "./node-context.ts";
import type { Departures } from "./departures.ts";
import { NO_GROUP } from "./routes.ts";

export class Ties {
  readonly #context: NodeContext;
  readonly #departures: Departures;
  readonly #onRefused: (slots: KeySlots, reply: ErrorReply) => void;
  /** By the group that has them: slots for the first destination and namespace that were asked for. */
  readonly #wanted = new Map<
    GroupId,
    { readonly to: GroupId; readonly db: number; readonly slots: KeySlot[] }
  >();
  /** By the group that sent it: the newest packet that this node has asked for. */
  readonly #packets = new Map<GroupId, { readonly number: number; readonly slots: KeySlots }>();

  /** `onRefused` is told of slots that cannot be tied. */
  constructor(
    context: NodeContext,
    departures: Departures,
    onRefused: (slots: KeySlots, reply: ErrorReply) => void,
  ) {
    this.#context = context;
    this.#departures = departures;
    this.#onRefused = onRefused;
  }

  /** Notes that a request in a database needs these slots in one group. */
  want(slots: readonly KeySlot[], db: number): void {
    const groups = slots.map((slot) => this.#context.routes.groupOfSlot(slot));
    if (groups.includes(NO_GROUP)) return;
    const to = groups.reduce((lowest, group) => Math.min(lowest, group), Infinity);
    for (const [index, from] of groups.entries()) {
      if (from === to) continue;
      const wanted = this.#wanted.get(from) ?? { to, db, slots: [] };
      this.#wanted.set(from, wanted);
      if (wanted.to === to && namespaceOf(wanted.db) === namespaceOf(db))
        wanted.slots.push(slots[index] as KeySlot);
    }
  }

  /** Asks for what is wanted, as far as groups are ready for it, and forgets the rest. */
  ask(): void {
    const wanted = [...this.#wanted];
    this.#wanted.clear();
    for (const [from, { to, db, slots: list }] of wanted) {
      const slots = KeySlots.of(list);
      this.#departures.ask({ from, to, slots, move: 0, tiedFor: db }, ({ number, tooLarge }) => {
        if (number !== 0) this.#packets.set(from, { number, slots });
        if (tooLarge.size > 0) this.#onRefused(tooLarge, errors.TOO_LARGE_TO_TIE);
      });
    }
  }

  /** Looks for packets that have come back: their new group had no room. */
  findRefused(): void {
    for (const [from, { number, slots }] of this.#packets) {
      const facts = this.#context.groups[from]?.machine.ownership.facts;
      if (facts === undefined || facts.sent < number || facts.outgoing?.number === number) continue;
      this.#packets.delete(from);
      if (facts.returned === number) this.#onRefused(slots, errors.NO_ROOM_TO_TIE);
    }
  }
}
