/** Keeps the nodes that an agent has learnt across its restart. A problem with the file never stops the agent. */
import { readFileSync } from "node:fs";
import { open, rename, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { KnownNodes } from "../../agent/address-list.ts";
import { parseEndpoint } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";

const NAME = "known-nodes.json";

/** Returns null if the agent has neither a state directory from systemd nor a configuration file. */
export function defaultNodesPath(configFile: string): string | null {
  const [state = ""] = (process.env["STATE_DIRECTORY"] ?? "").split(":");
  if (state !== "") return join(state, NAME);
  return configFile === "" ? null : join(dirname(configFile), NAME);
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
    if (this.#path === null) return null;
    try {
      const known: unknown = JSON.parse(readFileSync(this.#path, "utf8"));
      if (isKnownNodes(known)) return known;
      this.#warn(`ignoring ${this.#path}: it is not a list of nodes`);
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== "ENOENT")
        this.#warn(`ignoring ${this.#path}: ${errorMessage(thrown as Error)}`);
    }
    return null;
  }

  /** Writes in the background, because a slow disk must not delay requests. */
  write(known: KnownNodes): void {
    const path = this.#path;
    const warn = (cause: string): void =>
      this.#warn(
        `a restart will forget the cluster's nodes (${cause}); give a writable --nodes-file`,
      );
    if (path === null) return warn("the agent has no directory");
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
  const { cluster, configured, nodes } = (value ?? {}) as Record<string, unknown>;
  const areAddresses = (list: unknown): boolean =>
    Array.isArray(list) && list.every((each) => typeof each === "string" && parseEndpoint(each).ok);
  return typeof cluster === "string" && areAddresses(configured) && areAddresses(nodes);
}
