/**
 * One application connection that arrives through an agent. It is an ordinary `Connection` on a virtual socket. This
 * class names its commands, and tells the agent how to resume it. `agent/README.md` has the invariants.
 */
import type { CloseReason, DataFrame, Login, OpenFrame, OutFrame } from "../../agent/frames.ts";
import { present } from "../../base/assert.ts";
import type { CommandName } from "../../base/command-name.ts";
import type { Millis, WallMillis } from "../../base/ids.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import { refuse } from "../../commands/redis/transaction.ts";
import type { Command } from "../../commands/table.ts";
import { lookup, moveKindOf } from "../../commands/table.ts";
import type { MoveKind } from "../../commands/traits.ts";
import { hasTrait } from "../../commands/traits.ts";
import { resendUnknown } from "../../group/error-replies.ts";
import { sessionTagOf } from "../../machine/locks/stream-session.ts";
import { encodeReply } from "../../resp/encoder.ts";
import type { LockSession } from "../../router/lock-session.ts";
import type { Connection } from "../connection.ts";
import * as errors from "../error-replies.ts";
import type { Message } from "../subscriber.ts";
import type { ConnectionStream, StreamCommand } from "./connection-stream.ts";
import { FrameStamps } from "./frame-stamps.ts";
import type { MessageCursor } from "./message-cursor.ts";
import type { DeadlineHost } from "./resend-deadline.ts";
import { ResendDeadline } from "./resend-deadline.ts";
import type { OutboxLink } from "./stream-outbox.ts";
import { StreamOutbox } from "./stream-outbox.ts";
import { isRedirect, StreamRedirects } from "./stream-redirects.ts";
import type { SettingsHost } from "./stream-settings.ts";
import { authCommand, invalidateAll, StreamSettings } from "./stream-settings.ts";
import { StreamSocket } from "./stream-socket.ts";
import { StreamTies } from "./stream-ties.ts";
import type { WaitsHost } from "./stream-waits.ts";
import { StreamWaits } from "./stream-waits.ts";

/** How long a stream stays open after the agent's login has failed. Its client then reconnects, and so tries again. */
const REFUSING_MS = 1_000;

const NOTHING = new Uint8Array(0);

export interface StreamHost extends DeadlineHost, SettingsHost, WaitsHost {
  nowMs(): Millis;
  /** Runs a command as for any other connection. */
  run(args: readonly string[], connection: Connection): void;
}

/** The link of a stream. */
export interface StreamCarrier extends OutboxLink {
  /** Requests a call of {@link Stream.flush} after the connections have written their output. */
  wantsFlush(stream: Stream): void;
  loggedIn(connection: Connection): void;
  loginRefused(login: Login, error: ErrorReply): void;
  closed(stream: Stream): void;
}

interface Decoded extends StreamCommand {
  readonly kind: MoveKind;
}

export class Stream implements ConnectionStream {
  readonly handle: number;
  readonly socket: StreamSocket;
  readonly ties: StreamTies;
  current: Decoded;
  #connection: Connection | null = null;
  readonly #host: StreamHost;
  readonly #carrier: StreamCarrier;
  readonly #outbox: StreamOutbox;
  readonly #waits: StreamWaits;
  readonly #id: string;
  readonly #settings: StreamSettings;
  /** Set if the agent's login has failed on a new stream. It is then the reply to every command. */
  #loginError: ErrorReply | null = null;
  /** The offsets at which the stream was opened, see `OpenFrame`. */
  #opened: Pick<OpenFrame, "restart" | "answered" | "resentThrough">;
  /** The offset of the connection's first input byte. The commands that restore the state precede `restart`. */
  #base = 0;
  readonly #stamps: FrameStamps;
  /** The agent has the replies up to here. */
  #delivered: number;
  /** The receipts up to here are not released: their commands were resent, or may still be undone [S2]. */
  #keptThrough: number;
  /** The end of the command before the current one. */
  #previous = 0;
  #answered: number;
  #restart: number;
  /** The commands up to here get no name, and the stream cannot be resumed until they are answered. */
  #unnamedThrough = 0;
  readonly #redirects = new StreamRedirects();
  #isPinned = false;
  #isInTransaction: boolean;
  #isResumableSent = true;
  readonly #deadline: ResendDeadline | null;
  #isDismissed = false;
  /** True if the blocked command gets no reply from this node. */
  #isWaitStopped = false;
  #isClosed = false;

  constructor(frame: OpenFrame, host: StreamHost, carrier: StreamCarrier) {
    const { handle, restart, answered, resentThrough } = frame;
    this.handle = handle;
    this.#host = host;
    this.#carrier = carrier;
    this.#outbox = new StreamOutbox(carrier);
    this.ties = new StreamTies(frame, carrier, host);
    const waitedMs = resentThrough > answered ? frame.history?.waitedMs : undefined;
    this.#deadline = waitedMs === undefined ? null : new ResendDeadline(host, waitedMs);
    this.#waits = new StreamWaits(frame, host);
    this.#keptThrough = resentThrough;
    this.#id = frame.id;
    this.#settings = new StreamSettings(frame.login, host, this.#waits);
    this.#opened = { restart, answered, resentThrough };
    this.#stamps = new FrameStamps(restart);
    this.#restart = restart;
    this.#answered = answered;
    this.#delivered = answered;
    this.#isInTransaction = restart < answered;
    // A protocol error counts as the reply to the previous command, and must not move the answered offset back.
    this.current = {
      stream: this,
      name: null,
      offset: answered,
      isReplayed: false,
      command: null,
      kind: "plain",
    };
    this.socket = new StreamSocket(
      {
        output: (bytes) => this.#send(bytes),
        credit: (bytes) => carrier.send({ kind: "credit", handle, bytes }),
        closed: (isComplete) =>
          this.#close(!this.#isDismissed ? "ended" : isComplete ? "dismissed" : "dropped"),
      },
      this.#outbox,
      host.scheduler,
    );
  }

  get isResending(): boolean {
    return this.current.offset < this.#opened.resentThrough;
  }

  /** Starts the connection, which uses {@link socket}. Returns false if the frame's state or cursor is malformed. */
  start(connection: Connection, frame: OpenFrame): boolean {
    this.#connection = connection;
    connection.stream = this;
    const commands = this.#settings.startRestoring(frame);
    if (commands === null) return false;
    connection.session.onLogin = (user, password) => {
      if (!this.current.isReplayed || this.#settings.restoresOwnLogin)
        this.#settings.ownLogin = { user, password };
      this.#carrier.loggedIn(connection);
    };
    const input = Buffer.concat(commands.map((args) => encodeReply(args, 2)));
    this.#base = frame.restart - input.length;
    if (commands.length === 0) return true;
    // The client has not sent these commands, so they do not count against its RATE.
    connection.session.rated = "none";
    this.socket.emit("data", input, false);
    return true;
  }

  /** Closes a stream that cannot be opened or restored. */
  refuse(error: ErrorReply): void {
    this.#closeWith(error);
    this.#connection?.destroy();
  }

  #closeWith({ text }: ErrorReply): void {
    // The client takes the error for the reply to its next command, which must not have run elsewhere.
    const { answered, resentThrough } = this.#opened;
    if (resentThrough === 0 && this.#answered === answered)
      this.#send(Buffer.from(`-${text}\r\n`, "latin1"));
    this.#close("refused", text);
  }

  /** A library reports a failed login only if its whole handshake is answered. Otherwise it reconnects silently. */
  #replayFailed(error: ErrorReply, connection: Connection): void {
    const login = this.#settings.agentLogin;
    if (
      login === null ||
      this.#opened.resentThrough > 0 ||
      this.#settings.restoring?.state.commands.length !== 0
    )
      return this.refuse(error);
    const { scheduler } = this.#host;
    this.#loginError = error;
    this.#settings.restoring = null;
    // Another node might accept the login, and run the rest of a refused handshake or transaction.
    this.#settings.isResumable = false;
    this.#carrier.loginRefused(login, error);
    scheduler.defer(() => connection.release());
    scheduler.after(REFUSING_MS, () => connection.kill());
  }

  /** Ends the stream on this node without a further frame. Commands that have not started never run. */
  abandon(cause: "moving" | "link-lost"): void {
    this.#isClosed = true;
    this.#deadline?.stop();
    this.#waits.close(cause);
    this.#carrier.closed(this);
    this.#connection?.destroy();
  }

  /** Returns false if the agent has broken the protocol. */
  input({ bytes, stamp, answered }: DataFrame): boolean {
    this.#delivered = Math.min(answered, this.#answered);
    if (!this.#stamps.add(bytes.length, stamp, this.#connection?.isLoggedIn === true)) {
      this.#connection?.cutOff();
      return true;
    }
    if (this.#delivered === this.#waits.barrier) this.#passBarrier();
    return this.socket.receive(bytes);
  }

  /** Returns false if the agent has broken the protocol. */
  restamp(stamp: WallMillis): boolean {
    if (this.#answered !== this.#waits.barrier) return false;
    this.#delivered = this.#answered;
    this.#stamps.replaceAll(stamp);
    this.#passBarrier();
    return true;
  }

  /** [S10] Starts the commands behind the barrier, as new ones. */
  #passBarrier(): void {
    const resentThrough = Math.min(this.#opened.resentThrough, this.#answered);
    this.#opened = { ...this.#opened, resentThrough };
    this.#waits.barrier = null;
    this.#connection?.release();
  }

  dispatch(args: readonly string[]): void {
    const connection = present(this.#connection, "only a started stream has input");
    const { session } = connection;
    const offset = this.#base + session.inputBytes - connection.input.unparsedBytes;
    if (
      this.#waits.barrier !== null ||
      (this.#settings.restoring !== null && offset > this.#opened.restart)
    )
      return connection.holdBack(() => this.dispatch(args));
    if (this.#loginError !== null) {
      this.current = { ...this.current, offset, isReplayed: false, command: null, kind: "plain" };
      return connection.reply(this.#loginError, args);
    }
    const redirects = this.#redirects;
    if (redirects.hasUndeliveredRejection(this.#delivered)) this.#refuseThrough(offset);
    const isRefused = offset <= redirects.refusedThrough;
    const command = lookup(args);
    let kind: MoveKind;
    try {
      kind = moveKindOf(command, args, session);
    } catch (thrown) {
      this.current = {
        stream: this,
        name: null,
        offset,
        isReplayed: false,
        command,
        kind: "plain",
      };
      return connection.parsingFailed(thrown);
    }
    const isReplayed = offset <= this.#opened.answered;
    const isResent = offset <= this.#opened.resentThrough;
    const stamp = this.#stamps.take(offset);
    const attempt =
      isWait(kind) && !this.ties.mayHaveStarted(offset) ? this.#waits.attempt : undefined;
    const isNamed =
      (kind === "plain" || kind === "setting" || attempt !== undefined) &&
      !isReplayed &&
      offset > this.#unnamedThrough;
    const name: CommandName | null = isNamed
      ? {
          user: session.user,
          stream: this.#id,
          offset,
          stamp,
          isResent,
          releaseAfter: this.#keptThrough,
          releaseThrough: this.#delivered,
        }
      : null;
    const isNamedWait = name !== null && attempt !== undefined;
    if (isNamedWait) Object.assign(name, { attempt });
    // This must not depend on the reply, because another node may accept a command that this one rejects.
    if (isNamedWait && kind !== "acquiring") this.#waits.barrier = offset;
    // A refused command gets no barrier here, but the next node would rely on one.
    if (isRefused && this.#needsBarrier(command, kind, args, connection))
      redirects.rejected(offset);
    this.#previous = this.current.offset;
    this.current = { stream: this, name, offset, isReplayed, command, kind };
    if (isResent && isNamed) this.#deadline?.start(connection, stamp);
    if (session.transaction !== null && isRedirect(command)) redirects.isQueued = true;
    if (isRefused && (kind !== "setting" || command?.mayWrite === true)) {
      connection.inTurn(() => {
        refuse(session, command?.spec.name ?? "", errors.NOT_RESENT);
        connection.reply(errors.NOT_RESENT, args);
      });
    } else if (kind === "plain" || isNamedWait) this.#host.run(args, connection);
    else if (kind === "setting") connection.inTurn(() => this.#runSetting(args, connection));
    else if (kind !== "unrepeatable") this.#runTied(args, connection);
    else if (isResent) connection.reply(errors.NOT_RESENT, args);
    else this.#host.run(args, connection);
  }

  #runSetting(args: readonly string[], connection: Connection): void {
    const { command, offset } = this.current;
    const start = (): void => this.#host.run(args, connection);
    if (this.#redirects.needsBarrier(command, args, connection)) this.#raiseBarrier(this.current);
    if (command?.spec.name === "exec") this.ties.startExec(connection, offset, start);
    else start();
  }

  #needsBarrier(
    command: Command | null,
    kind: MoveKind,
    args: readonly string[],
    connection: Connection,
  ): boolean {
    if (kind === "setting") return this.#redirects.needsBarrier(command, args, connection);
    return isWait(kind) && kind !== "acquiring";
  }

  /** [S10] Holds back the later commands until the agent has this one's reply. They must not have run anywhere. */
  #raiseBarrier({ name, offset }: StreamCommand): void {
    if (name !== null && this.ties.isSupportedAt(offset)) this.#waits.barrier = offset;
  }

  /** [S1] Another node may accept the command, and run the later ones in another database or under other names. */
  #settingRejected(connection: Connection, rejected: StreamCommand): void {
    const { command, offset } = rejected;
    const { resentThrough } = this.#opened;
    if (!isRedirect(command) || this.#isInTransaction || offset === this.#waits.barrier) return;
    if (offset > this.#redirects.refusedThrough) {
      if (offset >= resentThrough) return this.#raiseBarrier(rejected);
      if (!this.ties.isSupportedAt(offset)) return connection.end();
    }
    this.#redirects.rejected(offset);
    this.#refuseThrough(resentThrough);
  }

  #refuseThrough(through: number): void {
    this.#redirects.refusedThrough = Math.max(this.#redirects.refusedThrough, through);
    this.#unnamedThrough = Math.max(this.#unnamedThrough, through);
  }

  /** Runs the current command, which only one node may ever start [S8]. */
  #runTied(args: readonly string[], connection: Connection): void {
    const { kind, offset } = this.current;
    // This node may lag behind one that has started the wait under its name.
    const mayBeNamed =
      isWait(kind) && offset <= this.#opened.resentThrough && offset > this.#unnamedThrough;
    if (mayBeNamed || this.ties.mayHaveStarted(offset)) {
      // The previous node undoes a wait or a session, even if its reply were delivered from here.
      return kind === "tied" ? connection.reply(errors.NOT_RESENT, args) : connection.end();
    }
    const start = (): void => {
      if (kind !== "tied") {
        this.#unnamedThrough = Infinity;
        this.#isPinned ||= kind !== "blocking";
        this.#carrier.wantsFlush(this);
      }
      this.#host.run(args, connection);
    };
    if (this.#isPinned) start();
    else this.ties.whenTied(connection, offset, start);
  }

  immediate(reply: Reply): Reply {
    const { name, command } = this.current;
    if (name?.isResent !== true || command?.mayWrite !== true || !isError(reply)) return reply;
    // Even an ERR can depend on the node, whose limits and feature level may differ from the previous one's.
    return resendUnknown(reply);
  }

  answered(answered: StreamCommand, reply: Reply): void {
    const connection = this.#connection;
    const { offset, kind, command, isReplayed } = answered as Decoded;
    if (connection === null) return;
    if (isReplayed) {
      if (isError(reply)) this.#replayFailed(reply, connection);
      else if (this.#settings.restoring !== null && offset === this.#opened.restart)
        this.#finishRestoring(connection);
      return;
    }
    this.#answered = offset;
    this.#deadline?.stop();
    if (kind === "setting" && isError(reply)) this.#settingRejected(connection, answered);
    if (kind === "setting") this.#settingChanged(connection, isError(reply) ? null : command);
    else if (answered.name?.attempt !== undefined) this.#waitAnswered(connection, kind, reply);
    // The commands behind a long wait have stamps that are too old for receipts.
    else if (kind === "blocking" && !this.#isPinned) this.#unnamedThrough = this.#stamps.received;
    if (this.#isWaitStopped) this.#dropWaitInTurn();
    if (!this.#isInTransaction) this.#restart = offset;
    // Queued again, the command might be accepted, and EXEC would then run although the client has seen it fail.
    else if (isError(reply)) this.#settings.isResumable = false;
    // A receipt does not say which keys its script or transaction has read, so this node may not track them.
    if (answered.name?.isResent === true && hasTrait(command?.spec ?? {}, "may-write"))
      invalidateAll(connection);
  }

  #waitAnswered(connection: Connection, kind: MoveKind, reply: Reply): void {
    if (isError(reply)) {
      this.#keptThrough = Math.max(this.#keptThrough, this.#answered);
      this.#waits.failed(this.#answered);
    }
    if (kind !== "blocking" && this.#settings.hasNewPushes) this.#settingChanged(connection, null);
  }

  waitSession(): LockSession | null {
    const connection = this.#connection;
    if (connection === null || this.current.name?.attempt === undefined) return null;
    if (this.current.kind !== "blocking") this.#waits.updatePushes(connection);
    return this.#waits.sessionOf(connection.session);
  }

  sessionTag(): string {
    return sessionTagOf(this.#id);
  }

  waitedMs(): Millis {
    return this.current.name === null ? 0 : this.#waits.spentMs(this.current.name);
  }

  /** Libraries do not repeat a wait after an error. The agent resends a named one, and closes any other's connection. */
  waitStopped(): void {
    this.#isWaitStopped = true;
    this.#dropWaitInTurn();
  }

  #dropWaitInTurn(): void {
    this.#host.scheduler.defer(() => {
      const connection = this.#connection;
      if (connection?.session.blocked !== true || this.#answered < this.#previous) return;
      this.dismissed();
      connection.flush();
      this.#close("dropped");
      connection.destroy();
    });
  }

  accepts(message: Message): boolean {
    return this.#settings.accepts(message);
  }

  dismissed(): void {
    if (this.#isDismissed || this.#connection?.lifecycle.isEnding !== false) return;
    this.catchUp(this.#host.messages.published());
    this.#isDismissed = true;
    if (this.#waits.barrier !== null) this.waitStopped();
  }

  /** Refreshes the cursor of a subscriber. Do not call it while an entry is being applied. */
  catchUp(published: MessageCursor): void {
    const { messages } = this.#settings;
    if (messages === null || this.#connection?.lifecycle.isEnding !== false) return;
    if (messages.catchUp(published) || !this.#isResumableSent) this.#carrier.wantsFlush(this);
  }

  /** Closes a subscriber that needs messages which this node has missed, with a reason for the agent's log. */
  missed(cursor: MessageCursor): void {
    if (this.#settings.messages?.includes(cursor) !== false) return;
    this.#connection?.flush();
    this.#close("refused", errors.MESSAGES_MISSED.text);
    this.#connection?.kill();
  }

  /** Sends changed flags and cursors, unless they will accompany the connection's output. */
  flush(): void {
    if (this.#connection?.hasOutput === false) this.#send(NOTHING);
  }

  #send(bytes: Uint8Array): void {
    if (this.#isClosed) return;
    const connection = this.#connection;
    const { messages } = this.#settings;
    const isOver = connection === null || (connection.lifecycle.isEnding && !this.#isDismissed);
    const isResumable =
      !isOver &&
      this.#settings.isResumable &&
      this.#answered >= this.#unnamedThrough &&
      messages?.isCursorExact !== false;
    const isListening =
      this.#settings.restoring !== null ||
      messages !== null ||
      this.#waits.hasPushes ||
      (connection?.session.tracking ?? null) !== null;
    const frame: OutFrame = {
      kind: "out",
      handle: this.handle,
      answered: this.#answered,
      restart: this.#restart,
      isResumable,
      isListening,
      state: this.#settings.takeState(),
      cursor: messages?.takeCursor() ?? null,
      bytes,
    };
    this.#outbox.send(
      this.#answered === this.#waits.barrier ? { ...frame, endsWait: true } : frame,
    );
    this.#isResumableSent = isResumable;
  }

  #close(reason: CloseReason, error = ""): void {
    if (this.#isClosed) return;
    if (this.#loginError !== null && reason !== "refused") return this.#closeWith(this.#loginError);
    // The agent must have the latest cursor, and must know if a command has tied the stream to this node.
    if (reason === "dismissed") this.#send(NOTHING);
    this.#isClosed = true;
    this.#deadline?.stop();
    this.#waits.close(reason === "dropped" ? "moving" : "ended");
    this.#carrier.send({ kind: "close", handle: this.handle, reason, error });
    this.#carrier.closed(this);
  }

  #finishRestoring(connection: Connection): void {
    // The reply may have come from an entry whose messages are still being published.
    this.#host.scheduler.defer(() => {
      const { lifecycle, session } = connection;
      if (this.#settings.restoring === null || lifecycle.isClosed || lifecycle.isEnding) return;
      session.rated = "each";
      if (this.#settings.finishRestoring(connection)) connection.release();
      else this.refuse(errors.MESSAGES_MISSED);
    });
  }

  /** `command` is null if it has failed. */
  #settingChanged(connection: Connection, command: Command | null): void {
    const { session } = connection;
    // A resumed transaction is queued again, so the state stays the one before MULTI.
    this.#isInTransaction = session.transaction !== null;
    if (this.#isInTransaction) return;
    this.#redirects.isQueued = false;
    if (command?.spec.name === "reset") this.#resetLogin(connection);
    const wasSubscriber = this.#settings.messages !== null;
    this.#settings.record(connection);
    // A replay must not include the messages that a new channel had before its subscription.
    if (wasSubscriber && this.#settings.messages !== null)
      this.#host.scheduler.defer(() => this.catchUp(this.#host.messages.published()));
  }

  /** RESET returns to the agent's login. As the default user, the client would take its locks in the wrong database. */
  #resetLogin(connection: Connection): void {
    const login = this.#settings.agentLogin;
    this.#settings.ownLogin = null;
    if (login === null) return;
    connection.holdBack(() => {
      this.current = { ...this.current, name: null, isReplayed: true };
      this.#host.run(authCommand(login), connection);
    });
    this.#host.scheduler.defer(() => connection.release());
  }
}

function isWait(kind: MoveKind): boolean {
  return kind === "blocking" || kind === "acquiring" || kind === "queueing";
}
