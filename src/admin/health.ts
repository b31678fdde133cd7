/** A node's judgement of its own health, and the words in which the log, the status and the health checks report it. */
import type { NodeId } from "../base/ids.ts";
import type { ValueOf } from "./record.ts";
import { choice, flag, named, record, text } from "./record.ts";

/** Each cause can produce the symptoms of the later ones, so the first one that applies is reported. */
export const HEALTH_CAUSES = ["disk", "cpu", "link", "lag"] as const;
export type HealthCause = (typeof HEALTH_CAUSES)[number];

/** Describes a node that is much slower than a majority of the cluster. */
export const DEGRADATION = record({
  cause: choice(HEALTH_CAUSES),
  /** The measurement, such as "its disk needs 1200 ms per fsync". */
  detail: text,
  /** False if clients should use another node. */
  isReady: named("ready", flag),
});

export type Degradation = ValueOf<typeof DEGRADATION>;

export function describeDegradation(node: NodeId, { detail, isReady }: Degradation): string {
  return `node ${node} is degraded${isReady ? "" : " and not ready"}: ${detail}`;
}

export function describeOutages(node: NodeId, outages: number): string {
  return `node ${node} has lost contact with all other nodes ${outages} times recently, so leadership returns to it later; check its links, and whether it is being paused`;
}
