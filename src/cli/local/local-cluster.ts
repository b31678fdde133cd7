/** Reads `local.json`, which describes the cluster of `paxlock local`. Every command may need it, so it loads no server code. */
import { readFileSync } from "node:fs";
import { join } from "node:path";

/** The settings that are fixed when the directory is created, because the nodes use them to find each other. */
export interface LocalCluster {
  readonly nodes: number;
  /** The client port of node 1. The other nodes use the following ports. */
  readonly port: number;
  /** The default of `--replicas` for this cluster, if it is not 0. */
  readonly replicas?: number;
}

export const LOCAL_FILE = "local.json";

/** The directory cannot be used, and was left unchanged. The message is for the user. */
export class LocalFolderError extends Error {
  override readonly name = "LocalFolderError";
}

/** Returns the settings of the cluster in a directory, or null if there is none. Throws {@link LocalFolderError}. */
export function readLocalCluster(directory: string): LocalCluster | null {
  const path = join(directory, LOCAL_FILE);
  let text: string;
  try {
    text = readFileSync(path, "utf8");
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code === "ENOENT") return null;
    if ((thrown as NodeJS.ErrnoException).code === "ENOTDIR") {
      throw new LocalFolderError(`${directory} is a file; use --dir to name a directory`);
    }
    throw new LocalFolderError(`${path} cannot be read: ${(thrown as Error).message}`);
  }
  try {
    const cluster = JSON.parse(text) as LocalCluster;
    if ([cluster.nodes, cluster.port, cluster.replicas ?? 0].every(Number.isInteger))
      return cluster;
  } catch {
    // The invalid file is reported below.
  }
  throw new LocalFolderError(
    `${path} is damaged; it should look like {"nodes":3,"port":6379}, with this cluster's ` +
      "node count and first port",
  );
}

/** Returns the ports of the directory's cluster if its first node has this port, and otherwise only that port. */
export function localPorts(directory: string, port: number): number[] {
  try {
    const cluster = readLocalCluster(directory);
    if (cluster?.port === port) return Array.from({ length: cluster.nodes }, (_, at) => port + at);
  } catch (thrown) {
    if (!(thrown instanceof LocalFolderError)) throw thrown;
  }
  return [port];
}
