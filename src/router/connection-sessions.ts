/**
 * Opens, resumes and ends the lock sessions of this node's clients. A connection gets a session with its first lock
 * request. The session owns the connection's queued requests and the locks that it holds with BIND.
 *
 * A session records the groups in which it may own something, and those groups are notified when it ends. A resumable
 * session (LOCK.SESSION) keeps its queue positions for the grace period. Any other session loses them at once.
 *
 * Several connections can share a session: a client may reconnect before its node notices that the old connection is
 * gone, or a node that the client has left may run its RESUME late. The session ends on this node when its last
 * connection here closes, and may live on at other nodes.
 *
 * The end of a session is sent after the session's requests, and is retried until it is applied or the session is
 * resumed on this node.
 */
import { gather } from "../base/scheduling/gather.ts";
import type { GroupId, Millis } from "../base/ids.ts";
import { LOCK_REQUESTS_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { Group } from "../group/group.ts";
import { attachmentOf, clearLossOperation } from "../machine/locks/lost-sessions.ts";
import { nxSessionId } from "../machine/locks/polling/nx-request.ts";
import { isStreamSession } from "../machine/locks/stream-session.ts";
import type { Operation } from "../machine/operation.ts";
import type { ReplySink } from "../group/request.ts";
import { isMoved } from "../machine/replies/results.ts";
import type { NodeContext } from "./node-context.ts";
import * as errors from "../group/error-replies.ts";
import type { CleanupOptions, LockCleanups } from "./lock-cleanups.ts";
import { LockSession } from "./lock-session.ts";

export class LockSessions {
  readonly #context: NodeContext;
  readonly #cleanups: LockCleanups;
  /** By session id, with one element for each connection that uses the session. */
  readonly #open = new Map<string, readonly LockSession[]>();

  constructor(context: NodeContext, cleanups: LockCleanups) {
    this.#context = context;
    this.#cleanups = cleanups;
  }

  get size(): number {
    return this.#open.size;
  }

  /** [L19] The grace period on which a client may rely. Any node may end a session, and uses its own setting for that. */
  get promisedGraceMs(): Millis {
    const { members, reports, timings } = this.#context;
    return Math.min(
      timings.sessionGraceMs,
      ...members.map(({ id }) => reports.of(id)?.sessionGraceMs ?? Infinity),
    );
  }

  /** True if a connection to this node uses the session. */
  isOpen(id: string): boolean {
    return this.#open.has(id);
  }

  /** Opens a new session for a client at `address`. */
  open(address: string, id = this.#context.options.newSessionId()): LockSession {
    const session = new LockSession(id, address);
    this.#open.set(id, [session]);
    return session;
  }

  /** Opens the session of one NX request, see `machine/locks/polling/nx-request.ts`. */
  openForNx(address: string): LockSession {
    return this.open(address, nxSessionId(this.#context.options.newSessionId()));
  }

  /**
   * Resumes the session `id` for a client at `address`. Other connections may use the same session. The connection
   * can use the session at once, and `sink` receives the result of {@link attach}.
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
    const { self, boot, everyGroup } = this.#context;
    let groups = this.#context.groups.map((group) => group.id);
    session.isResuming = true;
    const attach = { kind: "lock-session-attach", session: id, node: self, boot } as const;
    const finish = (replies: readonly Reply[]): void => {
      this.#attached(session, { groups, replies }, (reply) => {
        if (!isError(reply)) session.isResuming = false;
        sink.resolve(reply);
      });
    };
    // A split may have taken groups away since the replies were requested.
    const finishInAll = (replies: readonly Reply[]): void => {
      groups = this.#context.groups.map((group) => group.id);
      // The repeated resume may have followed the session's end, or reached a new group.
      for (const group of groups) this.#ensureEnd(group, id, { behind: session });
      finish(replies.length > groups.length ? [errors.SPLIT_INTERRUPTED] : replies);
    };
    const isEnd = (operation: Operation): boolean =>
      operation.kind === "lock-session-end" && operation.session === id;
    const attachIn = (group: GroupId, done: (reply: Reply) => void): void => {
      session.touched.add(group);
      const resolve = (reply: Reply): void => {
        done(reply);
        session.replied(group);
      };
      // Keep the order in the log: the session's previous end, then this resume, then its next end.
      session.asked(group);
      this.#cleanups.cancel(group, isEnd, () =>
        this.#context.group(group).write(attach, { resolve }),
      );
    };
    gather(groups, attachIn, (replies) => {
      // Some of the session's locks may be in transit between groups, so the resume must be repeated once they have
      // arrived.
      if (replies.some(isMoved)) everyGroup.send(attach, { resolve: finishInAll });
      else finish(replies);
    });
  }

  /** Combines the replies of all groups, which are in the order of `groups`. */
  #attached(
    session: LockSession,
    {
      groups,
      replies,
    }: { readonly groups: readonly GroupId[]; readonly replies: readonly Reply[] },
    done: (reply: Reply) => void,
  ): void {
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
      for (const [index, { lossRow }] of losses) {
        const group = groups[index] as GroupId;
        this.#context.group(group).write(clearLossOperation(session.id, lossRow), { resolve });
      }
    }
  }

  /** Finds this node's sessions that slot moves have brought into the group, and makes sure that the group learns of their end. */
  findMoved(group: Group): void {
    if (group.summary.ownership.version === 0 || group.summary.slots.size === 0) return;
    const { self, boot } = this.#context;
    group.query("sessions", [self], (views = []) => {
      for (const view of views) {
        if (view.node !== self || view.boot !== boot || view.endsMs !== 0) continue;
        // The undo of a named wait follows its keys.
        if (isStreamSession(view.session)) continue;
        this.#ensureEnd(group.id, view.session, { name: `moved ${group.id} ${view.session}` });
      }
    });
  }

  /** Returns an error if this node cannot guarantee to clean up after another session or request, and otherwise null. */
  refusal(): Reply {
    return this.#cleanups.full || this.#open.size >= LOCK_REQUESTS_MAX
      ? errors.TOO_MANY_LOCK_REQUESTS
      : null;
  }

  /** Ends the requests and the session of a connection that has closed. Idempotent. */
  close(session: LockSession): void {
    if (session.closed) return;
    for (const request of [...session.requests]) {
      if (session.resumable) request.gone();
      else request.abandon();
    }
    this.#end(session);
  }

  /** Ends all sessions at shutdown. Their requests are ended by the table of blocked requests. */
  endAll(): void {
    for (const session of [...this.#open.values()].flat()) if (!session.closed) this.#end(session);
  }

  /** Detaches one connection. The groups are notified when the session's last connection on this node is detached. */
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

  /** Ends the session in the group when its last connection on this node closes, or now if it has none. */
  #ensureEnd(group: GroupId, session: string, options: CleanupOptions): void {
    const [open] = this.#open.get(session) ?? [];
    if (open !== undefined) open.touched.add(group);
    else this.#endIn(group, session, options);
  }

  #endIn(group: GroupId, session: string, options: CleanupOptions): void {
    const { self: node, boot, timings } = this.#context;
    const graceMs = timings.sessionGraceMs;
    this.#cleanups.send(group, { kind: "lock-session-end", session, node, boot, graceMs }, options);
  }
}
