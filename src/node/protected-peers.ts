/**
 * Stores which peers have a password, so that a restart without one does not open the cluster while they are down. The
 * operator deletes the file to run the cluster without a password.
 */
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeId } from "../base/ids.ts";
import { DATA_FILE, PROTECTED_PEERS_FILE } from "../storage/format.ts";
import type { ProtectedPeers } from "../transport/peer-transport.ts";
import type { Logger } from "./log.ts";

export function protectedPeersIn(directory: string, log: Logger): ProtectedPeers {
  const path = join(directory, PROTECTED_PEERS_FILE);
  let isStored = existsSync(path);
  const text = isStored ? readFileSync(path, "latin1") : "";
  const nodes = new Set<NodeId>(text.match(/\d+/g)?.map(Number));
  return {
    has: (node) => nodes.has(node),
    set: (node, hasPassword) => {
      if (nodes.has(node) === hasPassword) return;
      if (!nodes.delete(node)) nodes.add(node);
      try {
        writeFileSync(path, `${[...nodes].join(" ")}\n`, { mode: 0o600, flush: true });
        isStored = true;
      } catch (thrown) {
        log.error({ err: thrown }, "cannot store which peers have a password");
      }
    },
    clearIfDeleted: () => {
      if (!isStored || !isDeleted(directory)) return false;
      log.warn(`${path} was deleted, so only connected peers can demand a password`);
      isStored = false;
      nodes.clear();
      return true;
    },
  };
}

/** A directory that is unreadable or gone as a whole does not show the operator's intent. */
function isDeleted(directory: string): boolean {
  try {
    const names = readdirSync(directory);
    return names.includes(DATA_FILE) && !names.includes(PROTECTED_PEERS_FILE);
  } catch {
    return false;
  }
}
