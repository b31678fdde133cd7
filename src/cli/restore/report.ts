/** The texts that tell an operator what a restore will do, what it has done, and what may be lost. */
import type { ClusterCopy } from "../../backup/copy.ts";
import { catchUpMs, floorToken, headroomYears } from "../../backup/counter-floor.ts";
import { longestKnownLease } from "../../backup/freeze-time.ts";
import type { LoadPlan, RestoreTarget } from "../../backup/restore-plan.ts";
import { formatDuration } from "../../base/format-duration.ts";
import type { Millis } from "../../base/ids.ts";
import { showDuration } from "../../config/quantities.ts";
import { count } from "../admin/move-text.ts";
import { omissionText } from "../backup/summary.ts";

const OLD_CLUSTER = {
  stopped: "has stopped: none of its known addresses leads to it",
  unchecked:
    "could not be checked, because the copy has no address that the new cluster does not use. Make sure that it has stopped",
  confirmed: "could not be checked, and you confirm that it has stopped",
  drill:
    "may still be running, and is not recorded as replaced. It must not serve the same clients",
} as const;

export function planText(
  copy: ClusterCopy,
  plan: LoadPlan,
  target: RestoreTarget & { readonly address: string },
): string {
  const { floor, holdMs, oldCluster } = plan;
  const headroom = counted(headroomYears(floor), "year");
  return lines([
    `Plan: restore cluster ${copy.clusterId} into cluster ${target.cluster} at ${target.address}.`,
    `Cluster ${copy.clusterId} ${OLD_CLUSTER[oldCluster]}.`,
    ...(oldCluster === "drill"
      ? []
      : [
          "Its nodes will stop for good if they find the new cluster. For a rehearsal, pass --drill.",
        ]),
    `Write freeze: all keys will be unavailable for ${showDuration(holdMs)}.`,
    ...freezeWarning(copy, holdMs),
    `Token floor: ${floorToken(floor)}, which leaves ${headroom} of headroom below 2^53.`,
    ...(target.clocksMs.length === 0 ? ["warning: could not check the clocks of the nodes."] : []),
    ...leadWarning(plan),
    "What may be lost:",
    ...losses(copy, plan),
  ]);
}

export function restoreReport(
  copy: ClusterCopy,
  plan: LoadPlan,
  { cluster, keys }: { readonly cluster: string; readonly keys: number },
): string {
  const scripts = copy.scripts.filter(({ loaded }) => loaded).length;
  const loaded = [
    counted(keys, "key"),
    counted(copy.users.size, "user"),
    counted(copy.tenants.size, "tenant"),
    counted(scripts, "script"),
  ];
  return lines([
    `Restored cluster ${copy.clusterId} into cluster ${cluster}: ${loaded.join(", ")}.`,
    `Fencing tokens continue above ${floorToken(plan.floor)}. Restored locks have new tokens.`,
    `Keys are unavailable for ${showDuration(plan.holdMs)}, until all old leases have ended.`,
    "What may have been lost:",
    ...losses(copy, plan),
    ...(plan.oldCluster === "drill"
      ? []
      : [`Never start the nodes of cluster ${copy.clusterId} again.`]),
    ...leadWarning(plan),
  ]);
}

export function freezeWarning(copy: ClusterCopy, holdMs: Millis): string[] {
  const leaseMs = longestKnownLease(copy);
  if (holdMs >= leaseMs) return [];
  return [
    `warning: the copy shows leases of up to ${showDuration(leaseMs)}. Such a lock could be granted twice, because --hold is shorter.`,
  ];
}

export function lines(all: readonly string[]): string {
  return `${all.join("\n")}\n`;
}

function leadWarning({ floor, nowMs }: LoadPlan): string[] {
  const aheadMs = catchUpMs(floor, nowMs);
  if (aheadMs < 2_000) return [];
  const until = new Date(nowMs + aheadMs).toISOString();
  return [
    `warning: the token floor is ahead of the clock. Until ${until}, pass --tokens-above to every restore, or tokens may go back.`,
  ];
}

function losses(copy: ClusterCopy, { nowMs }: LoadPlan): string[] {
  const isDated = copy.wallMs !== 0 && copy.wallMs <= nowMs;
  const age = isDated ? `, ${formatDuration(nowMs - copy.wallMs)} ago` : "";
  const all = [
    `every write since the copy was made${age}; counters kept with INCR go back`,
    "waiters, tickets, sessions, BIND locks, Redlock locks, and keys that expire within the write freeze",
    "locks taken since then without a TTL, or with a lease longer than the write freeze: stop their owners",
    ...copy.omissions.map(omissionText),
  ];
  if (copy.missingSlots.size > 0) {
    const groups = copy.missingGroups.join(", ");
    const why = groups === "" ? "were moving between groups" : `were in groups ${groups}`;
    all.push(`all keys of the hash slots that ${why}, of which there is no copy`);
  }
  return all.map((loss) => `  - ${loss}`);
}

function counted(number: number, noun: string): string {
  return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}
