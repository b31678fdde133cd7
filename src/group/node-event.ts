/** Operational events that a node writes to its log for operators. */
import type { Degradation } from "../admin/health.ts";
import type { GroupId, NodeId } from "../base/ids.ts";
import type { Divergence } from "./agreement.ts";

export type NodeEvent =
  /** The leader of a group has changed. 0 means that the group has none. */
  | { readonly kind: "leader"; readonly group: GroupId; readonly leader: NodeId }
  /** This node has become degraded, has changed its cause or readiness or, with null, has recovered. */
  | { readonly kind: "health"; readonly node: NodeId; readonly degradation: Degradation | null }
  /** This node has lost contact with all peers again. */
  | { readonly kind: "outages"; readonly node: NodeId; readonly count: number }
  /** Disk writes hang without an error, or have resumed. */
  | { readonly kind: "disk-stall"; readonly isOver: boolean }
  /** A membership change has taken effect. `members` has the form `1 2 3 (4 learns)`. */
  | { readonly kind: "members"; readonly group: GroupId; readonly members: string }
  /** A node announces a new address. `problem` says why it was not recorded, and is empty if it was. */
  | {
      readonly kind: "address";
      readonly node: NodeId;
      readonly address: string;
      readonly problem: string;
    }
  /** This node has deleted its replica of a group that now runs on other nodes. */
  | { readonly kind: "dropped"; readonly group: GroupId }
  /** The comparison of the local replica with the other members has a new result. */
  | ({
      readonly kind: "divergence";
      readonly group: GroupId;
      readonly isEnforced: boolean;
    } & Divergence)
  /** Abandoning a group has reached a new stage. */
  | { readonly kind: "abandoned"; readonly group: GroupId; readonly isRestored: boolean }
  /** The surviving replica of an abandoned group cannot apply the log entries from `first` on. */
  | {
      readonly kind: "left-out";
      readonly group: GroupId;
      readonly first: number;
      readonly last: number;
      readonly reason: string;
    }
  /** This node has carried out a split. `cluster` is its own cluster from now on. */
  | { readonly kind: "split"; readonly cluster: string; readonly other: string }
  /** The value of `--replicas` has no effect on the cluster. */
  | { readonly kind: "replicas-ignored"; readonly replicas: number; readonly reason: string }
  /** `--bootstrap restore` has no effect, because the cluster has served writes. */
  | { readonly kind: "restore-ignored" }
  /** A new group takes its token floor from clocks that disagree, or that show an impossible date. */
  | { readonly kind: "uncertain-floor"; readonly group: GroupId }
  /** The balancer on this node has changed the cluster map. */
  | { readonly kind: "balance"; readonly action: string; readonly reason: string }
  /** The cluster's history settings have changed. */
  | { readonly kind: "history-settings"; readonly settings: string }
  /** The history options of the nodes need attention. */
  | { readonly kind: "history-problem"; readonly problem: string }
  /** A history sink lacks `events` events in total, in the groups of this node. `lastMs` is the time of the last loss. */
  | {
      readonly kind: "history-loss";
      readonly sink: string;
      readonly events: number;
      readonly lastMs: number;
    }
  /** A history sink has begun to fail or, if `error` is empty, works again. */
  | { readonly kind: "history-sink"; readonly sink: string; readonly error: string }
  /** A peer has sent a message that cannot be decoded. */
  | { readonly kind: "bad-body"; readonly from: NodeId; readonly reason: string }
  /** A bug has kept this node from encoding the reply for a client of node `to`. */
  | { readonly kind: "bad-reply"; readonly to: NodeId; readonly stack: string }
  /** The code for lock statistics has met a bug. */
  | { readonly kind: "statistics-failed"; readonly stack: string }
  /** A Redlock client treats the nodes of this cluster as independent servers, so it can never get a majority. */
  | { readonly kind: "redlock" }
  /** This node could not read a snapshot from its disk and has aborted the transfer. */
  | {
      readonly kind: "unread-snapshot";
      readonly group: GroupId;
      readonly to: NodeId;
      readonly reason: string;
    }
  /** The progress of a replica whose state is from an earlier release. */
  | {
      readonly kind: "migration";
      readonly group: GroupId;
      readonly state: "begun" | "installed" | "given up";
      readonly detail: string;
    }
  /** The progress of a snapshot that this node is receiving. */
  | {
      readonly kind: "snapshot";
      readonly group: GroupId;
      readonly from: NodeId;
      readonly state: "begun" | "installed" | "given up";
      readonly detail: string;
    };
