/**
 * A tie moves the hash slots that one request needs into a single group. The destination is always the group with the
 * lowest id, so slots never bounce between groups and ties need not be recorded.
 *
 * A group sends one packet of slots at a time, which limits the rate of ties. All slots that are requested in the
 * meantime go into its next packet.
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
  /** By source group, the slots to move. Only the first requested destination and namespace are kept. */
  readonly #wanted = new Map<
    GroupId,
    { readonly to: GroupId; readonly db: number; readonly slots: KeySlot[] }
  >();
  /** By source group, the latest packet that this node has requested. */
  readonly #packets = new Map<GroupId, { readonly number: number; readonly slots: KeySlots }>();

  /** `onRefused` is called with slots that cannot be tied. */
  constructor(
    context: NodeContext,
    departures: Departures,
    onRefused: (slots: KeySlots, reply: ErrorReply) => void,
  ) {
    this.#context = context;
    this.#departures = departures;
    this.#onRefused = onRefused;
  }

  /** Records that a request needs these slots in one group. */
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

  /** Requests the recorded ties. Those whose source group is busy are dropped, and the router records them again. */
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

  /** Reports the packets that were returned because their destination had no room. */
  findRefused(): void {
    for (const [from, { number, slots }] of this.#packets) {
      const facts = this.#context.groups[from]?.summary.ownership;
      if (facts === undefined || facts.sent < number || facts.outgoing?.number === number) continue;
      this.#packets.delete(from);
      if (facts.returned === number) this.#onRefused(slots, errors.NO_ROOM_TO_TIE);
    }
  }
}
