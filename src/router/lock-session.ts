/** The lock session of one connection. `connection-sessions.ts` describes the life cycle of sessions. */
import type { CommandName } from "../base/identity/command-name.ts";
import type { GroupId } from "../base/ids.ts";

/** A request of the session that has not been answered yet. */
interface SessionRequest {
  readonly name: CommandName | null;
  /** Called when the client cannot return. Cancels the request and releases any lock that it was granted. */
  abandon(): void;
  /** Called when the connection has closed but the client may still resume the session. */
  gone(): void;
  /**
   * Called for a named wait when its stream may continue on another node. Unless it `isSwitching`, its agent may have
   * failed.
   */
  leave(isSwitching: boolean): void;
  /** Called for a named wait whose client has received an error before the group has replied. */
  failedInFlight(): void;
  /** Runs `task` once the client has the reply to any grant of `key` that this request has received by now. */
  afterGrantOf(key: string, task: () => void): void;
}

export class LockSession {
  /** 32 hexadecimal digits. */
  readonly id: string;
  /** The client's address, as shown by LOCK.INFO. */
  readonly address: string;
  /** True once the client knows the id, and so can resume the session. */
  resumable = false;
  /** True while LOCK.SESSION RESUME has no definite result: a retry must ask the groups again. */
  isResuming = false;
  /** True once the connection no longer uses the session. */
  closed = false;
  /** The groups that must be notified when the session ends, because it may own locks, tickets or queue positions there. */
  readonly touched: Set<GroupId>;
  readonly requests = new Set<SessionRequest>();

  /** For each group, the number of operations in flight and the tasks that wait for their replies. */
  readonly #inFlight: Map<GroupId, { count: number; readonly behind: (() => void)[] }>;

  /** `other` is the same session on another connection to this node. The session's end waits for the operations of both. */
  constructor(id: string, address: string, other: LockSession | null = null) {
    this.id = id;
    this.address = address;
    this.touched = other?.touched ?? new Set();
    this.#inFlight = other === null ? new Map() : other.#inFlight;
  }

  /**
   * Makes the session resumable. Groups with operations in flight must then also be notified when the session
   * ends.
   */
  keep(): void {
    this.resumable = true;
    for (const group of this.#inFlight.keys()) this.touched.add(group);
  }

  /** Records that an operation was sent to the group. Each call must be matched by a call to {@link replied}. */
  asked(group: GroupId): void {
    const open = this.#inFlight.get(group);
    if (open === undefined) this.#inFlight.set(group, { count: 1, behind: [] });
    else open.count += 1;
  }

  /** Records that an operation has its final reply and will not be resent. */
  replied(group: GroupId): void {
    const open = this.#inFlight.get(group);
    if (open === undefined) return;
    open.count -= 1;
    if (open.count > 0) return;
    this.#inFlight.delete(group);
    for (const task of open.behind) task();
  }

  /**
   * Runs `task` once the session has no operation in flight to the group, which may be at once. Sending in order is not
   * enough, because an operation that is lost and resent arrives after later ones.
   */
  behind(group: GroupId, task: () => void): void {
    const open = this.#inFlight.get(group);
    if (open === undefined) task();
    else open.behind.push(task);
  }
}
