/**
 * A socketless client connection to a simulated node: the counterpart of `server/connection` for clients that
 * send one command at a time. The server's real `LockPlans` runs the commands. The node receives them in
 * order, and sees the close last.
 */
import type { Reply } from "../../../src/base/reply.ts";
import type { LockSession } from "../../../src/router/lock-session.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { ClientContext, RoutedSink } from "../../../src/router/lane.ts";
import { Lane } from "../../../src/router/lane.ts";
import type { Blocker } from "../../../src/server/connections/connection-input.ts";
import type { LockConnection } from "../../../src/server/locks/lock-connection.ts";
import type { LockPlans } from "../../../src/server/locks/lock-plans.ts";
import { identityOfConnection } from "../checkers/holder-clients.ts";
import { dispatch } from "../dispatch.ts";
import type { LockAsk } from "../lock-history.ts";
import type { SimProcess } from "../host/process.ts";

/** The client's callbacks. */
export interface ConnectionUser {
  answered(reply: Reply): void;
  /** The process at the other end is gone. */
  broken(): void;
}

/** The server side of the connection. */
export interface ConnectionHost {
  readonly process: SimProcess;
  readonly core: NodeCore;
  readonly plans: LockPlans;
  /** True if writes name their client. */
  readonly identities: boolean;
  /** Called when the connection closes. */
  forget(connection: SimConnection): void;
}

export class SimConnection implements LockConnection {
  readonly id: number;
  readonly session: LockConnection["session"];
  onGone: (() => void) | null = null;
  readonly #host: ConnectionHost;
  readonly #user: ConnectionUser;
  readonly #sent: (() => void)[] = [];
  readonly #context: ClientContext;
  #blocker: Blocker | null = null;
  #blocked = false;
  /** True once the client receives no more callbacks. */
  #closed = false;

  constructor(id: number, host: ConnectionHost, user: ConnectionUser) {
    this.id = id;
    this.#host = host;
    this.#user = user;
    const client = host.identities ? identityOfConnection(id) : undefined;
    this.#context = { lane: new Lane(), client };
    const lockSession: LockSession | null = null;
    // Connections with odd ids use RESP3, so they are notified of lost locks.
    const about = { address: `client:${id}`, name: "", user: "default", blocked: false, db: 0 };
    this.session = { ...about, protocol: id % 2 === 0 ? 2 : 3, lockSession };
  }

  get closed(): boolean {
    return this.#closed;
  }

  // ── the client's end ────────────────────────────────────────────────────────────────────────

  /** Sends a command; the one before must have been answered. */
  send(ask: LockAsk): void {
    this.#send(() => {
      this.#carryOut(ask);
    });
  }

  /** Simulates CLIENT UNBLOCK for this connection. */
  unblock(): void {
    this.#send(() => {
      this.#blocker?.interrupt(null);
    });
  }

  /** Closes the connection, even during a command. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#send(() => {
      this.#forget();
    });
  }

  /** Notifies the client that the server side has closed or died. */
  lost(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#user.broken();
  }

  #send(task: () => void): void {
    const { process } = this.#host;
    this.#sent.push(task);
    const receive = (): void => {
      this.#sent.shift()?.();
    };
    if (this.#sent.length === 1 && process.running) process.enter(receive);
    else process.post(0, receive);
  }

  // ── the server's end ────────────────────────────────────────────────────────────────────────

  reply(reply: Reply): void {
    if (!this.#closed) this.#user.answered(reply);
  }

  defer(
    _: readonly string[],
    finish: ((reply: Reply) => Reply) | undefined,
    __: boolean,
  ): RoutedSink {
    return {
      context: this.#context,
      resolve: (reply) => {
        this.reply(finish === undefined ? reply : finish(reply));
      },
    };
  }

  block(finish: ((reply: Reply) => Reply) | undefined): RoutedSink {
    this.#blocked = true;
    return {
      context: this.#context,
      resolve: (reply) => {
        this.#blocked = false;
        this.#blocker = null;
        this.reply(finish === undefined ? reply : finish(reply));
      },
    };
  }

  blockedBy(blocker: Blocker): void {
    if (this.#blocked) this.#blocker = blocker;
  }

  pushAfterReplies(): void {
    // These clients ignore push messages.
  }

  /** Closes the connection from the server's end. */
  kill(): void {
    this.lost();
    this.#forget();
  }

  #forget(): void {
    const blocker = this.#blocker;
    this.#blocker = null;
    this.#blocked = false;
    blocker?.gone();
    const { onGone } = this;
    this.onGone = null;
    if (onGone !== null) onGone();
    this.#host.forget(this);
  }

  /** Runs a request as the server's dispatcher would. */
  #carryOut(ask: LockAsk): void {
    switch (ask.kind) {
      case "operation":
      case "group":
      case "every-group":
      case "steps":
      case "page":
        dispatch(this.#host.core, ask, this.defer([], undefined, true));
        break;
      case "lock-wait":
      case "element-wait":
      case "lock-watch":
      case "lock-ticket":
      case "lock-session":
        this.#host.plans.carryOut(ask, [], this);
        break;
    }
  }
}
