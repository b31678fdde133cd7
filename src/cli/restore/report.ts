/** The text that tells an operator what a restore has done, and what may have been lost. */
import type { ClusterCopy } from "../../backup/copy.ts";
import { floorToken } from "../../backup/counter-floor.ts";
import type { RestoreTerms } from "../../backup/restore-steps.ts";
import type { Millis } from "../../base/ids.ts";
import { showDuration } from "../../config/values.ts";
import { count } from "../move-text.ts";

interface Restored extends RestoreTerms {
  readonly cluster: string;
  readonly keys: number;
  /** Null if the time of the copy is unknown or in the future. */
  readonly ageMs: Millis | null;
}

export function restoreReport(copy: ClusterCopy, restored: Restored): string {
  const { cluster, keys, floor, holdMs, ageMs } = restored;
  const scripts = copy.scripts.filter(({ loaded }) => loaded).length;
  const loaded = [
    counted(keys, "key"),
    counted(copy.users.size, "user"),
    counted(copy.tenants.size, "tenant"),
    counted(scripts, "script"),
  ];
  const since = ageMs === null ? "the copy was made" : `the copy was made, ${ageText(ageMs)} ago`;
  const losses = [
    `every write since ${since}; counters kept with INCR go back`,
    "waiters, tickets, sessions, BIND locks, Redlock locks, and keys that expire within the hold",
    "locks taken since then without a TTL, or with a lease longer than the hold: stop their owners",
  ];
  if (copy.missingSlots.size > 0) {
    const groups = copy.missingGroups.join(", ");
    const why = groups === "" ? "were moving between groups" : `were in groups ${groups}`;
    losses.push(`all keys of the hash slots that ${why}, of which there is no copy`);
  }
  return [
    `Restored cluster ${copy.clusterId} into cluster ${cluster}: ${loaded.join(", ")}.`,
    `Fencing tokens continue above ${floorToken(floor)}. Restored locks have new tokens.`,
    `Keys are unavailable for ${showDuration(holdMs, "milliseconds")}, until all old leases have ended.`,
    "What may have been lost:",
    ...losses.map((loss) => `  - ${loss}`),
    `Never start the nodes of cluster ${copy.clusterId} again.`,
    `If you later restore another copy of cluster ${copy.clusterId}, pass --tokens-above, or tokens may go back.`,
    "",
  ].join("\n");
}

function counted(number: number, noun: string): string {
  return `${count(number)} ${noun}${number === 1 ? "" : "s"}`;
}

function ageText(ms: Millis): string {
  const seconds = Math.ceil(ms / 1000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7_200
    ? `${Math.ceil(seconds / 60)} minutes`
    : `${Math.ceil(seconds / 3_600)} hours`;
}
