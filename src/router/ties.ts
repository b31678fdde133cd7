/**
 * A tie moves the hash slots that one request needs into a single group.
 *
 * [B1] If one of the groups involved is the destination of an open move that covers any of the slots, the tie goes
 *      there, so that it does not undo the move. This includes slots that have already arrived. Otherwise the tie goes
 *      to the group with the lowest id, so slots never bounce between groups and ties need not be recorded.
 *
 * A group sends one packet of slots at a time, which limits the rate of ties. All slots that are requested in the
 * meantime go into its next packet.
 */
import type { GroupId } from "../base/ids.ts";
import type { KeySlot } from "../base/slots/key-slots.ts";
import { KeySlots, namespaceOf } from "../base/slots/key-slots.ts";
import type { ErrorReply } from "../base/reply.ts";
import * as errors from "../group/error-replies.ts";
import { findGroup } from "../group/group.ts";
import type { ClusterMap, Move } from "../machine/cluster/cluster-map.ts";
import { destinationOf, openMoves } from "../machine/cluster/cluster-map.ts";
import type { NodeContext } from "./node-context.ts";
import type { Departures } from "./departures.ts";
import { NO_GROUP } from "./routes.ts";

interface WantedSlots {
  readonly to: GroupId;
  readonly db: number;
  readonly slots: KeySlot[];
  /** For each request, one of its slots that is in the destination already. */
  readonly partners: KeySlot[];
}

interface OpenMove {
  readonly move: Move;
  readonly slots: KeySlots;
}

export class Ties {
  readonly #context: NodeContext;
  readonly #departures: Departures;
  readonly #onRefused: (slots: KeySlots, reply: ErrorReply) => void;
  /** By source group, the slots to move. Only the first requested destination and namespace are kept. */
  readonly #wanted = new Map<GroupId, WantedSlots>();
  /** By source group, the latest slot transfer that this node has requested. */
  readonly #packets = new Map<GroupId, { readonly number: number; readonly slots: KeySlots }>();
  /** The open moves of this version of the map, newest first. */
  #openMoves: { readonly map: ClusterMap; readonly moves: readonly OpenMove[] } | null = null;

  /** `onRefused` is called with slots that cannot be moved into one group. */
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
    const to = this.#destination(slots, groups);
    const partner = slots[groups.indexOf(to)] as KeySlot;
    for (const [index, from] of groups.entries()) {
      if (from === to) continue;
      const wanted = this.#wanted.get(from) ?? { to, db, slots: [], partners: [] };
      this.#wanted.set(from, wanted);
      if (wanted.to !== to || namespaceOf(wanted.db) !== namespaceOf(db)) continue;
      wanted.slots.push(slots[index] as KeySlot);
      if (wanted.partners.at(-1) !== partner) wanted.partners.push(partner);
    }
  }

  /**
   * Requests the recorded slot moves. Moves from a busy source group are dropped, and the router requests them
   * again later.
   */
  ask(): void {
    const wanted = [...this.#wanted];
    this.#wanted.clear();
    for (const [from, { to, db, slots: list, partners }] of wanted) {
      const slots = KeySlots.of(list);
      const tie = { from, to, slots, move: 0, tiedFor: db, partners: KeySlots.of(partners) };
      this.#departures.ask(tie, ({ number, tooLarge }) => {
        if (number !== 0) this.#packets.set(from, { number, slots });
        if (tooLarge.size > 0) this.#onRefused(tooLarge, errors.TOO_LARGE_TO_TIE);
      });
    }
  }

  /** Reports the slot transfers that failed because the target group had no memory for them. */
  findRefused(): void {
    for (const [from, { number, slots }] of this.#packets) {
      const facts = findGroup(this.#context.groups, from)?.summary.ownership;
      if (facts === undefined || facts.sent < number || facts.outgoing?.number === number) continue;
      this.#packets.delete(from);
      if (facts.returned === number) this.#onRefused(slots, errors.NO_ROOM_TO_TIE);
    }
  }

  /**
   * Chooses the group in which to gather the slots, following [B1]. `groups` holds the current owner of each
   * slot.
   */
  #destination(slots: readonly KeySlot[], groups: readonly GroupId[]): GroupId {
    const moves = this.#currentMoves();
    const involved = new Set(groups);
    const preferred = new Set<GroupId>();
    for (const slot of moves.length === 0 ? [] : slots) {
      const move = moves.find((open) => open.slots.has(slot))?.move;
      const group = move === undefined ? NO_GROUP : destinationOf(move, slot);
      if (involved.has(group)) preferred.add(group);
    }
    return Math.min(...(preferred.size > 0 ? preferred : involved));
  }

  #currentMoves(): readonly OpenMove[] {
    const { map } = this.#context.routes;
    if (this.#openMoves?.map !== map) {
      const moves = openMoves(map).map((move) => ({ move, slots: new KeySlots(move.slots) }));
      this.#openMoves = { map, moves: moves.reverse() };
    }
    return this.#openMoves.moves;
  }
}
