/**
 * Carries out a committed split on this node. A leaving node first replaces its group 0. Every node then stops using the
 * groups and nodes of the other cluster.
 *
 * [X3] A leaving node switches with one durable write: it installs a snapshot of the new group 0, which holds the new
 * cluster id, map and members. The snapshot comes from the seed in the old group 0, or from a node that has switched.
 * The two logs are far apart, and a node never gives a message of one log to its acceptor of the other.
 */
import type { GroupId, NodeId, LogIndex } from "../base/ids.ts";
import type { Lineage } from "../base/identity/lineage.ts";
import type { StoredRow } from "../base/ports.ts";
import { mergedRows } from "../base/stored-rows.ts";
import { clusterIdOf } from "../cluster/status/status.ts";
import type { ClusterMap, ForeignPart } from "../machine/cluster/cluster-map.ts";
import type { Entry } from "../machine/entry.ts";
import { REPLAY_FLOOR } from "../machine/frozen-machine.ts";
import type { Machine } from "../machine/machine.ts";
import { firstEntry, SPLIT_INDEX_GAP } from "../machine/split/seed.ts";
import { foreignParts, partOfNode } from "../machine/split/sides.ts";
import type { Member } from "../paxos/members.ts";
import type { PaxosMessage } from "../paxos/messages.ts";
import type { Replica } from "../replica/replica.ts";
import type { NodeContext } from "../router/node-context.ts";
import { encodeEntry } from "../wire/entry-codec.ts";
import type { SnapshotChunkMessage } from "../wire/peer-messages.ts";
import { encodeGroupMeta, encodeStateRow } from "../wire/state-codec.ts";

export interface SeparationHooks {
  newMachine(group: GroupId): Machine;
  /** Called when this node has learned of a split, or has started after one. `hasSwitched` is true for a new group 0. */
  separate(parts: readonly ForeignPart[], lineage: Lineage, hasSwitched: boolean): void;
}

export class Separation {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #hooks: SeparationHooks;
  /** The map whose splits this node has carried out. */
  #applied: ClusterMap | null = null;

  constructor(context: NodeContext, replica: Replica, hooks: SeparationHooks) {
    this.#context = context;
    this.#replica = replica;
    this.#hooks = hooks;
  }

  /**
   * True on a leaving node that knows of the point of no return but has not switched yet. Its map describes the staying
   * side, so the node must not act on it.
   */
  get isSeceding(): boolean {
    return partOfNode(this.#context.routes.map, this.#context.self) !== undefined;
  }

  /** Call this at the start, and whenever the cluster map may have changed. */
  follow(): void {
    const { map } = this.#context.routes;
    const before = this.#applied;
    if (map === before) return;
    // Only the latest split can be one that this node is leaving in.
    const parts = this.isSeceding ? foreignParts(map).slice(0, -1) : foreignParts(map);
    this.#applied = map;
    if (parts.length === this.#context.routes.foreign.length) return;
    const lineage = {
      clusterId: clusterIdOf(this.#context),
      founders: map.origin?.founders ?? [],
      foreignNodes: parts.flatMap(({ nodes }) => nodes),
    };
    const hasSwitched = before !== null && before.origin?.cluster !== map.origin?.cluster;
    this.#hooks.separate(parts, lineage, hasSwitched);
  }

  /**
   * Installs the initial state of the new group 0 on a leaving node. Call this periodically: a failed write is
   * repeated.
   */
  run(): void {
    const { self } = this.#context;
    const group = this.#replica.group(0);
    const seed = this.isSeceding ? group.machine.inspect.document("split-seed") : "";
    if (seed === "" || !this.#replica.mayInstall(0)) return;
    const { index, members, entry } = firstEntry(seed);
    this.#replica.fetchSnapshot(self, index, group);
    this.#replica.received(self, {
      ...{ kind: "snapshot-chunk", group: 0, transfer: 0, index: 0, last: true },
      appliedIndex: index,
      ...this.#firstState(entry, index, members),
    });
  }

  /** The other leaving nodes may have applied an old seed with an earlier release, and all must get the same state [U1]. */
  #firstState(
    entry: Entry,
    index: LogIndex,
    members: readonly Member[],
  ): Pick<SnapshotChunkMessage, "meta" | "rows"> {
    if (entry.level < REPLAY_FLOOR) {
      const frozen = this.#replica.newFrozen(0);
      frozen.apply(encodeEntry(entry), index, () => false);
      const { meta, rows } = frozen.takeChanges(members);
      return { meta, rows: [...mergedRows<StoredRow>([], rows)] };
    }
    const machine = this.#hooks.newMachine(0);
    machine.apply(entry, index);
    const { meta, changed } = machine.checkpoints.take();
    return {
      meta: encodeGroupMeta({ machine: meta, members }),
      rows: changed.map((row) => ({ row: row.row, bytes: encodeStateRow(row) })),
    };
  }

  /** True for a node of another cluster, whose link may not be closed yet. */
  ignores(node: NodeId): boolean {
    const { routes } = this.#context;
    if (routes.foreign.length === 0) return false;
    const isForeign = routes.foreign.some(({ nodes }) => nodes.includes(node));
    return isForeign && !this.#context.members.some(({ id }) => id === node);
  }

  /**
   * Handles a message of group 0 that belongs to another log than this node's, and returns false for any other message.
   * A message of a later log comes from a node of the new cluster, which sends it only to that cluster's members.
   */
  intercepts(from: NodeId, message: PaxosMessage): boolean {
    const index = indexOf(message);
    if (index === null) return false;
    const group = this.#replica.group(0);
    const distance = index - group.machine.appliedIndex;
    if (Math.abs(distance) < SPLIT_INDEX_GAP / 2) return false;
    if (distance > 0) this.#replica.fetchSnapshot(from, committedAt(message), group);
    return true;
  }
}

/** Returns the log index of a message that changes an acceptor, or null. */
function indexOf(message: PaxosMessage): LogIndex | null {
  if (message.kind === "prepare") return message.from;
  return message.kind === "accept" || message.kind === "heartbeat" ? message.chosen : null;
}

/** Returns a log index that the sender of such a message knows to be committed. */
function committedAt(message: PaxosMessage): LogIndex {
  return (indexOf(message) ?? 0) - Number(message.kind === "prepare");
}
