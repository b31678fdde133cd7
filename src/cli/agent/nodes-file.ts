/** Keeps what an agent has learnt about its cluster across its restart. A problem with the file never stops the agent. */
import { existsSync, readFileSync } from "node:fs";
import { open, rename, rm } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import type { KnownNodes } from "../../agent/address-list.ts";
import { parseEndpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";

const NAME = "known-nodes.json";

/**
 * Returns null if the agent has neither a state directory from systemd nor a configuration file. Configuration files
 * that share a directory get different paths.
 */
export function defaultNodesPath(configFile: string): string | null {
  const [state = ""] = (process.env["STATE_DIRECTORY"] ?? "").split(":");
  if (state === "" && configFile === "") return null;
  const owner = basename(configFile);
  const name = owner === "" || owner === "agent.conf" ? NAME : `${owner}.${NAME}`;
  return join(state || dirname(configFile), name);
}

export class NodesFile {
  readonly #path: string | null;
  readonly #warn: (text: string) => void;
  #writing = Promise.resolve();

  constructor(path: string | null, warn: (text: string) => void) {
    this.#path = path;
    this.#warn = warn;
  }

  read(): KnownNodes | null {
    const path = this.#path;
    if (path === null) return null;
    // The first form of the file has one name for all agents in a directory.
    const isShared = path.endsWith(`.${NAME}`) && !existsSync(path);
    return this.#read(isShared ? join(dirname(path), NAME) : path);
  }

  #read(path: string): KnownNodes | null {
    try {
      const known: unknown = JSON.parse(readFileSync(path, "utf8"));
      if (isKnownNodes(known)) return known;
      this.#warn(`ignoring ${path}: it is not a list of nodes`);
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== "ENOENT")
        this.#warn(`ignoring ${path}: ${errorMessage(thrown as Error)}`);
    }
    return null;
  }

  /** Writes in the background, because a slow disk must not delay requests. */
  write(known: KnownNodes): void {
    const path = this.#path;
    const subject = known.nodes.length > 0 ? "the cluster's nodes" : "the cluster";
    const warn = (cause: string): void =>
      this.#warn(`a restart will forget ${subject} (${cause}); give a writable --nodes-file`);
    if (path === null)
      return known.nodes.length > 0 ? warn("the agent has no directory") : undefined;
    this.#writing = this.#writing
      .then(async () => replace(path, `${JSON.stringify(known)}\n`))
      .catch((thrown: Error) => warn(errorMessage(thrown)));
  }
}

async function replace(path: string, text: string): Promise<void> {
  const partial = `${path}.${process.pid}.partial`;
  const file = await open(partial, "w", 0o600);
  try {
    await file.writeFile(text);
    await file.sync();
    await rename(partial, path);
  } finally {
    await file.close();
    await rm(partial, { force: true });
  }
}

function isKnownNodes(value: unknown): value is KnownNodes {
  const { cluster, identity = "", configured, nodes } = (value ?? {}) as Record<string, unknown>;
  const areAddresses = (list: unknown): boolean =>
    Array.isArray(list) && list.every((each) => typeof each === "string" && parseEndpoint(each).ok);
  const hasCluster = typeof cluster === "string" && typeof identity === "string";
  return hasCluster && areAddresses(configured) && areAddresses(nodes);
}
