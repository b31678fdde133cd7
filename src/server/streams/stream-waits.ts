/** The named waits of one stream on this node: its lock requests, blocking pops and LOCK.WATCH. */
import type { OpenFrame } from "../../agent/frames.ts";
import type { CommandName } from "../../base/identity/command-name.ts";
import type { Millis, WallMillis } from "../../base/ids.ts";
import { streamSessionId } from "../../machine/locks/stream-session.ts";
import { LockSession } from "../../router/lock-session.ts";
import type { Connection } from "../connections/connection.ts";
import { HASHES } from "../hashes.ts";
import type { LockPushes } from "../locks/lock-pushes.ts";

export interface WaitsHost {
  readonly lockPushes: LockPushes;
  stampMs(): WallMillis;
}

export class StreamWaits {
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

  /** How often the stream has been opened before. */
  get attempt(): number {
    return this.#history.attempt;
  }

  /** True if the connection receives `lock-lost` and `lock-revoked`. */
  get hasPushes(): boolean {
    return this.#unsubscribe !== null;
  }

  /** Returns how long a command has waited on earlier links. */
  spentMs({ isResent, stamp }: CommandName): Millis {
    const waitedMs = isResent ? this.#history.waitedMs : 0;
    return Math.max(0, Math.min(waitedMs, this.#host.stampMs() - stamp));
  }

  /** The user changes only while no request is outstanding. */
  sessionOf({ user, address }: { readonly user: string; readonly address: string }): LockSession {
    if (this.#current?.user !== user)
      this.#current = {
        user,
        session: new LockSession(streamSessionId(user, this.#stream, HASHES), address),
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
  close(cause: "switching" | "link-lost" | "ended"): void {
    this.#endPushes();
    for (const request of [...(this.#current?.session.requests ?? [])]) {
      if (cause === "ended") request.abandon();
      else request.leave(cause === "switching");
    }
  }

  #endPushes(): void {
    this.#unsubscribe?.();
    this.#unsubscribe = null;
  }
}
