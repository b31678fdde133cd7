/** Stores which peers have a password, so that a restart without one does not open the cluster while they are down. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeId } from "../base/ids.ts";
import { PROTECTED_PEERS_FILE } from "../storage/format.ts";
import type { ProtectedPeers } from "../transport/peer-transport.ts";
import type { Logger } from "./log.ts";

export function protectedPeersIn(directory: string, log: Logger): ProtectedPeers {
  const path = join(directory, PROTECTED_PEERS_FILE);
  const text = existsSync(path) ? readFileSync(path, "latin1") : "";
  const nodes = new Set<NodeId>(text.match(/\d+/g)?.map(Number));
  return {
    has: (node) => nodes.has(node),
    set: (node, hasPassword) => {
      if (nodes.has(node) === hasPassword) return;
      if (!nodes.delete(node)) nodes.add(node);
      try {
        writeFileSync(path, `${[...nodes].join(" ")}\n`, { mode: 0o600, flush: true });
      } catch (thrown) {
        log.error({ err: thrown }, "cannot store which peers have a password");
      }
    },
  };
}
