/**
 * The *seed* is the initial state of a new cluster's group 0. The old cluster stores it as JSON until the leaving nodes
 * have it. Each of them applies it to an empty state machine, so all of them get the same state.
 */
import type { Millis, LogIndex, WallMillis } from "../../base/ids.ts";
import { KeySlots, namespaceOf } from "../../base/slots/key-slots.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { ClusterMap, FoundingMember } from "../cluster/cluster-map.ts";
import type { Entry } from "../entry.ts";
import { NO_ORIGINS } from "../entry.ts";
import { mapRefusal } from "../error-replies.ts";
import { adoptSecrets, inheritedSecrets } from "../history/secrets.ts";
import { historyAfterSplit } from "../history/settings.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { heldLevelOf, setLevelHold } from "../cluster/level-hold.ts";
import type { OwnershipFacts } from "../moves/ownership.ts";
import type { OperationHost } from "../operations/definition.ts";
import type { Script } from "../script/script-cache.ts";
import { COMMON } from "../script/script-cache.ts";
import { raisedStepLimit, setStepLimit } from "../script/step-limit.ts";
import { findTenant, tenantNames, writeTenant } from "../access/tenants.ts";
import { findUser, userNames, writeUser } from "../access/users.ts";
import { foreignNameError } from "./rules.ts";
import { foreignNamespaces } from "./sides.ts";

/**
 * [X3] The new group 0 continues this far beyond the old one's log index. To a leaving node, the new group's initial
 * state is then a snapshot that covers every entry of the old log, including later ones. The old log would need
 * centuries to get that far.
 */
export const SPLIT_INDEX_GAP = 2 ** 44;

type NamedRecord = readonly [name: string, fields: readonly (readonly [string, string])[]];

interface Seed {
  readonly index: LogIndex;
  readonly level: number;
  readonly nowMs: Millis;
  readonly wallMs: WallMillis;
  readonly members: readonly FoundingMember[];
  readonly map: ClusterMap;
  readonly ownership: OwnershipFacts;
  readonly counters: Parameters<Keyspace["advanceCountersPast"]>[0];
  readonly tenants: readonly NamedRecord[];
  readonly users: readonly NamedRecord[];
  readonly scripts: readonly Pick<Script, "sha" | "body" | "owner">[];
  /** The document `history-options`, if there is one. */
  readonly history?: string | undefined;
  /** The secrets of the history, if the old cluster has stored any. */
  readonly secrets?: readonly string[] | undefined;
  /** Absent unless the limit is raised. */
  readonly stepLimit?: number | undefined;
  /** Absent unless the feature level is held. */
  readonly isLevelHeld?: true | undefined;
}

/**
 * Encodes the initial state of a new cluster's group 0: everything in the old group 0 that `map`, the new cluster's
 * map, does not assign to another cluster.
 */
export function encodeSeed(
  keyspace: Keyspace,
  { map, members, scripts }: Pick<Seed, "map" | "members" | "scripts">,
): string {
  const { level, nowMs, wallMs, tokenEpoch, tokenCounter, nextRow } = keyspace;
  const foreign = foreignNamespaces(map);
  const secrets = inheritedSecrets(keyspace.documents);
  const seed: Seed = {
    ...{ index: keyspace.events.index + SPLIT_INDEX_GAP, level, nowMs, wallMs, members, map },
    ownership: keyspace.ownership.facts,
    history: keyspace.documents.get("history-options") || undefined,
    secrets: secrets.length > 0 ? secrets : undefined,
    stepLimit: raisedStepLimit(keyspace),
    isLevelHeld: heldLevelOf(keyspace) > 0 || undefined,
    counters: { tokenEpoch, tokenCounter, nextRow },
    tenants: tenantNames(keyspace)
      .filter((name) => foreignNameError(map, "tenant", name) === null)
      .map((name) => [name, [...(findTenant(keyspace, name) ?? [])]]),
    users: userNames(keyspace)
      .filter((name) => foreignNameError(map, "user", name) === null)
      .map((name) => [name, [...(findUser(keyspace, name) ?? [])]]),
    scripts: scripts
      .filter(({ owner }) => owner === COMMON || !foreign.includes(namespaceOf(owner)))
      .map(({ sha, body, owner }) => ({ sha, body, owner })),
  };
  return JSON.stringify(seed);
}

/** Returns the first entry of the new group 0, its log index, and the group's members after that entry. */
export function firstEntry(text: string): Pick<Seed, "index" | "members"> & { entry: Entry } {
  const { index, members, level, nowMs, wallMs } = JSON.parse(text) as Seed;
  const operations = [{ kind: "split-found", seed: text } as const];
  const entry = { level, nowMs, wallMs, operations, proposal: null, origins: NO_ORIGINS };
  return { index, members, entry };
}

export function applySeed(keyspace: Keyspace, text: string, host: OperationHost): Reply {
  const { documents, ownership } = keyspace;
  if (documents.get("cluster-map") !== "") return mapRefusal("a seed needs an empty group");
  const seed = JSON.parse(text) as Seed;
  keyspace.advanceCountersPast(seed.counters);
  documents.set("cluster-map", JSON.stringify(seed.map));
  if (seed.history !== undefined) {
    const cluster = seed.map.origin?.cluster ?? "";
    documents.set("history-options", historyAfterSplit(seed.history, cluster, seed.index));
  }
  adoptSecrets(documents, seed.secrets ?? []);
  setStepLimit(keyspace, seed.stepLimit);
  setLevelHold(keyspace, seed.isLevelHeld === true);
  ownership.change(seed.ownership, KeySlots.NONE);
  for (const [name, fields] of seed.tenants) writeTenant(keyspace, name, new Map(fields));
  for (const [name, fields] of seed.users) writeUser(keyspace, name, new Map(fields));
  for (const { sha, body, owner } of seed.scripts) {
    host.loadScript({ kind: "script-load", sha, body, tenant: owner });
  }
  return OK;
}
