/** Describes a split for `paxlock split` and `paxlock status`. */
import { childClusterId } from "../../base/identity/lineage.ts";
import type { SplitProgress } from "./layout.ts";
import { ranges, table } from "../output/columns.ts";
import type { PlanRow } from "../output/plan.ts";

/** Describes the stage of a split that is in progress, in one line. */
export function stageText({ stage, detail }: SplitProgress): string {
  if (stage === "committed") return `past the point of no return: ${detail}`;
  if (stage === "preparing") return `preparing: ${detail}`;
  return detail === "" ? "ready; paxlock split completes it" : `ready, but ${detail}`;
}

export function sideText(side: {
  readonly nodes: readonly number[];
  readonly tenants: readonly string[];
  readonly hasDefaultDatabases?: boolean;
}): string {
  const { nodes, tenants, hasDefaultDatabases = false } = side;
  const parts = hasDefaultDatabases ? ["the default databases"] : [];
  if (tenants.length > 0)
    parts.push(`${tenants.length === 1 ? "tenant" : "tenants"} ${tenants.join(", ")}`);
  return `nodes ${ranges(nodes)} with ${parts.join(" and ") || "no tenants"}`;
}

/** Lists the clusters on the other side of earlier splits, as they were at the time. */
export function otherClusterLines({ others }: SplitProgress): string[] {
  return others.map((other) => {
    const tls = other.tlsAddresses === undefined ? "" : ` (TLS: ${other.tlsAddresses.join(",")})`;
    return `  other cluster ${other.cluster}: ${sideText(other)}, at ${other.addresses.join(",")}${tls}`;
  });
}

export function splitPlan(progress: SplitProgress, force: boolean): PlanRow[] {
  const { cluster, others, wrongSide } = progress;
  const lost = force
    ? `the connections on the wrong side (${wrongSide} now), with their session-bound locks and waiting requests`
    : `nothing, because the split waits for the connections on the wrong side (${wrongSide} now)`;
  return [
    ["Cluster", cluster],
    ["Leaving", `${sideText(progress)}, including their locks, keys and users`],
    ["New cluster", `${childClusterId(cluster, others.length + 1)}, which needs its own backups`],
    ["Staying", "all other nodes and keys"],
    ["Lost", lost],
    ["Undo", "not possible after the point of no return"],
  ];
}

export function progressLines(progress: SplitProgress): string[] {
  switch (progress.stage) {
    case "planned":
      return [
        `The split is possible: ${sideText(progress)} would leave.`,
        ...connectionLines(progress),
      ];
    case "done":
      return [
        `The split is complete. This node is in cluster ${progress.cluster}.`,
        ...otherClusterLines(progress),
      ];
    case "ready": {
      const advice = [
        "Move these clients to their own side, or use --force to disconnect them.",
        "All Sentinel ports name one master, so give a Sentinel client an agent or a node of its side.",
      ];
      return [
        stageText(progress),
        ...connectionLines(progress),
        ...(progress.wrongSide > 0 ? advice : []),
      ];
    }
    case "none":
    case "preparing":
    case "committed":
      return [stageText(progress)];
  }
}

function connectionLines({ connections, wrongSide }: SplitProgress): string[] {
  if (wrongSide === 0) return [];
  const rows = connections.map(({ node, address, user, name }) => [
    String(node),
    address,
    user,
    name || "-",
  ]);
  const more = wrongSide - connections.length;
  return [
    "Connections to a node that will not serve their keys:",
    ...table(["node", "client", "user", "name"], rows),
    ...(more > 0 ? [`  and ${more} more`] : []),
  ];
}
