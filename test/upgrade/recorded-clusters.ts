/** Clusters that real builds ran until `kill -9`, with what those builds reported. `record-cluster.ts` writes them. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import type { Query } from "./feature-load.ts";
import type { ReportedLock } from "./lock-report.ts";

export const CLUSTERS = fileURLToPath(new URL("clusters/", import.meta.url));

/** The data directories are in `<name>.tar.gz`, and this record in `<name>.found.json.gz`. */
export interface RecordedCluster {
  readonly name: string;
  readonly commit: string;
  readonly featureLevel: number;
  /** The members that have a data directory, in the order in which they were killed. The first has the shortest log. */
  readonly nodes: readonly number[];
  /** The initial members that never started. */
  readonly absent: readonly number[];
  /** The locks after a restart of the same build, once the sessions from before the crash had ended. */
  readonly locks: readonly ReportedLock[];
  readonly queries: readonly Query[];
  /** The replies to `queries` after that restart, through node 1. */
  readonly replies: readonly string[];
}

export function recordedClusters(): readonly RecordedCluster[] {
  return readdirSync(CLUSTERS)
    .filter((file) => file.endsWith(".found.json.gz"))
    .sort()
    .map((file) => gunzipSync(readFileSync(join(CLUSTERS, file))).toString("utf8"))
    .map((text) => JSON.parse(text) as RecordedCluster);
}

/** Creates the data directory `node-ID` in `parent` for each node. */
export function unpackCluster(name: string, parent: string): void {
  execFileSync("tar", ["-xzf", join(CLUSTERS, `${name}.tar.gz`), "-C", parent]);
}
