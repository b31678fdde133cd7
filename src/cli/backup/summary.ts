/** Describes a copy of a cluster for an operator. */
import type { ClusterCopy } from "../../backup/copy.ts";
import { showDuration } from "../../config/values.ts";

export function copySummary(copy: ClusterCopy): string {
  const total = (name: "keys" | "locks"): number =>
    [...copy.contents.values()].reduce((sum, contents) => sum + contents[name], 0);
  const lines: (readonly [label: string, value: string | number])[] = [
    ["Cluster", copy.clusterId],
    ["Time", copy.wallMs === 0 ? "unknown" : new Date(copy.wallMs).toISOString()],
    ["Feature level", copy.level],
    ["Groups", copy.groups.length],
    ["Keys", total("keys")],
    ["Locks", total("locks")],
    ["Longest lease", copy.longestLeaseMs === 0 ? "none" : leaseText(copy.longestLeaseMs)],
    ["Users", copy.users.size],
    ["Tenants", copy.tenants.size],
    ["Scripts", copy.scripts.length],
  ];
  if (copy.missingGroups.length > 0) lines.push(["Missing groups", copy.missingGroups.join(", ")]);
  const width = Math.max(...lines.map(([label]) => label.length)) + 2;
  return lines.map(([label, value]) => `${`${label}:`.padEnd(width)}${value}\n`).join("");
}

function leaseText(ms: number): string {
  return showDuration(Math.ceil(ms), "milliseconds");
}
