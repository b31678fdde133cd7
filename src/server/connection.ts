/**
 * One client connection: decodes commands, passes them to the dispatcher and writes the replies in order.
 *
 *     socket ─▶ RequestDecoder ─▶ Dispatcher ─▶ reply at once, or a PendingReply in the queue
 *     socket ◀─ one write per turn ◀─ ReplyWriter ◀─ head of the ReplyQueue
 *
 * If a client stops reading replies, its commands stop running, but its input is still buffered, because many
 * clients write a whole pipeline before they read. See {@link Connection.#hasRoom}. A client that exceeds the
 * output limit is disconnected.
 *
 * To close gracefully, the connection replies to all commands that it has read, sends FIN and waits for the
 * client to close. {@link Connection.closeIfOverdue} limits that wait.
 */
import type { Socket } from "node:net";
import {
  CONNECTION_INPUT_BYTES_MAX,
  CONNECTION_REPLY_BYTES_MAX,
  REPLY_BYTES_MAX,
} from "../base/limits.ts";
import type { ErrorReply, PushReply, Reply } from "../base/reply.ts";
import { errorReply, isError } from "../base/reply.ts";
import { isSubscriber } from "../commands/redis/pubsub.ts";
import { ReplyWriter } from "../resp/encoder.ts";
import type { RequestDecoder } from "../resp/decoder.ts";
import { replyBytes } from "../resp/reply-size.ts";
import type { RequestTrace } from "../group/request-trace.ts";
import * as errors from "./error-replies.ts";
import type { Intake, IntakeClient } from "./intake.ts";
import type { Message, Subscriber } from "./pubsub.ts";
import type { ReplyOwner } from "./reply-queue.ts";
import { PendingReply, ReplyQueue } from "./reply-queue.ts";
import type { ClientSession } from "./session.ts";
import type { SlowLog } from "./slow-log.ts";
import type { Counters } from "./statistics.ts";
import type { TrackedCommand } from "./tracker.ts";
import { Lane } from "../router/lane.ts";

/** Commands of one connection in flight before its input waits. A deeper pipeline gains nothing. */
const PIPELINE_MAX = 10_000;

/** Unread requests behind a command that waits, after which a connection's input waits as well. */
const BLOCKED_INPUT_BYTES_MAX = 1024 * 1024;

/** Unsent reply bytes after which a connection's commands wait until the client has read. */
const OUTPUT_PAUSE_BYTES = 1024 * 1024;

/** A waiting piece of input takes this much memory beside its bytes. */
const CHUNK_OVERHEAD_BYTES = 256;

/** How long a connection that ended waits for its client to close as well. */
const LINGER_MS = 1_000;

/** How long a connection that ended waits for a client that takes none of its last replies. */
const LINGER_UNSENT_MS = 5_000;

const NO_ARGUMENTS: readonly string[] = [];

/** Redis's client-output-buffer-limit for a class of clients; zero is no limit. */
export interface OutputLimits {
  /** Unsent bytes after which a client is disconnected at once. */
  readonly outputBytesMax: number;
  /** Unsent bytes that a client may owe for `outputSoftSeconds` at most. */
  readonly outputSoftBytesMax: number;
  readonly outputSoftSeconds: number;
}

/** The wait of a blocked connection. */
export interface Blocker {
  /** Ends the wait as if its time were over (null), or with an error. */
  interrupt(error: ErrorReply | null): void;
  /** Ends the wait of a user that has lost the permission, where that takes more than {@link interrupt}. */
  deny?(error: ErrorReply): void;
  /** The client is gone. */
  gone(): void;
}

/** The server, as its connections use it. */
export interface ConnectionHost {
  readonly counters: Counters;
  readonly slowLog: SlowLog;
  readonly intake: Intake;
  /** How long a client waits for an answer, at least, before it goes on at another node. */
  readonly patienceMs: number;
  /** Monotonic milliseconds. */
  nowMs(): number;
  wallSeconds(): number;
  /** Those of subscribers, or of normal clients. */
  outputLimits(subscribed: boolean): OutputLimits;
  /** True when clients must give a password now. */
  needsPassword(): boolean;
  /** Adapts the addresses in an error to a client that uses TLS. */
  tlsError?(error: ErrorReply): ErrorReply;
  dispatch(args: readonly string[], connection: Connection): void;
  /** So many more bytes of input, or less, wait for clients to read their replies. */
  inputHeld(bytes: number): void;
  /** A client is disconnected since it does not read: for the log. */
  overLimit(connection: Connection, bytes: number): void;
  /** Input has come, and nothing of it is begun yet. */
  inputCame(connection: Connection, bytes: number): void;
  /** The client has closed its side. */
  inputEnded(connection: Connection): void;
  /** The connection has bytes to write once the present work is done. */
  wantsFlush(connection: Connection): void;
  closed(connection: Connection): void;
}

export class Connection implements ReplyOwner, Subscriber, IntakeClient {
  readonly lane = new Lane();
  readonly session: ClientSession;
  readonly trace: RequestTrace | null;
  readonly #socket: Socket;
  readonly #host: ConnectionHost;
  readonly #decoder: RequestDecoder;
  readonly #writer = new ReplyWriter();
  readonly #queue = new ReplyQueue();
  /** No more commands are read; the socket ends when the queue is empty and written. */
  #ending = false;
  #held = false;
  #closed = false;
  /** Commands that were read wait until {@link #resume}. */
  #paused = false;
  /** Its tenant is ahead of its pace, see `TenantPacer`. */
  #isThrottled = false;
  /** Pieces of input that came meanwhile, and their bytes as the host counts them. */
  #heldChunks = 0;
  #heldBytes = 0;
  /** Bytes of what was sent since MULTI, and of what is watched. */
  #queuedBytes = 0;
  #running = false;
  #flushWanted = false;
  /** Bytes of the command in work. */
  #commandBytes = 0;
  /** The client has closed its side: nothing comes after what was read. */
  #inputEnded = false;
  /** Commands wait until it is known whether the client has gone, see `StaleInput`. */
  #isReadFirst = false;
  #hasLeft = false;
  /** When it closed its side, or was disconnected, monotonic milliseconds. */
  #endedAtMs: number | null = null;
  /** Since when an ended connection waits for its client to close, monotonic milliseconds. */
  #lingersSinceMs: number | null = null;
  /** Since when the client owes more than the soft limit, monotonic milliseconds. */
  #overSoftSinceMs: number | null = null;
  /** When the chunk that is being worked on arrived. */
  #chunkAtMs = 0;
  /** The command that waits, and holds up those behind it. */
  #blocked: PendingReply | null = null;
  #blocker: Blocker | null = null;
  /** True if further input interrupts the blocked command, see {@link blockUntilInput}. */
  #yieldsToInput = false;
  /** The command that runs when all before it are answered, and holds up those behind it. */
  #postponed: (() => void) | null = null;
  #isHeldBack = false;
  /** The command in work, where the client tracks keys. */
  tracked: TrackedCommand | null = null;
  /** Called once, when nothing can be told to the client any more. */
  onGone: (() => void) | null = null;
  /** While a command is blocked: called when the permissions of the session have changed. */
  onAccessChanged: (() => void) | null = null;
  /** The reply to the connection's latest change of users. It is written even if that change removes its own user. */
  accessChange: PendingReply | null = null;

  constructor(
    socket: Socket,
    session: ClientSession,
    options: {
      readonly host: ConnectionHost;
      readonly decoder: RequestDecoder;
      /** @default null */
      readonly trace?: RequestTrace | null;
    },
  ) {
    this.trace = options.trace ?? null;
    this.#socket = socket;
    this.session = session;
    this.#host = options.host;
    this.#decoder = options.decoder;
    socket.on("data", (chunk: Buffer) => {
      this.#received(chunk);
    });
    socket.on("drain", () => {
      // A client that takes its replies is not idle.
      this.session.lastCommandAtMs = this.#host.nowMs();
      this.#writeReady();
      this.#resume();
      if (this.#ending) this.#wantFlush();
    });
    socket.on("end", () => {
      this.#inputEnded = true;
      this.#endedAtMs = this.#host.nowMs();
      // As in Redis: nobody waits any more, and what was sent behind the wait is not executed.
      if (this.#blocked !== null) {
        this.destroy();
        return;
      }
      this.#cutOffIfStuck();
      this.#hasLeft = this.#isReadFirst;
      // A client that gave up on an overloaded node may have continued elsewhere, so its commands must not run late.
      const waitedMs = this.#host.intake.leave(this);
      if (waitedMs !== null && waitedMs > this.#host.patienceMs) this.end();
      this.#host.inputEnded(this);
      if (waitedMs !== null) this.takeTurn();
      // Commands that were read and could not run yet come first.
      if (!this.#paused && this.#postponed === null) this.end();
    });
    // A reset by the client is an ordinary end; "close" follows.
    socket.on("error", () => {
      // The client may have sent an unlock without waiting for the reply.
      const waitedMs = this.#host.intake.leave(this);
      if (waitedMs !== null && waitedMs <= this.#host.patienceMs) this.takeTurn();
    });
    socket.on("close", () => {
      this.#forget();
      this.#host.closed(this);
    });
  }

  /** True if the client has authenticated, or does not need to. */
  get isLoggedIn(): boolean {
    return this.session.authenticated || !this.#host.needsPassword();
  }

  /** Commands read whose replies have not been written yet. */
  get pendingReplies(): number {
    return this.#queue.length;
  }

  /** Bytes held for this connection: unparsed input and unsent output. */
  get bufferedBytes(): number {
    return this.#decoder.bufferedBytes + this.#socket.writableLength;
  }

  /** Bytes of input that wait for the client to read, or for its EXEC. */
  get heldBytes(): number {
    return this.#heldBytes + this.#queuedBytes;
  }

  get blocker(): Blocker | null {
    return this.#blocker;
  }

  get ending(): boolean {
    return this.#ending;
  }

  /** The client closed its side while the process stood still: it may have gone on at another node. */
  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  get isReadFirst(): boolean {
    return this.#isReadFirst;
  }

  /** Begins no command until {@link goOn}: first all is read that has come. */
  readFirst(): void {
    this.#isReadFirst = true;
  }

  goOn(): void {
    this.#isReadFirst = false;
    if (!this.#closed && !this.#paused) this.#runLater();
  }

  takeTurn(): void {
    if (this.#paused) this.#resume();
    else this.#runLater();
  }

  /** True if the command being dispatched has waited too long for its turn, see `Intake`. */
  get isOverdue(): boolean {
    return this.#host.intake.rejects(this);
  }

  throttle(): void {
    this.#isThrottled = true;
  }

  unthrottle(): void {
    this.#isThrottled = false;
    this.#resume();
  }

  /** When the command in work was read, monotonic milliseconds. */
  get commandAtMs(): number {
    return this.#chunkAtMs;
  }

  /** Answers the command in work at once. */
  reply(reply: Reply, args: readonly string[]): void {
    const sent = sendable(reply);
    this.#logIfSlow(args, this.#chunkAtMs);
    if (this.#queue.length === 0) {
      this.#write(sent, this.session.protocol, this.#takeSilence());
      if (this.tracked !== null) this.tracked.answered(sent);
      return;
    }
    const pending = this.#push(NO_ARGUMENTS, undefined, true);
    pending.reply = sent;
    pending.done = true;
    this.#queue.holds(pending, replyBytes(sent, REPLY_BYTES_MAX));
  }

  /** Answers SUBSCRIBE and its like at once, also where replies are turned off. */
  confirm(replies: readonly PushReply[], args: readonly string[]): void {
    this.#takeSilence();
    this.#logIfSlow(args, this.#chunkAtMs);
    for (const reply of replies) {
      if (this.#queue.length > 0) this.#queuePush(reply);
      else this.#write(reply, this.session.protocol, false);
    }
  }

  /**
   * Sends a message between the replies. It stays behind the confirmation of its subscription and
   * behind earlier messages; and in RESP2, or for a monitor, where a client tells it from a reply by its
   * place alone, behind every command in work.
   */
  push(message: Message): void {
    if (this.#closed || this.#ending) return;
    const { protocol } = this.session;
    const { reply } = message;
    const isTold = protocol === 3 && reply.kind === "push";
    if (this.#queue.pushes > 0 || (!isTold && this.#queue.length > 0)) {
      this.#queuePush(reply);
      this.closeIfOverLimit();
      return;
    }
    this.#writer.copy(message.bytes(protocol));
    this.#wantFlush();
    // Many messages of one turn must not gather unseen.
    if (this.#writer.length >= OUTPUT_PAUSE_BYTES) this.flush();
  }

  get isSubscribed(): boolean {
    return this.session.isMonitor || isSubscriber(this.session);
  }

  /** The reply to the command in work may take so many bytes, for which its request counts as well. */
  expect(bytes: number): void {
    this.#commandBytes += bytes;
  }

  /**
   * Keeps the place of the command in work until its reply is known. `fresh` is a reply that takes
   * memory of its own, where others share that of the keys.
   */
  defer(
    args: readonly string[],
    finish: ((reply: Reply) => Reply) | undefined,
    fresh: boolean,
  ): PendingReply {
    return this.#push(this.#host.slowLog.isOn ? args : NO_ARGUMENTS, finish, fresh);
  }

  /**
   * Keeps the place of a command that waits for others. What the client sends behind it is executed
   * when it has been answered. The time it waits makes it no slow command.
   */
  block(finish: ((reply: Reply) => Reply) | undefined): PendingReply {
    const pending = this.#push(NO_ARGUMENTS, finish, false);
    this.#blocked = pending;
    this.session.blocked = true;
    return pending;
  }

  /** True if the client is connected and all of its input has been dispatched. */
  get isQuiet(): boolean {
    const isOpen = !this.#closed && !this.#ending && !this.#inputEnded;
    return isOpen && this.#postponed === null && this.#decoder.bufferedBytes === 0;
  }

  /**
   * Turns the connection's last command into a blocked one, which is interrupted as soon as the client sends anything
   * else. The connection must be {@link isQuiet}.
   */
  blockUntilInput(pending: PendingReply, blocker: Blocker): void {
    pending.args = NO_ARGUMENTS;
    this.#blocked = pending;
    this.#blocker = blocker;
    this.#yieldsToInput = true;
    this.session.blocked = true;
  }

  /**
   * Runs a command when all before it have been answered, and reads no other until then: what it does is
   * seen by others, who must not see it first.
   */
  inTurn(command: () => void): void {
    if (this.#queue.length === 0) command();
    else this.#postponed = command;
  }

  /** Like {@link inTurn}, but the command also waits until {@link release} is called. */
  holdBack(command: () => void): void {
    this.#postponed = command;
    this.#isHeldBack = true;
  }

  release(): void {
    this.#isHeldBack = false;
    this.#runPostponedIfDue();
  }

  /** Says by what the wait of {@link block} can be ended; nothing when it is over. */
  blockedBy(blocker: Blocker): void {
    if (this.#blocked !== null) this.#blocker = blocker;
  }

  /** Ends the wait, see {@link Blocker}; false when the connection does not wait. */
  interrupt(error: ErrorReply | null): boolean {
    if (this.#blocker === null) return false;
    this.#blocker.interrupt(error);
    return true;
  }

  /** A client that closes at once does not wait for replies, but still wants its commands done. */
  hasGivenUp({ startedAtMs }: PendingReply): boolean {
    const waitedMs = (this.#endedAtMs ?? startedAtMs) - startedAtMs;
    return this.#hasLeft || waitedMs > this.#host.patienceMs;
  }

  resolved(pending: PendingReply): void {
    if (this.#closed) return;
    const wasBlocked = pending === this.#blocked;
    if (wasBlocked) this.#unblock();
    pending.reply = sendable(pending.reply);
    if (pending.silent && isError(pending.reply)) this.#host.counters.errorReplies += 1;
    this.#logIfSlow(pending.args, pending.startedAtMs);
    pending.args = NO_ARGUMENTS;
    if (pending.silent) {
      pending.reply = null;
    } else if (pending.fresh) {
      this.#queue.holds(pending, replyBytes(pending.reply, REPLY_BYTES_MAX));
    }
    this.#writeReady();
    if (this.#queue.replyBytes > CONNECTION_REPLY_BYTES_MAX) this.destroy();
    else if (wasBlocked && !this.#paused) this.#runLater();
    else this.#resume();
  }

  /** Writes what has gathered; called once per turn. */
  flush(): void {
    this.#flushWanted = false;
    if (this.#closed) return;
    if (this.#writer.length > 0) {
      const bytes = this.#writer.take();
      this.session.outputBytes += bytes.length;
      this.#host.counters.outputBytes += bytes.length;
      this.#socket.write(bytes);
      if (this.closeIfOverLimit()) return;
      // Bytes that the kernel took make room for waiting replies; these leave with the next turn.
      this.#writeReady();
      this.#resume();
    }
    if (!this.#ending) return;
    if (this.#queue.length === 0 && this.#writer.length === 0) {
      this.#socket.end();
      this.#gone();
    }
    // Input is still read and dropped, so that the client's end is seen. But while the client has replies to read,
    // its input must not pass for a sign of life.
    if (this.#socket.writableLength === 0) this.#socket.resume();
    else this.#socket.pause();
  }

  /** Disconnects a client that owes more than the output limits allow; whether it did. */
  closeIfOverLimit(): boolean {
    const subscribed = this.isSubscribed;
    const { outputBytesMax, outputSoftBytesMax, outputSoftSeconds } =
      this.#host.outputLimits(subscribed);
    // Messages may have to wait in the queue, and nobody else bounds those.
    const queued = subscribed ? this.#queue.replyBytes : 0;
    const unsent = this.#unsentBytes() + queued + this.#heldBytes;
    if (outputSoftBytesMax === 0 || unsent <= outputSoftBytesMax) this.#overSoftSinceMs = null;
    else this.#overSoftSinceMs ??= this.#host.nowMs();
    const overHard = outputBytesMax > 0 && unsent > outputBytesMax;
    const overSoft =
      this.#overSoftSinceMs !== null &&
      this.#host.nowMs() - this.#overSoftSinceMs > outputSoftSeconds * 1000;
    if (overHard || overSoft) this.cutOff();
    return overHard || overSoft;
  }

  /** Disconnects a client that does not read. */
  cutOff(): void {
    this.#host.overLimit(this, this.#unsentBytes() + this.#heldBytes);
    this.destroy();
  }

  /** Cuts off a client that does not close an ended connection; whether it did. Asked once a second. */
  closeIfOverdue(): boolean {
    // Commands in work are the server's own delay, and of unsent replies the socket takes care.
    if (!this.#ending || this.#queue.length > 0 || this.#unsentBytes() > 0) return false;
    const now = this.#host.nowMs();
    this.#lingersSinceMs ??= now;
    if (now - this.#lingersSinceMs < LINGER_MS) return false;
    this.destroy();
    return true;
  }

  /** True when the client is the one who is waited for: nothing of it is in work. */
  get isIdle(): boolean {
    if (this.#host.intake.isWaiting(this)) return false;
    return this.#queue.length === 0 || this.#unsentBytes() > 0;
  }

  /** Reads no further command; closes when all replies so far are written. */
  end(): void {
    if (this.#ending) return;
    this.#ending = true;
    this.#cutOffIfStuck();
    this.#wantFlush();
  }

  /** SHUTDOWN: reads nothing more and stays open, so that its close tells that all is on disk. */
  hold(): void {
    this.#held = true;
    this.#socket.pause();
  }

  /** CLIENT KILL, timeout: closes at once, with the finished replies that the kernel takes. */
  kill(): void {
    this.flush();
    this.#ending = true;
    this.#forget();
    if (this.#socket.writableLength === 0) this.#socket.destroySoon();
    else this.#socket.destroy();
  }

  /** Closes at once. */
  destroy(): void {
    this.#forget();
    this.#socket.destroy();
  }

  /** From now on a client that takes nothing of its replies for a while is cut off. */
  #cutOffIfStuck(): void {
    // The socket looks at how far even a single large write has got.
    this.#socket.setTimeout(LINGER_UNSENT_MS, () => {
      if (this.#unsentBytes() > 0) this.destroy();
    });
  }

  /** Nothing more is written, and nothing is held for it. */
  #forget(): void {
    this.#closed = true;
    this.#endedAtMs ??= this.#host.nowMs();
    this.#countHeld(0);
    this.#countQueued(0);
    this.#queue.clear();
    this.#host.intake.leave(this);
    this.#postponed = null;
    const blocker = this.#blocker;
    this.#unblock();
    blocker?.gone();
    this.#gone();
  }

  #gone(): void {
    const { onGone } = this;
    this.onGone = null;
    if (onGone !== null) onGone();
  }

  #unblock(): void {
    this.#blocked = null;
    this.#blocker = null;
    this.#yieldsToInput = false;
    this.onAccessChanged = null;
    this.session.blocked = false;
  }

  /** Goes on with what was read behind a command that waited. */
  #runLater(): void {
    if (this.#ending || this.#held) return;
    this.#chunkAtMs = this.#host.nowMs();
    this.#run();
  }

  #received(chunk: Buffer): void {
    this.session.inputBytes += chunk.length;
    this.#host.counters.inputBytes += chunk.length;
    if (this.#ending) return;
    this.#chunkAtMs = this.#host.nowMs();
    // A request that takes long to arrive is no idle time.
    this.session.lastCommandAtMs = this.#chunkAtMs;
    this.#host.inputCame(this, chunk.length);
    this.#decoder.feed(chunk);
    if (this.#yieldsToInput) this.interrupt(null);
    if (!this.#paused) {
      const isFull = this.#decoder.bufferedBytes >= BLOCKED_INPUT_BYTES_MAX;
      if (isFull || !this.#host.intake.postpones(this)) this.#run();
      return;
    }
    this.#heldChunks += 1;
    this.#writeReady();
    this.#resume();
    if (!this.#closed) this.closeIfOverLimit();
  }

  #run(): void {
    // A dispatched command may resolve at once and lead back here: the loop below goes on anyway.
    if (this.#running) return;
    this.#running = true;
    const decoder = this.#decoder;
    // A client that waits for each reply cannot flood the node, so it never waits for a turn.
    let isExempt = this.#queue.length === 0 && !this.#host.intake.isWaiting(this);
    while (!this.#ending && !this.#held && !this.#mustPause()) {
      if (!isExempt && this.#mustWaitForTurn()) break;
      isExempt = false;
      // AUTH, RESET and CONFIG SET, also of others, change what the next command may be.
      decoder.authenticated = this.isLoggedIn;
      const buffered = decoder.bufferedBytes;
      const args = decoder.next();
      if (args === null) {
        this.#heldChunks = 0;
        break;
      }
      this.#commandBytes = buffered - decoder.bufferedBytes;
      this.#host.dispatch(args, this);
    }
    this.#running = false;
    const { transaction, watched } = this.session;
    this.#countQueued((transaction?.bytes ?? 0) + (watched?.bytes ?? 0));
    if (!this.#ending && this.#decoder.error !== null) {
      this.reply(errorReply(this.#decoder.error), []);
      this.end();
    }
    if (!this.#inputEnded) return;
    // A command that blocks after its client has closed must not receive a lock or an element later.
    if (this.#blocked !== null) this.kill();
    else if (!this.#paused && this.#postponed === null) this.end();
  }

  #mustWaitForTurn(): boolean {
    const { intake } = this.#host;
    const { bufferedBytes } = this.#decoder;
    // The last commands of a closing client run at once, before those that it may send on a new connection.
    if (bufferedBytes === 0 || this.#inputEnded || intake.admits(this)) return false;
    // Reading continues while there is room, because input that stays in the socket cannot be rejected in time.
    if (bufferedBytes >= Math.min(BLOCKED_INPUT_BYTES_MAX, intake.bytesPerConnection))
      this.#pause();
    return true;
  }

  #mustPause(): boolean {
    if (this.#closed) return true;
    // A client that has sent more than that does not wait for one reply, so its commands are not held back.
    if (this.#isReadFirst && this.#decoder.bufferedBytes < BLOCKED_INPUT_BYTES_MAX) return true;
    if (this.#blocked !== null || this.#postponed !== null) {
      // The socket is read on, so that the client's end is seen, as far as there is room.
      if (this.#decoder.bufferedBytes >= BLOCKED_INPUT_BYTES_MAX) this.#pause();
      return true;
    }
    const queue = this.#queue;
    if (
      !this.#isThrottled &&
      queue.length < PIPELINE_MAX &&
      queue.requestBytes + queue.replyBytes < CONNECTION_INPUT_BYTES_MAX &&
      this.#hasRoom(this.#socket.writableLength)
    ) {
      // Replies made in this very loop count as well, before they are handed to the socket.
      if (this.#writer.length < OUTPUT_PAUSE_BYTES) return false;
      this.flush();
      if (this.#hasRoom(this.#socket.writableLength)) return this.#closed;
    }
    this.#pause();
    return true;
  }

  /**
   * A client may owe as much as it has sent beyond that: a command that waits takes memory, too, often more
   * than its reply.
   */
  #hasRoom(unsent: number): boolean {
    return unsent < OUTPUT_PAUSE_BYTES || unsent < this.#decoder.bufferedBytes;
  }

  /**
   * Lets commands wait. Where the client has replies to read, the socket is read on: it may read none before
   * it has written all that it has to say.
   */
  #pause(): void {
    if (this.#closed) return;
    this.#paused = true;
    const isOwed = this.#unsentBytes() >= OUTPUT_PAUSE_BYTES;
    if (isOwed) this.#socket.resume();
    else this.#socket.pause();
    const held = this.#decoder.bufferedBytes + this.#heldChunks * CHUNK_OVERHEAD_BYTES;
    this.#countHeld(isOwed ? held : 0);
  }

  #countQueued(bytes: number): void {
    const more = (this.#closed ? 0 : bytes) - this.#queuedBytes;
    this.#queuedBytes += more;
    if (more !== 0) this.#host.inputHeld(more);
  }

  #countHeld(bytes: number): void {
    const more = bytes - this.#heldBytes;
    this.#heldBytes = bytes;
    if (more !== 0) this.#host.inputHeld(more);
  }

  #resume(): void {
    if (!this.#paused || this.#closed || this.#ending || this.#held) return;
    const queue = this.#queue;
    if (
      this.#isThrottled ||
      this.#host.intake.isWaiting(this) ||
      queue.length >= PIPELINE_MAX / 2 ||
      queue.requestBytes + queue.replyBytes >= CONNECTION_INPUT_BYTES_MAX / 2 ||
      !this.#hasRoom(this.#socket.writableLength)
    ) {
      this.#pause();
      return;
    }
    this.#paused = false;
    this.#countHeld(0);
    this.#socket.resume();
    this.#chunkAtMs = this.#host.nowMs();
    this.#run();
  }

  /** Writes the replies whose turn has come, as many as the client's output has room for. */
  #writeReady(): void {
    while (this.#queue.isHeadDone && this.#hasRoom(this.#unsentBytes())) {
      const head = this.#queue.takeDone();
      if (head === null) return;
      this.#write(head.reply, head.protocol, head.silent);
      if (head.witness !== null) head.witness.answered(head.reply);
    }
    this.#runPostponedIfDue();
  }

  #runPostponedIfDue(): void {
    const command = this.#postponed;
    if (command === null || this.#queue.length > 0 || this.#isHeldBack) return;
    this.#postponed = null;
    // As with all that wait for others, the time of that makes it no slow command.
    this.#chunkAtMs = this.#host.nowMs();
    command();
    this.takeTurn();
  }

  #unsentBytes(): number {
    return this.#writer.length + this.#socket.writableLength;
  }

  #push(
    args: readonly string[],
    finish: ((reply: Reply) => Reply) | undefined,
    fresh: boolean,
  ): PendingReply {
    if (this.tracked !== null) this.tracked.waits();
    const pending = new PendingReply(this, {
      args,
      requestBytes: this.#commandBytes,
      startedAtMs: this.#chunkAtMs,
      protocol: this.session.protocol,
      silent: this.#takeSilence(),
      fresh,
      witness: this.tracked,
      client: this.session.identity,
      finish,
    });
    this.#queue.push(pending);
    return pending;
  }

  #queuePush(reply: Reply): void {
    const pending = new PendingReply(this, {
      args: NO_ARGUMENTS,
      requestBytes: 0,
      startedAtMs: this.#chunkAtMs,
      protocol: this.session.protocol,
      silent: false,
      fresh: true,
      witness: null,
      client: "",
      finish: undefined,
    });
    this.#queue.pushDone(pending, reply, replyBytes(reply, REPLY_BYTES_MAX));
  }

  #takeSilence(): boolean {
    const mode = this.session.replyMode;
    if (mode === "skip") this.session.replyMode = "on";
    return mode !== "on";
  }

  #write(reply: Reply, protocol: 2 | 3, silent: boolean): void {
    if (silent) return;
    if (isError(reply)) {
      this.#host.counters.errorReplies += 1;
      const adapted = "encrypted" in this.#socket ? this.#host.tlsError?.(reply) : undefined;
      this.#writer.write(adapted ?? reply, protocol);
    } else this.#writer.write(reply, protocol);
    this.#wantFlush();
  }

  #wantFlush(): void {
    if (this.#flushWanted) return;
    this.#flushWanted = true;
    this.#host.wantsFlush(this);
  }

  #logIfSlow(args: readonly string[], startedAtMs: number): void {
    const slowLog = this.#host.slowLog;
    if (!slowLog.isOn || args.length === 0) return;
    const milliseconds = this.#host.nowMs() - startedAtMs;
    slowLog.onAnswered?.(args[0] ?? "", milliseconds / 1000);
    const microseconds = Math.floor(milliseconds * 1000);
    if (microseconds < slowLog.thresholdMicroseconds) return;
    slowLog.offer({
      wallSeconds: this.#host.wallSeconds(),
      microseconds,
      args,
      address: this.session.address,
      clientName: this.session.name,
    });
  }
}

/** The reply, or the error in place of one that is too long to be made. */
function sendable(reply: Reply): Reply {
  if (typeof reply !== "object" || reply === null || !isAggregate(reply)) return reply;
  return replyBytes(reply, REPLY_BYTES_MAX) > REPLY_BYTES_MAX ? errors.REPLY_TOO_LONG : reply;
}

function isAggregate(reply: Reply & object): boolean {
  return !("kind" in reply) || reply.kind === "map" || reply.kind === "set";
}
