/**
 * The cluster map records which groups and slot moves are wanted. Group 0 stores it as JSON, which every later release
 * must be able to read.
 *
 * [C1] The map states intent, and the groups' logs decide who owns a slot. The leaders carry out a move, and its
 * remaining slots shrink as their arrival is reported.
 *
 * [C3] A group is created once, with the members that the map names. A closed group owns no slots, but keeps its log.
 */
import { groupOfHashSlot, HASH_SLOTS, slotsOfGroup } from "../../base/slots/hash-slot.ts";
import type { GroupId, Millis, NodeId, WallMillis } from "../../base/ids.ts";
import type { EncodedSlots, KeySlot } from "../../base/slots/key-slots.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import { MOVES_KEPT_MAX, MOVES_OPEN_MAX } from "../../base/limits.ts";

export interface FoundingMember {
  readonly id: NodeId;
  readonly address: string;
  readonly voter: boolean;
}

/** Groups that were created together: all groups with an ID below `groups` that earlier records do not cover. */
export interface Founding {
  readonly groups: number;
  readonly members: readonly FoundingMember[];
}

/** The destination of a move: one group, or an even spread over `spread` groups, as in a new cluster of that size. */
export type Destination = { readonly group: GroupId } | { readonly spread: number };

/**
 * A request to move slots. Operations encode `Slots` as `KeySlots.text`; the stored map may also use a list of
 * bounds.
 */
export interface MoveRequest<Slots = string> {
  /** A description for operators, such as `slots 0-8191`. */
  readonly subject: string;
  readonly slots: Slots;
  /** The slots that count towards the reported progress. It omits the namespaces that no tenant uses. */
  readonly counted: Slots;
  readonly to: Destination;
}

export interface Move extends MoveRequest<EncodedSlots> {
  readonly id: number;
  readonly state: "moving" | "done" | "cancelled" | "failed";
  /** The slots that have not arrived yet and can still move. */
  readonly left: EncodedSlots;
  /** The number of `counted` slots that have arrived. */
  readonly arrived: number;
  /** The reason why some slots cannot move, or an empty string. */
  readonly reason: string;
  readonly beganMs: WallMillis;
  /** 0 while the move is in progress. */
  readonly endedMs: WallMillis;
  /** The longest time for which a batch of the move's slots was unavailable. */
  readonly longestPauseMs: Millis;
}

/** A change and its cause, in words for an operator. */
export interface ActionNote {
  readonly action: string;
  readonly reason: string;
}

export interface Action extends ActionNote {
  readonly wallMs: WallMillis;
  /** The id of the move that the action started, or 0. */
  readonly move: number;
}

/** Which nodes should host each group, see `placement.ts`. */
export interface Placement {
  /** Increases with each placement change. Unlike the map's version, it ignores the progress of moves. */
  readonly version: number;
  readonly replicas: number;
  /** Indexed by group. Read it with `hostsOf`, because it may lack the newest groups. */
  readonly hosts: readonly (readonly NodeId[])[];
  /** Only the nodes that have a zone. */
  readonly zones: readonly { readonly node: NodeId; readonly zone: string }[];
  readonly draining: readonly NodeId[];
  readonly balancing: boolean;
  /** The most recent actions, oldest first. */
  readonly actions: readonly Action[];
}

/** A split in progress, see `machine/split/steps.ts`. The nodes, tenants, namespaces and groups are those that leave. */
export interface Split {
  readonly stage: "moving" | "sealed" | "committed";
  readonly nodes: readonly NodeId[];
  readonly tenants: readonly string[];
  /** The slot namespaces that go to the new cluster: those of the leaving tenants, and a share of the unused ones. */
  readonly namespaces: readonly number[];
  /** The client address of every node, on both sides. */
  readonly addresses: readonly ClientAddress[];
  /** The groups that go to the new cluster. Empty while the stage is `moving`. */
  readonly groups: readonly GroupId[];
  /** The voters of the new cluster's group 0. Empty until the split is committed. */
  readonly voters: readonly NodeId[];
}

export interface ClientAddress {
  readonly node: NodeId;
  readonly address: string;
  /** Absent or empty if the node has no TLS port. */
  readonly tlsAddress?: string;
}

/**
 * The nodes, groups and tenants that a completed split gave to the other cluster. This record is kept for ever [X1].
 */
export interface ForeignPart {
  readonly cluster: string;
  readonly nodes: readonly NodeId[];
  /** The client addresses of the other cluster's nodes at the time of the split. */
  readonly addresses: readonly string[];
  /** The TLS addresses of the other cluster's nodes. Absent if none was recorded. */
  readonly tlsAddresses?: readonly string[];
  readonly groups: readonly GroupId[];
  readonly namespaces: readonly number[];
  readonly tenants: readonly string[];
  /** The users of the other cluster's tenants. */
  readonly users: readonly string[];
}

/** The nodes that should lead the groups, see `leader-preference.ts`. */
export interface LeaderPreference {
  /** Increases with each change. */
  readonly version: number;
  /** In ascending order. Empty if all nodes are equally preferred. */
  readonly nodes: readonly NodeId[];
  /** The zones whose nodes should lead. If any are listed, `nodes` is kept up to date with their nodes. */
  readonly zones: readonly string[];
}

/** A group that has lost its majority for good, see `machine/abandon/records.ts`. It is kept for ever. */
export interface AbandonedGroup {
  readonly group: GroupId;
  readonly stage: "surveying" | "loading" | "done";
  /** The node whose replica is loaded, and the last log index of that replica. Both are 0 if there is none. */
  readonly survivor: NodeId;
  readonly survivorIndex: number;
  /** The highest log index that any reachable node knew to be committed. */
  readonly knownIndex: number;
  /** How long the restored slots stay closed [R1]. */
  readonly holdMs: Millis;
  /** The minimum token, row ID and lock version counters for the restored slots [R2]. */
  readonly floor: {
    readonly tokenCounter: number;
    readonly nextRow: number;
    readonly lockVersion: number;
  };
  /** 0 until the stage is `done`. Lengthening the freeze updates this time. */
  readonly endedMs: WallMillis;
  /**
   * The slots that were lost, see `KeySlots.text`. Absent until loading begins, and if it began below feature level 9.
   */
  readonly slots?: string;
}

export interface ClusterMap {
  /** Increases with each change. */
  readonly version: number;
  /** Groups with a lower id are open. The others are closed or being emptied. */
  readonly openGroups: number;
  /**
   * The batches of groups that have been created, oldest first. The first batch is the cluster's bootstrap, whose
   * members are stored in the data directories instead.
   */
  readonly foundings: readonly Founding[];
  readonly lastMove: number;
  /** Oldest first. */
  readonly moves: readonly Move[];
  /** The memory limit of the smallest member, see `memory-limit.ts`. Absent until there are several groups. */
  readonly stateBytesMax?: number;
  /** Absent while every node hosts every group. */
  readonly placement?: Placement;
  readonly leaders?: LeaderPreference;
  readonly split?: Split;
  /**
   * The placement version at which slot moves between the sides of a split were last blocked or unblocked, see
   * `machine/split/seal.ts`.
   */
  readonly sealVersion?: number;
  /** What each completed split gave to the other cluster, oldest first. */
  readonly foreign?: readonly ForeignPart[];
  readonly abandoned?: readonly AbandonedGroup[];
  /** Increases with each attempt to restore the slots of abandoned groups [A3]. */
  readonly recoveryRound?: number;
  /** Set in a cluster that a split has created. */
  readonly origin?: Origin;
}

interface Origin {
  /** The cluster's id, which overrides that of the data directories. */
  readonly cluster: string;
  /** The cluster's first nodes. */
  readonly founders: readonly NodeId[];
  /** The identities of the parent and then of its predecessors. Absent if the split ran below feature level 17. */
  readonly ancestors?: readonly string[];
}

export type MapChange =
  /** `spread` is null if no slots are to be moved to the new groups. */
  | { readonly kind: "groups"; readonly count: number; readonly spread: MoveRequest | null }
  | ({ readonly kind: "found" } & Founding)
  | ({ readonly kind: "move" } & MoveRequest)
  | { readonly kind: "memory"; readonly bytes: number }
  | { readonly kind: "cancel"; readonly id: number }
  | { readonly kind: "arrived"; readonly id: number; readonly slots: string }
  | { readonly kind: "paused"; readonly id: number; readonly pauseMs: Millis }
  /** These slots cannot move. The rest of the move continues. */
  | {
      readonly kind: "stuck";
      readonly id: number;
      readonly slots: string;
      readonly reason: string;
    };

/** Parses the stored cluster map. `text` is empty if the cluster's map has never been changed. */
export function decodeMap(text: string, foundingGroups: number): ClusterMap {
  if (text !== "") return JSON.parse(text) as ClusterMap;
  const foundings = [{ groups: foundingGroups, members: [] }];
  return { version: 0, openGroups: foundingGroups, foundings, lastMove: 0, moves: [] };
}

/** Returns the number of groups, open or closed. */
export function foundedGroups({ foundings }: ClusterMap): number {
  return foundings.at(-1)?.groups ?? 0;
}

/** Returns the initial members of a group, or an empty list for a group that was created with the cluster. */
export function foundersOf({ foundings }: ClusterMap, group: GroupId): readonly FoundingMember[] {
  return foundings.find(({ groups }) => group < groups)?.members ?? [];
}

export function isAbandoned({ abandoned }: ClusterMap, id: GroupId): boolean {
  return abandoned?.some(({ group }) => group === id) ?? false;
}

export function openMoves({ moves }: ClusterMap): readonly Move[] {
  return moves.filter(({ state }) => state === "moving");
}

export function destinationOf({ to }: Move, slot: KeySlot): GroupId {
  return "group" in to ? to.group : groupOfHashSlot(slot % HASH_SLOTS, to.spread);
}

/** Returns the slots that a move still has to bring to a group. */
export function leftFor({ to, left }: Move, group: GroupId): KeySlots {
  if ("group" in to) return to.group === group ? new KeySlots(left) : KeySlots.NONE;
  if (group >= to.spread) return KeySlots.NONE;
  return KeySlots.ofHashSlots(...slotsOfGroup(group, to.spread)).intersection(new KeySlots(left));
}

/** Returns the changed map, or an error message for the operator. */
export function changedMap(
  map: ClusterMap,
  change: MapChange,
  wallMs: WallMillis,
): ClusterMap | string {
  const next = applied(map, change, wallMs);
  if (typeof next === "string") return next;
  const ended = next.moves.filter(({ state }) => state !== "moving");
  const dropped = new Set(ended.sort((a, b) => b.id - a.id).slice(MOVES_KEPT_MAX));
  const moves = next.moves.filter((move) => !dropped.has(move));
  return { ...next, version: map.version + 1, moves };
}

function applied(map: ClusterMap, change: MapChange, wallMs: WallMillis): ClusterMap | string {
  switch (change.kind) {
    case "groups":
      return withGroups(map, change, wallMs);
    case "found": {
      const { groups, members } = change;
      if (groups <= foundedGroups(map)) return map;
      // The members may have been chosen before PAXOS.REPLICAS took effect. The leader then chooses again.
      const { replicas = members.length } = map.placement ?? {};
      if (members.length !== replicas) return map;
      return { ...map, foundings: [...map.foundings, { groups, members }] };
    }
    case "move":
      return withMove(map, change, wallMs);
    case "memory":
      return { ...map, stateBytesMax: change.bytes };
    case "cancel":
    case "arrived":
    case "paused":
    case "stuck": {
      const move = map.moves.find(({ id }) => id === change.id);
      if (move === undefined) return `there is no move ${change.id}; PAXOS.MOVES lists them`;
      const next = changedMove(move, change, wallMs);
      if (typeof next === "string") return next;
      return { ...map, moves: map.moves.map((one) => (one === move ? next : one)) };
    }
  }
}

function withGroups(
  map: ClusterMap,
  { count, spread }: Extract<MapChange, { kind: "groups" }>,
  wallMs: WallMillis,
): ClusterMap | string {
  const conflicting = openMoves(map).find(({ to }) => highestGroup(to) >= count);
  if (conflicting !== undefined) {
    return `move ${conflicting.id} brings slots to group ${highestGroup(conflicting.to)}; wait for it, or end it with PAXOS.CANCEL`;
  }
  const next = { ...map, openGroups: count };
  return spread === null ? next : withMove(next, spread, wallMs);
}

function withMove(map: ClusterMap, request: MoveRequest, wallMs: WallMillis): ClusterMap | string {
  const { subject, to } = request;
  const group = highestGroup(to);
  if (group >= map.openGroups) {
    const state = group < foundedGroups(map) ? "is closed, or being emptied" : "does not exist";
    return `group ${group} ${state}: the open groups are 0 to ${map.openGroups - 1}, and PAXOS.GROUPS opens more`;
  }
  const open = openMoves(map);
  if (open.length >= MOVES_OPEN_MAX) return `${MOVES_OPEN_MAX} moves are open; wait for one to end`;
  const wanted = new KeySlots(request.slots);
  const other = open.find(({ left }) => new KeySlots(left).intersection(wanted).size > 0);
  if (other !== undefined) {
    return `move ${other.id} (${other.subject}) has some of these slots; wait for it, or end it with PAXOS.CANCEL`;
  }
  const id = map.lastMove + 1;
  const slots = wanted.text;
  const counted = new KeySlots(request.counted).text;
  const move: Move = {
    ...{ id, subject, slots, counted, to, state: "moving", left: slots, arrived: 0 },
    ...{ reason: "", beganMs: wallMs, endedMs: 0, longestPauseMs: 0 },
  };
  return { ...map, lastMove: id, moves: [...map.moves, move] };
}

function changedMove(
  move: Move,
  change: Extract<MapChange, { id: number }>,
  wallMs: WallMillis,
): Move | string {
  if (change.kind === "paused") {
    return { ...move, longestPauseMs: Math.max(move.longestPauseMs, change.pauseMs) };
  }
  if (move.state !== "moving") {
    if (change.kind !== "cancel" || move.state === "cancelled") return move;
    return `move ${move.id} has ended (${move.state}); to take it back, move its slots again`;
  }
  if (change.kind === "cancel") return { ...move, state: "cancelled", left: [], endedMs: wallMs };
  const before = new KeySlots(move.left);
  const slots = before.intersection(new KeySlots(change.slots));
  const rest = before.without(slots);
  const left = rest.text;
  const next =
    change.kind === "stuck"
      ? { ...move, left, reason: slots.size === 0 ? move.reason : change.reason }
      : {
          ...move,
          left,
          arrived: move.arrived + slots.intersection(new KeySlots(move.counted)).size,
        };
  if (rest.size > 0) return next;
  return { ...next, state: next.reason === "" ? "done" : "failed", endedMs: wallMs };
}

function highestGroup(to: Destination): GroupId {
  return "group" in to ? to.group : to.spread - 1;
}
