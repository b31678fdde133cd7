/** Plain views of lock records, for the deadlock detector and for session cleanup. */
import type { Millis, NodeId } from "../../base/ids.ts";

/** One owner waits for another. */
export interface LockEdge {
  readonly db: number;
  readonly key: string;
  readonly waiter: number;
  /** Group time of the arrival; the waiter with the highest, then the highest id, is the youngest. */
  readonly arrivedMs: number;
  readonly owner: string;
  readonly holder: string;
  /** The token of the holder; empty where it is itself a waiter in front. */
  readonly token: string;
  /** For how long it has waited; times of arrival mean nothing to other groups. */
  readonly waitedMs: Millis;
}

/** A session as a node sees it that looks for those of a lost node. */
export interface SessionView {
  readonly session: string;
  readonly node: NodeId;
  readonly boot: number;
  /** 0 for one that lives; else the group time through which it may come back. */
  readonly endsMs: number;
}
