/** Plain views of lock records, for the deadlock detector, session cleanup and `--nx-wait`. */
import type { Millis, NodeId } from "../../base/ids.ts";

/** A wait-for edge: `owner` waits for `holder`. */
export interface LockEdge {
  readonly db: number;
  readonly key: string;
  readonly waiter: number;
  /** The group time at which the request was queued. The youngest waiter has the highest time, then the highest id. */
  readonly arrivedMs: number;
  readonly owner: string;
  readonly holder: string;
  /** The holder's token. Empty if `holder` is an earlier waiter. */
  readonly token: string;
  /** The time spent waiting. Unlike `arrivedMs`, it can be compared across groups. */
  readonly waitedMs: Millis;
}

/** A session and the node that it is attached to, for the cleanup after a lost node. */
export interface SessionView {
  readonly session: string;
  readonly node: NodeId;
  readonly boot: number;
  /** 0 while the session is connected; otherwise the group time until which it may reconnect. */
  readonly endsMs: number;
}

export interface AttemptView {
  readonly session: string;
  readonly node: NodeId;
  readonly boot: number;
  readonly request: number;
}

/** The queue entries of polling clients in one replica. Its state may be stale, so use the results only as hints. */
export interface PlaceViews {
  isHeldBy(db: number, key: string, value: string): boolean;
  /** Estimates whether the polling client with this lock value can get the lock within `waitMs`. */
  isTurnNear(db: number, key: string, value: string, waitMs: Millis): boolean;
  /** Lists the multi-key lock attempts of a node's polling clients that are waiting for a reply. */
  multiKeyAttempts(node: NodeId): readonly AttemptView[];
}
