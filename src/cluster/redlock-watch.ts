/**
 * Detects Redlock clients that are configured with the ordinary ports of several nodes of one cluster.
 *
 * Such a client sends the same key and random value to each node and needs a majority of grants. All nodes share one
 * keyspace, so the first request succeeds, the others find the key taken, and the client never gets the lock. Each
 * command is valid on its own, so the node can only log a warning. The leader does the detection, because it sees the
 * writes from all nodes.
 */
import { DATABASES } from "../base/limits.ts";
import type { NodeId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";

/** Shorter values are ignored: they are probably constants that several clients share, not random values. */
const VALUE_BYTES_MIN = 16;

/** How many recent grants are remembered. A Redlock client contacts all nodes at once, so a few are enough. */
const GRANTS_MAX = 32;

/** Conflicts needed for a warning. One conflict may be an ordinary client that retries at another node. */
const CONFLICTS_MIN = 3;

interface Grant {
  readonly key: string;
  readonly value: string;
  readonly node: NodeId;
}

export class RedlockWatch {
  /** A ring buffer of the most recent grants. */
  readonly #grants: Grant[] = [];
  #next = 0;
  #conflicts = 0;

  /** Records the reply to a write from a client of `node`. Returns true only once, when it detects a Redlock client. */
  sees(operation: Operation, node: NodeId, reply: Reply): boolean {
    if (this.#conflicts >= CONFLICTS_MIN) return false;
    const request = lockRequestOf(operation);
    if (request === null) return false;
    const { key, value } = request;
    if (reply !== null && reply !== 0) {
      this.#grants[this.#next] = { key, value, node };
      this.#next = (this.#next + 1) % GRANTS_MAX;
      return false;
    }
    const isTaken = (grant: Grant): boolean =>
      grant.value === value && grant.key === key && grant.node !== node;
    if (!this.#grants.some(isTaken)) return false;
    this.#conflicts += 1;
    return this.#conflicts === CONFLICTS_MIN;
  }
}

/** Returns the key and value of `SET … NX`, or of a script that is called like Redlock's lock and unlock scripts. */
function lockRequestOf(
  operation: Operation,
): { readonly key: string; readonly value: string } | null {
  // Redlock ports have a separate database per node, so Redlock clients work there.
  if ("db" in operation && (operation.db ?? 0) >= DATABASES) return null;
  if (operation.kind === "set") {
    const { when, key, value } = operation;
    return when === "nx" && value.length >= VALUE_BYTES_MIN ? { key, value } : null;
  }
  if (operation.kind !== "eval") return null;
  const [key] = operation.keys;
  const [value] = operation.args;
  if (key === undefined || value === undefined || value.length < VALUE_BYTES_MIN) return null;
  return { key, value };
}
