/**
 * The named waits of one stream on this node: its lock requests, blocking pops and LOCK.WATCH.
 *
 * [S10] No node starts a command behind a wait before the agent has the wait's reply. The agent then knows that those
 * commands have not run anywhere, and gives them a new stamp. Their old one could be below the horizon by then. The
 * same barrier follows a login, which one node may accept and another reject.
 */
import type { OpenFrame } from "../../agent/frames.ts";
import type { CommandName } from "../../base/command-name.ts";
import type { Millis, WallMillis } from "../../base/ids.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { streamSessionId } from "../../machine/locks/stream-session.ts";
import { LockSession } from "../../router/lock-session.ts";
import type { Connection } from "../connection.ts";
import type { LockPushes } from "../locks/lock-pushes.ts";

export interface WaitsHost {
  readonly lockPushes: LockPushes;
  featureLevel(): number;
  stampMs(): WallMillis;
}

export class StreamWaits {
  /** The end of a wait or setting whose reply the agent is not known to have, or null. No later command may start. */
  barrier: number | null = null;
  #current: { readonly user: string; readonly session: LockSession } | null = null;
  #unsubscribe: (() => void) | null = null;
  readonly #host: WaitsHost;
  readonly #stream: string;
  readonly #history: OpenFrame["history"];

  constructor({ id, history }: OpenFrame, host: WaitsHost) {
    this.#host = host;
    this.#stream = id;
    this.#history = history;
  }

  /** Undefined if the agent or the cluster is too old for named waits. */
  get attempt(): number | undefined {
    return this.#host.featureLevel() >= FEATURES.namedWaits ? this.#history?.attempt : undefined;
  }

  /** True if the connection receives `lock-lost` and `lock-revoked`. */
  get hasPushes(): boolean {
    return this.#unsubscribe !== null;
  }

  /** Returns how long a command has waited on earlier links. */
  spentMs({ isResent, stamp }: CommandName): Millis {
    const waitedMs = isResent ? (this.#history?.waitedMs ?? 0) : 0;
    return Math.max(0, Math.min(waitedMs, this.#host.stampMs() - stamp));
  }

  /** The user changes only while no request is outstanding. */
  sessionOf({ user, address }: { readonly user: string; readonly address: string }): LockSession {
    if (this.#current?.user !== user)
      this.#current = {
        user,
        session: new LockSession(streamSessionId(user, this.#stream), address),
      };
    return this.#current.session;
  }

  /** Starts or ends the pushes about the stream's locks, according to the connection's protocol. */
  updatePushes(connection: Connection): void {
    const { lockPushes } = this.#host;
    if (connection.session.protocol !== 3) return this.#endPushes();
    const session = this.sessionOf(connection.session);
    lockPushes.joined(connection, session);
    this.#unsubscribe = () => lockPushes.left(connection, session);
  }

  /** Call this after an error reply. If `ResendDeadline` has given it, the request is still in flight. */
  failed(offset: number): void {
    const [oldest] = this.#current?.session.requests ?? [];
    if (oldest?.name?.offset === offset) oldest.failedInFlight();
  }

  /** Gives up the outstanding requests. Unless the stream has ended, the next node has time to claim them. */
  close(cause: "moving" | "link-lost" | "ended"): void {
    this.#endPushes();
    for (const request of [...(this.#current?.session.requests ?? [])]) {
      if (cause === "ended") request.abandon();
      else request.leave(cause === "moving");
    }
  }

  #endPushes(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = null;
  }
}
