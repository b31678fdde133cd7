/**
 * [X1] The default databases stay in the old cluster of a split, also if the new one is restored. The restored cluster
 * has none of the split's groups, so it records their place as an entry of `Roster.replaces`, which later restores inherit.
 */
import type { Roster } from "../../base/identity/roster.ts";
import type { ClusterMap, ForeignPart } from "../cluster/cluster-map.ts";
import { foreignParts } from "./sides.ts";

/** The space keeps the entry from being read as the ID of a cluster. */
const PREFIX = "default-databases= ";

export type OtherCluster = Pick<ForeignPart, "cluster" | "addresses" | "tlsAddresses">;

/** Returns the entry for a cluster that is restored from this map and roster, if it needs one. */
export function defaultDatabaseEntries(map: ClusterMap, roster: Roster): string[] {
  const other =
    foreignParts(map).find(({ namespaces }) => namespaces.includes(0)) ??
    clusterOfDefaultDatabases(roster);
  if (other === undefined) return [];
  const { cluster, addresses, tlsAddresses = [] } = other;
  return [`${PREFIX}${cluster} ${addresses.join()} ${tlsAddresses.join()}`];
}

/** Returns the cluster that has the default databases, if this one is the restored copy of a cluster without them. */
export function clusterOfDefaultDatabases({
  replaces,
}: Pick<Roster, "replaces">): OtherCluster | undefined {
  const entry = replaces.find((one) => one.startsWith(PREFIX));
  if (entry === undefined) return undefined;
  const [cluster = "", plain = "", tls = ""] = entry.slice(PREFIX.length).split(" ");
  return {
    cluster,
    addresses: plain.split(","),
    ...(tls !== "" && { tlsAddresses: tls.split(",") }),
  };
}
