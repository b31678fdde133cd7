/**
 * The sessions of this node's clients: one per connection that has asked for a lock, made with its
 * first request. What belongs to a session ends with it: its requests that wait, and what it holds with
 * BIND.
 *
 * A group knows a session while something there belongs to it; a session remembers which groups that
 * may be, and those are told when it ends. One that may be resumed (LOCK.SESSION) waits out its grace
 * there, with its place in the queues; else what waits ends with the connection.
 *
 * Several connections may have one session, since a client comes back before its node knows that the old
 * connection is gone, or is carried out late at a node that it has given up. The last one of this node that
 * closes ends it here; at other nodes it lives on.
 *
 * The end goes through the same queue of each group as what was asked before, and is sent again until
 * it is carried out. Should the session be resumed at this node meanwhile, it is not sent any more.
 */
import type { GroupId } from "../base/ids.ts";
import { LOCK_REQUESTS_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { SessionView } from "../machine/locks/lock-event.ts";
import { attachmentOf, clearLossOperation } from "../machine/locks/lost-sessions.ts";
import type { ReplySink } from "../group/request.ts";
import { isMoved } from "../machine/results.ts";
import type { LockContext } from "./lock-context.ts";
import * as errors from "../group/error-replies.ts";
import type { CleanupOptions, LockCleanups } from "./lock-cleanups.ts";
import { LockSession } from "./lock-session.ts";

export class LockSessions {
  readonly #context: LockContext;
  readonly #cleanups: LockCleanups;
  /** By id: the connections of this node that have the session. */
  readonly #open = new Map<string, readonly LockSession[]>();

  constructor(context: LockContext, cleanups: LockCleanups) {
    this.#context = context;
    this.#cleanups = cleanups;
  }

  /** How many sessions the connections of this node have. */
  get size(): number {
    return this.#open.size;
  }

  all(): readonly LockSession[] {
    return [...this.#open.values()].flat();
  }

  /** True when a connection of this node has the session. */
  isOpen(id: string): boolean {
    return this.#open.has(id);
  }

  /** Begins a session for a client at `address`. */
  open(address: string): LockSession {
    const session = new LockSession(this.#context.options.newSessionId(), address);
    this.#open.set(session.id, [session]);
    return session;
  }

  /**
   * Resumes the session `id` for a client at `address`. Other connections may have the same session. The connection
   * has the session at once, and `sink` receives the result of {@link attach}.
   */
  resume(id: string, address: string, sink: ReplySink): LockSession {
    const others = this.#open.get(id) ?? [];
    const session = new LockSession(id, address, others[0]);
    session.keep();
    this.#open.set(id, [...others, session]);
    this.attach(session, sink);
    return session;
  }

  /**
   * Attaches a session to this node in every group. `sink` receives the id if the session has kept all of its bound
   * locks, nil if it has lost any or has nothing left, or an error after which the call may be repeated.
   */
  attach(session: LockSession, sink: ReplySink): void {
    const { id } = session;
    const { self, boot, groups, routing } = this.#context;
    session.isResuming = true;
    const attach = { kind: "lock-session-attach", session: id, node: self, boot } as const;
    const tell = (replies: readonly Reply[]): void => {
      this.#attached(session, replies, (reply) => {
        if (!isError(reply)) session.isResuming = false;
        sink.resolve(reply);
      });
    };
    const replies = groups.map((): Reply => null);
    const { length } = replies;
    let missing = length;
    for (let group = 0; group < length; group += 1) {
      session.touched.add(group);
      const resolve = (reply: Reply): void => {
        replies[group] = reply;
        missing -= 1;
        if (missing === 0) {
          // Some of what belongs to it may have been in a packet, which would bring the end of its grace along.
          if (replies.some(isMoved)) routing.everyGroup.send(attach, { resolve: tell });
          else tell(replies);
        }
        session.replied(group);
      };
      // The next end of the session goes behind this, as this goes behind the last one.
      session.asked(group);
      this.#cleanups.cancelEndsOf(id, group, () => this.#context.write(group, attach, { resolve }));
    }
  }

  /** Combines the replies of all groups, which are in order of group. */
  #attached(session: LockSession, replies: readonly Reply[], done: (reply: Reply) => void): void {
    const error = replies.find(isError);
    if (error !== undefined) {
      done(error);
      return;
    }
    const attachments = replies.map(attachmentOf);
    const isKept = attachments.some((one) => one.isKept);
    const losses = [...attachments.entries()].filter(([, { lossRow }]) => lossRow !== 0);
    if (losses.length === 0) {
      done(isKept ? session.id : null);
    } else if (isKept) {
      // A client that receives nil releases nothing. The connection leaves the session, so that the remaining locks
      // end after the grace period. The tombstones stay, so that a retry reports the loss as well.
      this.close(session);
      done(null);
    } else {
      // Nothing is left, and the connection continues with the same id. This loss must not count against new locks.
      const cleared: Reply[] = [];
      const resolve = (reply: Reply): void => {
        if (cleared.push(reply) === losses.length) done(cleared.find(isError) ?? null);
      };
      for (const [group, { lossRow }] of losses) {
        this.#context.write(group, clearLossOperation(session.id, lossRow), { resolve });
      }
    }
  }

  /** Sessions come to a group with moving slots: it has to hear of their end, which may have passed it by. */
  findMoved(group: GroupId, views: Iterable<SessionView>): void {
    const { self, boot } = this.#context;
    for (const { session: id, node, boot: itsBoot, endsMs } of views) {
      if (node !== self || itsBoot !== boot || endsMs !== 0) continue;
      const [open] = this.#open.get(id) ?? [];
      if (open !== undefined) open.touched.add(group);
      else this.#endIn(group, id, { name: `moved ${group} ${id}` });
    }
  }

  /** Refuses what would have to be ended later when too much of that is due already; else null. */
  refusal(): Reply {
    return this.#cleanups.full || this.#open.size >= LOCK_REQUESTS_MAX
      ? errors.TOO_MANY_LOCK_REQUESTS
      : null;
  }

  /** The connection has closed: its requests and its session end. Does nothing the second time. */
  close(session: LockSession): void {
    if (session.closed) return;
    for (const request of [...session.requests]) {
      if (session.resumable) request.gone();
      else request.abandon();
    }
    this.#end(session);
  }

  /** The node stops: its requests end with `reply` where that can be told, its session as by {@link close}. */
  stop(session: LockSession, reply: Reply): void {
    if (session.closed) return;
    // One that may be resumed keeps its place: its client is told when its end is in the log.
    if (!session.resumable) {
      for (const request of [...session.requests]) if (request.waits) request.interrupt(reply);
    }
    this.#end(session);
  }

  /** A connection has its session no more, which ends in its groups with the last one. */
  #end(session: LockSession): void {
    session.closed = true;
    const others = (this.#open.get(session.id) ?? []).filter((one) => one !== session);
    if (others.length > 0) {
      this.#open.set(session.id, others);
      return;
    }
    this.#open.delete(session.id);
    for (const group of session.touched) this.#endIn(group, session.id, { behind: session });
  }

  #endIn(group: GroupId, session: string, options: CleanupOptions): void {
    const { self: node, boot, timings } = this.#context;
    const graceMs = timings.sessionGraceMs;
    this.#cleanups.do(group, { kind: "lock-session-end", session, node, boot, graceMs }, options);
  }
}
