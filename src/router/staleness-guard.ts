/**
 * The guard against stale answers: it notices when what other nodes have sent may be old.
 *
 * After a pause of this process, or of the network, what others have sent in the meantime comes first and
 * looks as if it had just happened: the grant of a lock, say, whose lease is over by now.
 */
import type { GroupId, Millis, NodeId, Slot } from "../base/ids.ts";
import { USERS_DATABASE } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { NodeContext } from "./node-context.ts";

/** Makes an entry and changes nothing. */
export const NOTHING: Operation = { kind: "delete", db: 0, keys: [] };

/** Answered with the slot of what it shows, see {@link slotOf}; by any group, since no record moves. */
export const ANY_STATE: Operation = { kind: "lock-state", db: USERS_DATABASE, key: "" };

/** Told that what a group's leader says may be old, and since when. */
type HeardLate = (group: GroupId, sinceMs: Millis) => void;

export class StalenessGuard {
  readonly #context: NodeContext;
  readonly #onLate: HeardLate;
  readonly #heardMs = new Map<NodeId, Millis>();
  /** When this process is known to have run. */
  #ranMs: Millis;

  constructor(context: NodeContext, onLate: HeardLate) {
    this.#context = context;
    this.#onLate = onLate;
    this.#ranMs = context.clock.boottimeMs();
  }

  /** Another node has sent something; called before anything of it is taken in. */
  heard(node: NodeId): void {
    this.tick();
    const beforeMs = this.#heardMs.get(node) ?? this.#ranMs;
    this.#heardMs.set(node, this.#ranMs);
    if (this.#ranMs - beforeMs <= this.#silenceMs) return;
    for (const { id, leader } of this.#context.groups) {
      // A leader may have been replaced after such a silence.
      if (leader === node || leader === 0) this.#onLate(id, beforeMs);
    }
  }

  tick(): void {
    const nowMs = this.#context.clock.boottimeMs();
    const ranMs = this.#ranMs;
    this.#ranMs = nowMs;
    if (nowMs - ranMs <= this.#silenceMs) return;
    for (const { id } of this.#context.groups) this.#onLate(id, ranMs);
  }

  /** A leader lets more than one heartbeat go out in this time. */
  get #silenceMs(): Millis {
    return (this.#context.groups[0]?.paxos.leaseMs ?? 0) / 2;
  }
}

/** Tells the `lockVersion` with which the state of a group is of now, null where that cannot be known. */
export function askSlotOfNow(
  node: NodeContext,
  group: GroupId,
  tell: (slot: Slot | null) => void,
): void {
  node.write(group, NOTHING, {
    resolve: (reply) => {
      if (isError(reply)) tell(null);
      else node.read(group, ANY_STATE, { resolve: (state) => tell(slotOf(state)) });
    },
  });
}

/** The slot in the answer to `lock-state`; null for an error. */
export function slotOf(state: Reply): Slot | null {
  if (!Array.isArray(state)) return null;
  const [slot] = state as readonly Reply[];
  return typeof slot === "number" ? slot : null;
}
