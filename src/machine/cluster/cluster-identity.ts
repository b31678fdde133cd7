/**
 * Derives a cluster's identity from the state of group 0. It is a digest of the cluster's name and of a random value
 * that never changes: the ID of the first data directory in the roster or, after a split, the parent's identity.
 *
 * A value that was drawn at feature level 17 would be missing from earlier backups, whose restored clusters could then
 * not name their predecessor. Agents store identities, so the derivation must never change.
 */
import type { ClusterIdentity } from "../../base/identity/cluster-identity.ts";
import { IDENTITY_DIGITS } from "../../base/identity/cluster-identity.ts";
import type { Hashes } from "../../base/ports.ts";
import type { Roster } from "../../base/identity/roster.ts";
import { ANCESTOR_PREFIX } from "../../base/identity/roster.ts";
import type { ClusterMap } from "./cluster-map.ts";
import { decodeDirectories } from "./member-directories.ts";
import { decodeRestoreState } from "../restore/restore-state.ts";

/** Returns an empty identity until the roster has its first member. */
export function identityOf(
  name: string,
  { origin }: ClusterMap,
  { directories, replaces }: Roster,
  { sha1 }: Hashes,
): ClusterIdentity {
  const { ancestors = [], founders = [] } = origin ?? {};
  const [first] = directories.values();
  const seed = ancestors[0] ?? first?.id;
  const inherited = new Set(replaces.filter((entry) => entry.startsWith(ANCESTOR_PREFIX)));
  return {
    name,
    identity: seed === undefined ? "" : sha1(`${seed} ${name}`).slice(0, IDENTITY_DIGITS),
    replaces: replaces.filter((entry) => !entry.includes(" ") && !inherited.has(entry)),
    ancestors: [
      ...ancestors,
      ...[...inherited].map((entry) => entry.slice(ANCESTOR_PREFIX.length)),
    ],
    founders,
  };
}

/** `documents` are those of group 0. */
export function rosterOf(documents: {
  get(name: "member-directories" | "recovery"): string | undefined;
}): Roster {
  return {
    directories: decodeDirectories(documents.get("member-directories") ?? ""),
    replaces: decodeRestoreState(documents.get("recovery") ?? "").replaces,
  };
}
