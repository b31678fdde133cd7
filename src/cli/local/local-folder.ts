/**
 * Manages the directory of a `paxlock local` cluster.
 *
 * The directory contains `local.json`, which describes the cluster, and a data directory and log file for
 * each node (`node-1`, `node-1.log` and so on).
 */
import { existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { hasData } from "../../node/auto-join.ts";
import { BOOTSTRAP_SIGNAL } from "../../storage/format.ts";
import type { LocalCluster } from "./local-cluster.ts";
import { LOCAL_FILE, LocalFolderError, readLocalCluster } from "./local-cluster.ts";

/** Matches the files that identify the data directory of a single node. */
const NODE_FILE = /^(data\.mdb|owner\.json|log-\d+\.plx)$/;

/** Throws if the directory has the data of a single node, which must not be mixed with the data of a cluster. */
export function refuseLoneNode(directory: string): void {
  let names: string[];
  try {
    names = readdirSync(directory);
  } catch {
    return;
  }
  if (!names.some((name) => NODE_FILE.test(name))) return;
  throw new LocalFolderError(
    `${directory} holds the data of a single node; start it with --nodes 1, or choose ` +
      "another --dir for the cluster (nothing was changed)",
  );
}

/** Throws if the directory belongs to a cluster, so that a single node cannot use it. */
export function refuseCluster(directory: string): void {
  const found = readLocalCluster(directory);
  if (found === null) return;
  throw new LocalFolderError(
    `${directory} holds a cluster of ${found.nodes} nodes; start it with --nodes ` +
      `${found.nodes}, or choose another --dir for the single node (nothing was changed)`,
  );
}

/**
 * Creates the directory of a new cluster, or checks that an existing directory has the same settings. With `bootstraps`,
 * each node of a new cluster may bootstrap once.
 */
export function openLocalFolder(
  directory: string,
  cluster: LocalCluster,
  bootstraps: boolean,
): void {
  refuseLoneNode(directory);
  const found = readLocalCluster(directory);
  if (found !== null) {
    if (found.nodes === cluster.nodes && found.port === cluster.port) return;
    throw new LocalFolderError(
      `${directory} holds a cluster of ${found.nodes} nodes starting at port ${found.port}; ` +
        `start it with --nodes ${found.nodes} --port ${found.port}, or choose another --dir ` +
        "(nothing was changed)",
    );
  }
  try {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    if (bootstraps && !hasNodeData(directory, cluster.nodes)) {
      for (const data of dataDirectories(directory, cluster.nodes)) {
        mkdirSync(data, { recursive: true, mode: 0o700 });
        writeFileSync(join(data, BOOTSTRAP_SIGNAL), "");
      }
    }
    writeFileSync(join(directory, LOCAL_FILE), `${JSON.stringify(cluster)}\n`, {
      flag: "wx",
      flush: true,
    });
  } catch (thrown) {
    throw new LocalFolderError(`cannot write to ${directory}: ${messageOf(thrown)}`);
  }
}

export function hasNodeData(directory: string, nodes: number): boolean {
  return dataDirectories(directory, nodes).some(hasData);
}

function dataDirectories(directory: string, nodes: number): string[] {
  return Array.from({ length: nodes }, (_, index) => nodePaths(directory, index + 1).data);
}

/** Where node `id` keeps its data and writes its log. */
export function nodePaths(
  directory: string,
  id: number,
): { readonly data: string; readonly log: string } {
  return { data: join(directory, `node-${id}`), log: join(directory, `node-${id}.log`) };
}

/** Renames the log of the previous run, so that the logs of at most two runs are kept. */
export function rotateLog(path: string): void {
  if (existsSync(path)) renameSync(path, `${path}.old`);
}

function messageOf(thrown: unknown): string {
  return thrown instanceof Error ? thrown.message : String(thrown);
}
