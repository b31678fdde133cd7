/**
 * Combines the snapshots of a cluster's groups into one copy, in which each slot appears at most once.
 *
 * Snapshots from different times may both claim a slot, and a slot in transit is only in its source's packet. A group's
 * lock version exceeds that of every earlier owner of its slots [M4], so the claim with the highest version is the newest.
 */
import type { GroupId, Millis } from "../base/ids.ts";
import { keySlot, KeySlots } from "../base/slots/key-slots.ts";
import { GROUPS_MAX } from "../base/limits.ts";
import type { Hashes } from "../base/ports.ts";
import { replacedEntries } from "../base/identity/roster.ts";
import { decodeCounterMark, markedTimeOf } from "../machine/abandon/counter-mark.ts";
import { pendingAbandons } from "../machine/abandon/records.ts";
import { identityOf, rosterOf } from "../machine/cluster/cluster-identity.ts";
import type { ClusterMap } from "../machine/cluster/cluster-map.ts";
import { decodeMap, foundedGroups } from "../machine/cluster/cluster-map.ts";
import { REPLAY_FLOOR } from "../machine/frozen-machine.ts";
import type { PacketRow } from "../machine/moves/packet.ts";
import { decodePacket } from "../machine/moves/packet.ts";
import { isTenantDatabase } from "../machine/namespace.ts";
import type { ClusterRecord } from "../machine/access/records.ts";
import { decodeRestoreState } from "../machine/restore/restore-state.ts";
import { foreignNameError } from "../machine/split/rules.ts";
import { ownGroups, ownSlots } from "../machine/split/sides.ts";
import { databaseOf } from "../machine/access/tenants.ts";
import type { ClusterCopy, CopyPart, GroupSnapshot } from "./copy.ts";
import { CopyError, interpreting } from "./copy.ts";
import { countContents } from "./count-contents.ts";
import { longestKnownLease } from "./freeze-time.ts";
import { GroupContents } from "./group-contents.ts";

const NO_GROUP_0 = "the data of group 0 is missing";

export interface CopySource {
  /** The id in the data directories. After a split, the id in the cluster map replaces it. */
  readonly clusterId: string;
  /** The number of groups that the cluster was created with. */
  readonly foundingGroups: number;
  /** See {@link ClusterCopy.address}. */
  readonly address?: string;
  /** At most one per group. Group 0 is required. Old snapshots must have been migrated. */
  readonly snapshots: readonly GroupSnapshot[];
  /**
   * Other replicas, of which only the leases count [R1]. The longest log may be that of a deposed leader, which lacks
   * the grants of its successor.
   */
  readonly unused?: readonly GroupSnapshot[];
}

/** The slots that one group owns or is sending, and the tenants that their rows belong to. */
interface Claim extends CopyPart {
  readonly tenants: ReadonlyMap<string, ClusterRecord>;
  /** The rest of the longest freeze that an earlier restore has placed on the slots. */
  readonly freezeMs: Millis;
}

/** Decodes every row once, so the rows of the result can be read without errors. Throws {@link CopyError}. */
export function buildCopy(source: CopySource, hashes: Hashes): ClusterCopy {
  return interpreting(() => checked({ ...combine(source), hashes }));
}

/** Checks the values that a restore takes from JSON documents and text fields. A NaN would pass every comparison. */
function checked(copy: ClusterCopy): ClusterCopy {
  const { counters, documents, wallMs, countersMs, clusterId } = copy;
  const counts = counters.flatMap((one) => [one.tokenCounter, one.nextRow, one.lockVersion]);
  check(
    counts.every((count) => Number.isSafeInteger(count) && count >= 0),
    "a counter",
  );
  check(Number.isFinite(longestKnownLease(copy)), "a lease");
  check(
    [wallMs, countersMs].every((ms) => new Date(ms).getTime() >= 0),
    "its time",
  );
  const roster = rosterOf(documents);
  const old = identityOf(clusterId, copy.map, roster, copy.hashes);
  const replaced = [...replacedEntries(old, roster.directories), ...roster.replaces];
  check(
    replaced.every((id) => typeof id === "string" && !/[\u0100-\uffff]/.test(id)),
    "the ID of a cluster",
  );
  return copy;
}

function check(isValid: boolean, value: string): void {
  if (!isValid) throw new CopyError(`the data is damaged: ${value} is invalid`);
}

function combine(source: CopySource): Omit<ClusterCopy, "hashes"> {
  const { clusterId, foundingGroups, address = "", snapshots, unused = [] } = source;
  const all = [...snapshots]
    .sort((a, b) => a.id - b.id)
    .map((snapshot) => new GroupContents(snapshot, foundingGroups));
  const [first] = all;
  if (first?.head.id !== 0) throw new CopyError(NO_GROUP_0);
  const map = decodeMap(first.documents.get("cluster-map") ?? "", foundingGroups);
  check(foundedGroups(map) <= GROUPS_MAX, "the number of groups");
  const groups = all.filter(({ head }) => belongsTo(map, head.id));
  checkRestoreComplete(groups);
  const heads = groups.map(({ head }) => head);
  // Until a split has finished, group 0 keeps the records of the tenants and users that the other cluster already serves.
  const own = (kind: "tenant" | "user", records: ClusterCopy["users"]): ClusterCopy["users"] =>
    new Map([...records].filter(([name]) => foreignNameError(map, kind, name) === null));
  const tenants = own("tenant", first.tenants);
  const claims = groups.flatMap(claimsOf).sort((a, b) => b.lockVersion - a.lockVersion);
  const parts: CopyPart[] = [];
  let unclaimed = ownSlots(map);
  for (const claim of claims) {
    const slots = claim.slots.intersection(unclaimed);
    if (slots.size > 0) parts.push(partOf(claim, slots, tenants));
    unclaimed = unclaimed.without(slots);
  }
  const level = Math.max(...heads.map((head) => head.level));
  const contents = countContents(parts);
  const namespaces = [...contents.values()];
  const wallMs = Math.min(...heads.map((head) => head.wallMs));
  const missingGroups = ownGroups(map).filter((id) => !heads.some((head) => head.id === id));
  const mark = decodeCounterMark(first.documents.get("counter-mark") ?? "");
  const floors = (map.abandoned ?? []).map(({ floor }) => floor);
  const omissions = snapshots.flatMap(({ id, omission }) =>
    belongsTo(map, id) ? (omission ?? []) : [],
  );
  const others = unused.filter(({ id }) => belongsTo(map, id));
  const leases = namespaces.concat(
    others.flatMap((snapshot) => {
      const group = new GroupContents(snapshot, foundingGroups);
      return [...countContents(claimsOf(group)).values()];
    }),
  );
  return {
    clusterId: map.origin?.cluster ?? clusterId,
    wallMs,
    level,
    groups: heads,
    counters: [...heads, ...floors, ...(missingGroups.length > 0 ? [mark.counters] : [])],
    countersMs: Math.min(wallMs, ...missingGroups.map((id) => markedTimeOf(mark, id))),
    missingGroups,
    omissions,
    missingSlots: unclaimed,
    members: first.members,
    address,
    map,
    documents: first.documents,
    users: own("user", first.users),
    tenants,
    scripts: scriptsOf(groups, tenants),
    contents,
    longestLeaseMs: Math.max(
      ...leases.map(({ longestLeaseMs }) => longestLeaseMs),
      ...omissions.map(({ leaseMs }) => leaseMs),
      ...others.map(({ omission }) => omission?.leaseMs ?? 0),
      ...claims.map(({ freezeMs }) => freezeMs),
      ...pendingAbandons(map).map(({ holdMs }) => holdMs),
    ),
    longestDelayMs: Math.max(0, ...leases.map(({ longestDelayMs }) => longestDelayMs)),
    parts: parts.sort((a, b) => a.group - b.group),
  };
}

/** Returns the {@link ClusterCopy.clusterId} without reading all groups. Throws {@link CopyError}. */
export function clusterIdOf({ clusterId, foundingGroups, snapshots }: CopySource): string {
  const first = snapshots.find(({ id }) => id === 0);
  if (first === undefined) throw new CopyError(NO_GROUP_0);
  return interpreting(() => {
    const { documents } = new GroupContents(first, foundingGroups);
    return (
      decodeMap(documents.get("cluster-map") ?? "", foundingGroups).origin?.cluster ?? clusterId
    );
  });
}

/**
 * Throws if the data comes from an unfinished restore. It would look complete, although it lacks keys and may lack the
 * token floor.
 */
function checkRestoreComplete(groups: readonly GroupContents[]): void {
  const states = groups.map(({ documents }) => decodeRestoreState(documents.get("recovery") ?? ""));
  const wasBegun = states.some(({ isAwaited, loading }) => isAwaited === true || loading !== null);
  if (!wasBegun || states[0]?.finished !== null) return;
  throw new CopyError(
    "the data is from a cluster whose restore had not completed; use the copy that was being restored",
  );
}

/**
 * True if the group is part of the cluster. The copy of group 0 may be older than the newest groups. An abandoned group
 * counts until its slots are restored.
 */
function belongsTo(map: ClusterMap, group: GroupId): boolean {
  const isAbandonPending = pendingAbandons(map).some((record) => record.group === group);
  return isAbandonPending || group >= foundedGroups(map) || ownGroups(map).includes(group);
}

function claimsOf(contents: GroupContents): Claim[] {
  const { head, meta, slots, documents, tenants } = contents;
  const { id: group, nextRow, tokenEpoch, tokenCounter, lockVersion } = head;
  const owned: Claim = {
    ...{ group, slots, tenants, nextRow, tokenEpoch, tokenCounter, lockVersion },
    nowMs: meta.nowMs,
    freezeMs: freezeLeftMs(decodeRestoreState(documents.get("recovery") ?? "").holds, meta.nowMs),
    rows: (wanted) => contents.rows(wanted?.needsStrings),
  };
  const text = documents.get("packet") ?? "";
  if (text === "") return [owned];
  const packet = decodePacket(text);
  const inTransit: Claim = {
    ...owned,
    slots: new KeySlots(packet.slots),
    hasUnmarkedLocks: head.level < REPLAY_FLOOR,
    tenants: new Map(packet.tenants.map(([name, fields]) => [name, new Map(fields)])),
    nowMs: packet.nowMs,
    freezeMs: freezeLeftMs(packet.holds ?? [], packet.nowMs),
    lockVersion: packet.lockVersion,
    rows: () => [...decodePacket(text).rows].sort((a, b) => a.row - b.row),
  };
  return [owned, inTransit];
}

function freezeLeftMs(freezes: readonly { readonly untilMs: Millis }[], nowMs: Millis): Millis {
  return Math.max(0, ...freezes.map(({ untilMs }) => untilMs - nowMs));
}

/** Restricts a claim to some of its slots, and to the tenants that group 0 lists. */
function partOf(
  { tenants: known, ...claim }: Claim,
  slots: KeySlots,
  tenants: ClusterCopy["tenants"],
): CopyPart {
  // A database may have passed to another tenant between the two snapshots.
  const tenantDatabases = new Set(
    [...tenants]
      .filter(([name, record]) => known.get(name)?.get("id") === record.get("id"))
      .map(([, record]) => databaseOf(record)),
  );
  const hasAllSlots = slots.size === claim.slots.size;
  const isKept = (row: PacketRow): boolean => {
    if (row.kind === "session") return true;
    if (isTenantDatabase(row.db) && !tenantDatabases.has(row.db)) return false;
    if (hasAllSlots) return true;
    return ("keys" in row ? row.keys : [row.key]).every((key) => slots.has(keySlot(row.db, key)));
  };
  return {
    ...claim,
    slots,
    *rows(wanted) {
      for (const row of claim.rows(wanted)) if (isKept(row)) yield row;
    },
  };
}

function scriptsOf(
  groups: readonly GroupContents[],
  tenants: ClusterCopy["tenants"],
): ClusterCopy["scripts"] {
  const databases = [...tenants.values()].map(databaseOf);
  const scripts = new Map<string, ClusterCopy["scripts"][number]>();
  for (const script of groups.flatMap((group) => group.scripts)) {
    if (isTenantDatabase(script.owner) && !databases.includes(script.owner)) continue;
    const key = `${script.owner} ${script.sha}`;
    if (scripts.get(key)?.loaded !== true) scripts.set(key, script);
  }
  return [...scripts.values()];
}
