/** One client's connection, as the groups of its locks see it; several may share a session. */
import type { GroupId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";

/** A session's request that has no answer yet. */
export interface SessionRequest {
  /** True when the answer may take long. */
  readonly waits: boolean;
  /** Nobody waits for it any more: it ends, and what it got is given back. */
  abandon(): void;
  /** Its client may come back: the end of the session decides. */
  gone(): void;
  /** Its client is told `reply`, and may go on with the request at another node. */
  hand(reply: Reply): void;
  /** Ends the wait with `reply`. */
  interrupt(reply: Reply): void;
}

/** In whose name a connection asks for locks. */
export class LockSession {
  /** 32 hexadecimal digits. */
  readonly id: string;
  /** Of the client, for those who look. */
  readonly address: string;
  /** Its id was told to the client, who may come back with it. */
  resumable = false;
  /** True while LOCK.SESSION RESUME has no definite result: a retry must ask the groups again. */
  isResuming = false;
  /** The connection has ended. */
  closed = false;
  /** Groups in which something may belong to the session beside what waits. */
  readonly touched: Set<GroupId>;
  /** Its requests that have no answer yet. */
  readonly requests = new Set<SessionRequest>();

  /** By group: what was asked there and has no answer yet, and what has to come after that. */
  readonly #open: Map<GroupId, { count: number; readonly behind: (() => void)[] }>;

  /** `other` is a connection of this node with the same session: what ends that comes behind both. */
  constructor(id: string, address: string, other: LockSession | null = null) {
    this.id = id;
    this.address = address;
    this.touched = other?.touched ?? new Set();
    this.#open = other === null ? new Map() : other.#open;
  }

  /** Its id is told to the client: from now on what is on its way may leave something behind, too. */
  keep(): void {
    this.resumable = true;
    for (const group of this.#open.keys()) this.touched.add(group);
  }

  /** An operation is on its way to the group. */
  asked(group: GroupId): void {
    const open = this.#open.get(group);
    if (open === undefined) this.#open.set(group, { count: 1, behind: [] });
    else open.count += 1;
  }

  /** The group has answered an operation, or nobody waits for that any more: it comes no more. */
  replied(group: GroupId): void {
    const open = this.#open.get(group);
    if (open === undefined) return;
    open.count -= 1;
    if (open.count > 0) return;
    this.#open.delete(group);
    for (const task of open.behind) task();
  }

  /**
   * Does what must not overtake the operations that are on their way to the group, at once where there
   * are none. What is lost on the way is sent again, and may come behind what was sent after it.
   */
  behind(group: GroupId, task: () => void): void {
    const open = this.#open.get(group);
    if (open === undefined) task();
    else open.behind.push(task);
  }
}
