/**
 * Operations that this node owes the groups: a withdrawn request, a session that ended, a grant given
 * back. Nobody waits for their answers, so they are sent again until the group has carried them out.
 *
 * All of them may be carried out twice. Those that undo what a client has asked for wait until that was
 * answered: operations that were lost on the way to a leader are sent again, and overtaken by later ones.
 */
import type { GroupId } from "../base/ids.ts";
import { LOCK_CLEANUPS_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { LockWrite } from "../machine/locks/lock-operation.ts";
import type { CommandOperation } from "../machine/operation.ts";
import type { ReplicaContext } from "./context.ts";
import type { LockSession } from "./lock-session.ts";
import type { Anchor, RoutedSink } from "./routing/lane.ts";

/** How a cleanup is done: whose operations it goes behind, when, and what is called with its answer. */
export interface CleanupWay {
  readonly done: ((reply: Reply) => void) | null;
  readonly behind: Pick<LockSession, "behind"> | null;
  /** It is owed at once and sent so many ticks later; without it, 0. The same for all that have one. */
  readonly delayTicks?: number;
  /** The lock that it is about, if any: it goes to the group that has that by then. */
  readonly anchor?: Anchor;
}

/** Puts an operation on its way to its group; where the sink has an anchor, to the one that has its lock. */
export type WriteOperation = (
  group: GroupId,
  operation: LockWrite | CommandOperation,
  sink: RoutedSink,
) => void;

/** An operation on its way, or due again. */
export class LockCleanup implements RoutedSink {
  readonly group: GroupId;
  readonly operation: LockWrite | CommandOperation;
  readonly anchor: Anchor | undefined;
  readonly #cleanups: LockCleanups;
  readonly #done: ((reply: Reply) => void) | null;
  /** It has lost its sense: whatever becomes of what is on its way, it is not sent again. */
  cancelled = false;
  /** To be done when it is carried out or given up. */
  readonly behind: (() => void)[] = [];

  constructor(
    cleanups: LockCleanups,
    what: { readonly group: GroupId; readonly operation: LockWrite | CommandOperation },
    { done, anchor }: CleanupWay,
  ) {
    this.anchor = anchor;
    this.#cleanups = cleanups;
    this.group = what.group;
    this.operation = what.operation;
    this.#done = done;
  }

  resolve(reply: Reply): void {
    if (!mayHaveFailed(reply)) {
      this.#cleanups.left(this);
      if (this.#done !== null) this.#done(reply);
    } else if (this.cancelled) {
      this.#cleanups.left(this);
    } else {
      this.#cleanups.again(this);
    }
  }
}

export class LockCleanups {
  readonly #context: ReplicaContext;
  readonly #write: WriteOperation;
  readonly #open = new Set<LockCleanup>();
  /** In the order in which they come due. */
  readonly #waiting: DueCleanup[] = [];
  /** Not sent yet; in the order in which they come due. */
  readonly #delayed: (DueCleanup & Pick<CleanupWay, "behind">)[] = [];
  #whenDone: (() => void) | null = null;

  constructor(context: ReplicaContext, write: WriteOperation) {
    this.#context = context;
    this.#write = write;
  }

  /** How many are not carried out yet. */
  get size(): number {
    return this.#open.size;
  }

  isOpen(cleanup: LockCleanup): boolean {
    return this.#open.has(cleanup);
  }

  /** True when the queue is full: new lock requests are refused. */
  get full(): boolean {
    return this.#open.size >= LOCK_CLEANUPS_MAX;
  }

  /**
   * Sees to it that the group carries out `operation`; `done` is told its answer. It goes behind what
   * the session `behind` has asked there before.
   */
  do(
    group: GroupId,
    operation: LockWrite | CommandOperation,
    how: ((reply: Reply) => void) | null | CleanupWay = null,
  ): LockCleanup {
    const way: CleanupWay =
      typeof how === "object" && how !== null ? how : { done: how, behind: null };
    const { behind, delayTicks = 0 } = way;
    const cleanup = new LockCleanup(this, { group, operation }, way);
    this.#open.add(cleanup);
    if (delayTicks === 0) this.#send(cleanup, behind);
    else this.#delayed.push({ cleanup, dueTick: this.#context.tick + delayTicks, behind });
    return cleanup;
  }

  #send(cleanup: LockCleanup, behind: CleanupWay["behind"]): void {
    if (behind === null) this.#write(cleanup.group, cleanup.operation, cleanup);
    else
      behind.behind(cleanup.group, () => {
        if (cleanup.cancelled) this.left(cleanup);
        else this.#write(cleanup.group, cleanup.operation, cleanup);
      });
  }

  /**
   * Does `task` when the ends of the session that are on their way to the group are carried out or given
   * up. Those that begin later go behind the task, so it does not wait for them.
   */
  behindEndsOf(session: string, group: GroupId, task: () => void): void {
    let left = 0;
    const oneLess = (): void => {
      left -= 1;
      if (left === 0) task();
    };
    for (const cleanup of this.#open) {
      const { operation } = cleanup;
      if (cleanup.group !== group || operation.kind !== "lock-session-end") continue;
      if (operation.session !== session) continue;
      left += 1;
      cleanup.behind.push(oneLess);
    }
    if (left === 0) task();
  }

  /** Gives up what was not carried out for a session: it goes on, here. */
  cancelEndsOf(session: string): void {
    for (const cleanup of this.#open) {
      const { operation } = cleanup;
      if (operation.kind === "lock-session-end" && operation.session === session) {
        cleanup.cancelled = true;
      }
    }
  }

  /** Sends what is due, for the first time or again. */
  tick(): void {
    const { tick } = this.#context;
    for (const { cleanup, behind } of takeDue(this.#delayed, tick)) this.#send(cleanup, behind);
    for (const { cleanup } of takeDue(this.#waiting, tick)) {
      if (cleanup.cancelled) this.left(cleanup);
      else this.#write(cleanup.group, cleanup.operation, cleanup);
    }
  }

  /** The cleanup could not be carried out, or nobody knows whether it was. */
  again(cleanup: LockCleanup): void {
    const dueTick = this.#context.tick + Math.max(1, Math.ceil(this.#context.requestTicks / 10));
    this.#waiting.push({ cleanup, dueTick });
  }

  left(cleanup: LockCleanup): void {
    this.#open.delete(cleanup);
    for (const task of cleanup.behind) task();
    this.#tellIfDone();
  }

  /** Calls `task` once, when nothing is owed any more; at once where that is so. */
  whenDone(task: () => void): void {
    this.#whenDone = task;
    this.#tellIfDone();
  }

  #tellIfDone(): void {
    if (this.#open.size > 0 || this.#whenDone === null) return;
    const task = this.#whenDone;
    this.#whenDone = null;
    task();
  }
}

interface DueCleanup {
  readonly cleanup: LockCleanup;
  readonly dueTick: number;
}

const NONE: readonly never[] = [];

/** Takes those out that are due, of a list in the order in which they come due. */
function takeDue<T extends DueCleanup>(list: T[], tick: number): readonly T[] {
  let due = 0;
  while (due < list.length && (list[due]?.dueTick ?? Infinity) <= tick) due += 1;
  return due === 0 ? NONE : list.splice(0, due);
}

const AGAIN = ["UNKNOWN", "TRYAGAIN", "CLUSTERDOWN", "MISCONF"];

/** True when an answer does not tell that the operation was executed. */
export function mayHaveFailed(reply: Reply): boolean {
  if (!isError(reply)) return false;
  const [code = ""] = reply.text.split(" ", 1);
  return AGAIN.includes(code);
}

/** True when an answer says that nobody knows whether the operation was, or will be, executed. */
export function isUnknown(reply: Reply): boolean {
  return isError(reply) && reply.text.startsWith("UNKNOWN ");
}
