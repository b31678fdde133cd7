/**
 * Detects when messages from other nodes may be stale.
 *
 * After a pause of this process or of the network, the delayed messages arrive at once and look current. One of them
 * could be the grant of a lock whose lease has already expired.
 */
import type { GroupId, Millis, NodeId, Slot } from "../base/ids.ts";
import { USERS_DATABASE } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { NodeContext } from "./node-context.ts";

/** Makes an entry and changes nothing. */
export const NOTHING: Operation = { kind: "delete", db: 0, keys: [] };

/** A read that any group can answer at any time. Its reply contains the group's lock version: see {@link slotOf}. */
export const ANY_STATE: Operation = { kind: "lock-state", db: USERS_DATABASE, key: "" };

/** Called if messages from the group's leader may have been delayed since `sinceMs`. */
type OnDelay = (group: GroupId, sinceMs: Millis) => void;

export class StalenessGuard {
  readonly #context: NodeContext;
  readonly #onDelay: OnDelay;
  readonly #heardMs = new Map<NodeId, Millis>();
  /** The last time at which this process is known to have been running. */
  #ranMs: Millis;

  constructor(context: NodeContext, onDelay: OnDelay) {
    this.#context = context;
    this.#onDelay = onDelay;
    this.#ranMs = context.clock.boottimeMs();
  }

  /** Call this for each body from a peer, before processing its messages. */
  heard(node: NodeId): void {
    this.tick();
    const beforeMs = this.#heardMs.get(node) ?? this.#ranMs;
    this.#heardMs.set(node, this.#ranMs);
    if (this.#ranMs - beforeMs <= this.#silenceMs) return;
    for (const { id, summary } of this.#context.groups) {
      // After such a silence the node may also have been the leader of a group that now has none.
      if (summary.leader === node || summary.leader === 0) this.#onDelay(id, beforeMs);
    }
  }

  tick(): void {
    const nowMs = this.#context.clock.boottimeMs();
    const ranMs = this.#ranMs;
    this.#ranMs = nowMs;
    if (nowMs - ranMs <= this.#silenceMs) return;
    for (const { id } of this.#context.groups) this.#onDelay(id, ranMs);
  }

  /** Half a lease period. A leader sends more than one heartbeat in this time. */
  get #silenceMs(): Millis {
    return (this.#context.groups[0]?.summary.leaseMs ?? 0) / 2;
  }
}

/** Calls `done` with a lock version that includes every write committed before this call, or with null on failure. */
export function askSlotOfNow(
  node: NodeContext,
  group: GroupId,
  done: (slot: Slot | null) => void,
): void {
  node.write(group, NOTHING, {
    resolve: (reply) => {
      if (isError(reply)) done(null);
      else node.read(group, ANY_STATE, { resolve: (state) => done(slotOf(state)) });
    },
  });
}

/** Extracts the lock version from a reply to `lock-state`. Returns null for an error. */
export function slotOf(state: Reply): Slot | null {
  if (!Array.isArray(state)) return null;
  const [slot] = state as readonly Reply[];
  return typeof slot === "number" ? slot : null;
}
