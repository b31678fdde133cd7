/**
 * Finds Redlock clients that were given the addresses of several nodes of one cluster.
 *
 * Such a client sends one key with one random value to each node and wants a majority to grant it. The
 * cluster is one lock: the first node grants, the others find the key taken, and the client never gets
 * its majority. No command of that is wrong, so only the log can say it. The leader sees what comes through
 * all nodes.
 */
import { DATABASES } from "../base/limits.ts";
import type { NodeId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";

/** Shorter values are no random ones: clients may share a fixed one. */
const VALUE_BYTES_MIN = 16;

/** Grants that are remembered: the other nodes are asked within moments. */
const GRANTS_MAX = 32;

/** A client that repeats a request at another node, since the answer was lost, is refused once. */
const REFUSALS_MIN = 3;

interface Grant {
  readonly key: string;
  readonly value: string;
  readonly node: NodeId;
}

export class RedlockWatch {
  /** A ring. */
  readonly #grants: Grant[] = [];
  #next = 0;
  #refusals = 0;

  /** Takes note of an answer to a client of `node`; true once, when there is such a client. */
  sees(operation: Operation, node: NodeId, reply: Reply): boolean {
    if (this.#refusals >= REFUSALS_MIN) return false;
    const asked = askedFor(operation);
    if (asked === null) return false;
    const { key, value } = asked;
    if (reply !== null && reply !== 0) {
      this.#grants[this.#next] = { key, value, node };
      this.#next = (this.#next + 1) % GRANTS_MAX;
      return false;
    }
    const isTaken = (grant: Grant): boolean =>
      grant.value === value && grant.key === key && grant.node !== node;
    if (!this.#grants.some(isTaken)) return false;
    this.#refusals += 1;
    return this.#refusals === REFUSALS_MIN;
  }
}

/** The key and the value of `SET … NX`, or of a script that takes or frees a lock as Redlock's do. */
function askedFor(operation: Operation): { readonly key: string; readonly value: string } | null {
  // Where each node has keys of its own, clients find what they expect.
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
