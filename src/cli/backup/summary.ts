/** Describes a copy of a cluster for an operator. */
import type { ClusterCopy, Omission } from "../../backup/copy.ts";
import { showDuration } from "../../config/quantities.ts";
import { count } from "../admin/move-text.ts";
import type { Missing } from "./download.ts";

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
  for (const omission of copy.omissions) lines.push(["Left out", omissionText(omission)]);
  const width = Math.max(...lines.map(([label]) => label.length)) + 2;
  return lines.map(([label, value]) => `${`${label}:`.padEnd(width)}${value}\n`).join("");
}

/** Names what a partial copy lacks, as in "group 1 and the keys of 8,192 hash slots". */
export function missingText({ missingGroups: groups, missingSlots }: Missing): string {
  // Each tenant has its own hash slots, which usually are in the same groups.
  const slots = missingSlots.namespaces.reduce((all, set) => all.union(set)).size;
  const keys = `the keys of ${count(slots)} hash slot${slots === 1 ? "" : "s"}`;
  if (groups.length === 0) return keys;
  const names = `group${groups.length === 1 ? "" : "s"} ${groups.join(", ")}`;
  return slots === 0 ? `${names}, which had no hash slots` : `${names} and ${keys}`;
}

export function omissionText({
  group,
  first,
  last,
  operations,
  hasScripts,
  failure,
}: Omission): string {
  const range = first === last ? `index ${first}` : `indexes ${first} to ${last}`;
  const size = `${count(operations)} operation${operations === 1 ? "" : "s"}`;
  const reason = failure ?? "the first is missing, or the entries of two leaders conflict there";
  const doubt = hasScripts
    ? "; the leases that their scripts request could not be fully checked"
    : "";
  return `log ${range} of group ${group}, with ${size} (${reason})${doubt}`;
}

function leaseText(ms: number): string {
  return showDuration(Math.ceil(ms), "milliseconds");
}
