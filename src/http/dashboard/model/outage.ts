/** Describes a node that is down: since when, and what happens to its replicas. */
import type { ViewNode } from "../../../commands/paxos/cluster-view.ts";
import { clock, day, duration, sentence } from "./format.ts";

/** `atMs` is the time at which the status was received. */
export function outageText(node: ViewNode, atMs: number): string {
  const { downMs } = node;
  if (downMs === undefined) return replacementText(node);
  const sinceMs = atMs - downMs;
  const date = day(sinceMs) === day(atMs) ? "" : `${day(sinceMs)} `;
  return `Down since ${date}${clock(sinceMs)} (${duration(downMs)}). ${replacementText(node)}`;
}

function replacementText({ zone, replaceInMs, notReplaced }: ViewNode): string {
  // Nodes report a zone, which may be empty, exactly when placement is on.
  if (zone === undefined)
    return "Without placement, it is not replaced automatically: restart it, or run paxlock member replace.";
  if (notReplaced !== undefined) return `${sentence(notReplaced)}.`;
  if (replaceInMs === undefined)
    return "The balancer has not reported whether it will be replaced.";
  if (replaceInMs === 0) return "Its replicas are moving to other nodes.";
  const seconds = Math.ceil(replaceInMs / 1_000);
  return `Its replicas move to other nodes in ${Math.floor(seconds / 60)} min ${seconds % 60} s.`;
}
