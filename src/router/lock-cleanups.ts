/**
 * Operations that this node owes the groups: a withdrawn request, a session that ended, a grant given
 * back. Nobody waits for their answers, so they are sent again until the group has carried them out.
 *
 * Unless marked `atMostOnce`, they are idempotent. Those that undo what a client has asked for wait until that was
 * answered: operations that were lost on the way to a leader are sent again, and overtaken by later ones.
 */
import type { GroupId } from "../base/ids.ts";
import { LOCK_CLEANUPS_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { LockContext } from "./lock-context.ts";
import type { LockSession } from "./lock-session.ts";
import { isUnknown, mayHaveFailed } from "../group/reply-outcome.ts";
import type { Anchor, RoutedSink } from "./lane.ts";

export interface CleanupOptions {
  /** Called with the group's answer. */
  readonly done?: ((reply: Reply) => void) | undefined;
  /** It goes behind what this session has asked of the group before. */
  readonly behind?: LockSession;
  /** It is owed at once, and sent so many ticks later. */
  readonly delayTicks?: number;
  /** The lock that it is about: it goes to the group that has that by then. */
  readonly anchor?: Anchor;
  /** It is not idempotent, so it is retried only after an error which says that nothing was done. */
  readonly atMostOnce?: boolean;
  /** Nothing is done while another one with this name is owed. */
  readonly name?: string;
}

/** An operation on its way, or due again. */
interface Cleanup extends RoutedSink {
  readonly group: GroupId;
  readonly operation: Operation;
  /** It has lost its sense: whatever becomes of what is on its way, it is not sent again. */
  cancelled: boolean;
  /** To be done when it is carried out or given up. */
  readonly after: (() => void)[];
}

export class LockCleanups {
  readonly #context: LockContext;
  readonly #onDone: () => void;
  /** By name; one without is its own. */
  readonly #open = new Map<string | Cleanup, Cleanup>();
  /** Sendings by the tick in which they are due. */
  readonly #due = new Map<number, (() => void)[]>();

  /** `onDone` is called whenever nothing is owed any more. */
  constructor(context: LockContext, onDone: () => void) {
    this.#context = context;
    this.#onDone = onDone;
  }

  /** How many are not carried out yet. */
  get size(): number {
    return this.#open.size;
  }

  /** True when the queue is full: new lock requests are refused. */
  get full(): boolean {
    return this.#open.size >= LOCK_CLEANUPS_MAX;
  }

  /** Sees to it that the group carries out `operation`. */
  do(group: GroupId, operation: Operation, options: CleanupOptions): void {
    const { done, behind, delayTicks = 0, anchor, name, atMostOnce = false } = options;
    if (name !== undefined && this.#open.has(name)) return;
    const end = (): void => {
      this.#open.delete(name ?? cleanup);
      for (const task of cleanup.after) task();
      if (this.#open.size === 0) this.#onDone();
    };
    const send = (): void => {
      if (cleanup.cancelled) end();
      else if (anchor === undefined) this.#context.write(group, operation, cleanup);
      else this.#context.routing.router.send(group, operation, "write", cleanup);
    };
    const resolve = (reply: Reply): void => {
      if (!mayHaveFailed(reply) || (atMostOnce && isUnknown(reply))) {
        end();
        done?.(reply);
      } else if (cleanup.cancelled) end();
      else this.#later(Math.ceil(this.#context.requestTicks / 10), send);
    };
    const cleanup: Cleanup = { group, operation, anchor, resolve, cancelled: false, after: [] };
    this.#open.set(name ?? cleanup, cleanup);
    const begin = behind === undefined ? send : () => behind.behind(group, send);
    if (delayTicks === 0) begin();
    else this.#later(delayTicks, begin);
  }

  /**
   * A session goes on, here: its ends in the group are not sent any more, and `task` is done when those that are on
   * their way are carried out or given up. Those that begin later go behind the task, so it does not wait for them.
   */
  cancelEndsOf(session: string, group: GroupId, task: () => void): void {
    let left = 0;
    const oneLess = (): void => {
      left -= 1;
      if (left === 0) task();
    };
    for (const cleanup of this.#open.values()) {
      const { operation } = cleanup;
      if (cleanup.group !== group || operation.kind !== "lock-session-end") continue;
      if (operation.session !== session) continue;
      left += 1;
      cleanup.cancelled = true;
      cleanup.after.push(oneLess);
    }
    if (left === 0) task();
  }

  /** Sends what is due, for the first time or again; to be called in every tick. */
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
