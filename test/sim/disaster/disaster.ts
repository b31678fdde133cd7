/** The part of a recovery run that destroys nodes, and plays the operator who recovers from that. */
import type { SimNode } from "../sim-node.ts";
import type { SimCluster } from "./sim-cluster.ts";

export interface Disaster {
  /** The cluster that is running now. */
  readonly cluster: SimCluster;
  /** The nodes that accept clients. */
  readonly servers: readonly SimNode[];
  /** The true time of the latest disaster, or Infinity before the first. */
  readonly struckMs: number;
  /** The operator has stopped the clients until this true time, so they use no lock that they have requested earlier. */
  readonly stoppedUntilMs?: number;
  start(): void;
  /** Returns the reason why the recovery is not complete, or null. */
  unrest(): string | null;
}
