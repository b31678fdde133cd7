/**
 * Delivers the operations that clean up after clients: withdrawals, session ends and elements that are put back. No
 * client would retry them, so this node retries each one until its group has applied it.
 */
import { gather } from "../base/scheduling/gather.ts";
import type { GroupId } from "../base/ids.ts";
import { LOCK_CLEANUPS_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { NodeContext } from "./node-context.ts";
import type { LockSession } from "./lock-session.ts";
import { isUnknown, mayHaveFailed } from "../group/reply-outcome.ts";
import type { Anchor, RoutedSink } from "./lane.ts";

export interface CleanupOptions {
  /** Receives the group's final reply. */
  readonly done?: ((reply: Reply) => void) | undefined;
  /**
   * Delays the cleanup until this session's operations in the group have been answered, so that it cannot
   * overtake them.
   */
  readonly behind?: LockSession;
  /** Delays the first attempt. The cleanup counts as pending during the delay. */
  readonly delayTicks?: number;
  /** Runs after the other delays, and starts the first attempt by calling `send`. */
  readonly prepare?: ((send: () => void) => void) | undefined;
  /** Builds the operation again for each attempt. */
  readonly update?: () => Operation;
  /** Routes each attempt to the group that owns this lock at the time. */
  readonly anchor?: Anchor;
  /**
   * Locks that a slot move may have separated from `anchor`. Once slots have moved, the operation is repeated for
   * each of them until its reply is not 0.
   */
  readonly otherAnchors?: readonly Anchor[];
  /** For an operation that is not idempotent: retries only after an error that guarantees that nothing was done. */
  readonly atMostOnce?: boolean;
  /** Never retries. For an operation that can become wrong, and that its caller sends again while it is needed. */
  readonly isSingleAttempt?: boolean;
  /** Drops the cleanup if another one with this name is pending. */
  readonly name?: string;
}

interface Cleanup extends RoutedSink {
  readonly group: GroupId;
  readonly operation: Operation;
  anchor: Anchor | undefined;
  /** True if the cleanup is obsolete. An attempt in flight may still be applied, but there is no further attempt. */
  cancelled: boolean;
  /** Callbacks that run once the cleanup is applied or dropped. */
  readonly after: (() => void)[];
}

export class LockCleanups {
  readonly #context: NodeContext;
  readonly #onIdle: () => void;
  /** The pending cleanups by name. A cleanup without a name uses itself as the key. */
  readonly #pending = new Map<string | Cleanup, Cleanup>();
  /** Scheduled attempts, by the tick in which they are due. */
  readonly #due = new Map<number, (() => void)[]>();
  /** The tick in which the last delayed cleanup starts. */
  lastDelayedTick = -Infinity;

  /** `onIdle` is called whenever the last pending cleanup ends. */
  constructor(context: NodeContext, onIdle: () => void) {
    this.#context = context;
    this.#onIdle = onIdle;
  }

  get size(): number {
    return this.#pending.size;
  }

  /** While this is true, new lock requests are rejected. */
  get full(): boolean {
    return this.#pending.size >= LOCK_CLEANUPS_MAX;
  }

  has(kind: Operation["kind"]): boolean {
    return [...this.#pending.values()].some(({ operation }) => operation.kind === kind);
  }

  /** Sends `operation` to the group, and retries until it is applied. */
  send(group: GroupId, operation: Operation, options: CleanupOptions): void {
    const { done, behind, prepare, delayTicks = 0, anchor, name, atMostOnce = false } = options;
    if (name !== undefined && this.#pending.has(name)) return;
    const remaining = [...(options.otherAnchors ?? [])];
    const end = (reply?: Reply): void => {
      this.#pending.delete(name ?? cleanup);
      for (const task of cleanup.after) task();
      // `done` may add a cleanup, for which a stopping node must wait too.
      if (reply !== undefined) done?.(reply);
      if (this.#pending.size === 0) this.#onIdle();
    };
    const send = (): void => {
      const sent = options.update?.() ?? operation;
      if (cleanup.cancelled) end();
      else if (anchor === undefined) this.#context.group(group).write(sent, cleanup);
      else this.#context.router.send(group, sent, "write", cleanup);
    };
    const resolve = (reply: Reply): void => {
      if (!mayHaveFailed(reply) || (atMostOnce && isUnknown(reply))) {
        if (reply === 0 && remaining.length > 0 && this.#context.routes.hasMoved) {
          cleanup.anchor = remaining.pop();
          send();
          return;
        }
        end(reply);
      } else if (cleanup.cancelled || options.isSingleAttempt === true) end();
      else this.#later(Math.ceil(this.#context.requestTicks / 10), send);
    };
    const cleanup: Cleanup = { group, operation, anchor, resolve, cancelled: false, after: [] };
    this.#pending.set(name ?? cleanup, cleanup);
    const first = prepare === undefined ? send : () => prepare(send);
    const begin = behind === undefined ? first : () => behind.behind(group, first);
    if (delayTicks === 0) begin();
    else {
      this.lastDelayedTick = Math.max(this.lastDelayedTick, this.#context.tick + delayTicks);
      this.#later(delayTicks, begin);
    }
  }

  /**
   * Cancels the pending cleanups of a group that match `isObsolete`. Calls `task` once none of them is in flight any
   * more. It does not wait for cleanups that are added later.
   */
  cancel(group: GroupId, isObsolete: (operation: Operation) => boolean, task: () => void): void {
    const obsolete = [...this.#pending.values()].filter(
      (cleanup) => cleanup.group === group && isObsolete(cleanup.operation),
    );
    for (const cleanup of obsolete) cleanup.cancelled = true;
    gather(obsolete, ({ after }, ended) => after.push(ended), task);
  }

  /** Starts the attempts that are due. The caller must not skip a tick. */
  tick(): void {
    const { tick } = this.#context;
    for (const send of this.#due.get(tick) ?? []) send();
    this.#due.delete(tick);
  }

  #later(ticks: number, send: () => void): void {
    const tick = this.#context.tick + ticks;
    const due = this.#due.get(tick);
    if (due === undefined) this.#due.set(tick, [send]);
    else due.push(send);
  }
}
