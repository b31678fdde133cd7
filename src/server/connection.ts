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
import { descriptorOf, readDirectly, writeDirectly } from "../transport/direct-io.ts";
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

/** A connection's input is paused at this many commands in flight. A deeper pipeline gains nothing. */
const PIPELINE_MAX = 10_000;

/** A connection stops reading its socket once this many bytes are buffered behind a blocked command. */
const BLOCKED_INPUT_BYTES_MAX = 1024 * 1024;

/** At this many unsent reply bytes, a connection's commands are paused until the client reads. */
const OUTPUT_PAUSE_BYTES = 1024 * 1024;

/** The memory overhead of one buffered input chunk. */
const CHUNK_OVERHEAD_BYTES = 256;

/** How long a closing connection waits for the client to close its side. */
const LINGER_MS = 1_000;

/** How long a closing connection waits for a client that has stopped reading its last replies. */
const LINGER_UNSENT_MS = 5_000;

const NO_ARGUMENTS: readonly string[] = [];

/** Redis's client-output-buffer-limit for a class of clients; zero is no limit. */
export interface OutputLimits {
  /** A client with more unsent bytes than this is disconnected immediately. */
  readonly outputBytesMax: number;
  /** A client is disconnected if its unsent bytes exceed this limit for longer than `outputSoftSeconds`. */
  readonly outputSoftBytesMax: number;
  readonly outputSoftSeconds: number;
}

/** The request on which a connection is blocked. */
export interface Blocker {
  /** Ends the wait with an error or, if `error` is null, as if it had timed out. */
  interrupt(error: ErrorReply | null): void;
  /** Ends the wait because the user has lost its permission. Implement it if {@link interrupt} is not sufficient. */
  deny?(error: ErrorReply): void;
  /** Called when the client has disconnected. */
  gone(): void;
}

/** The part of the server that a connection uses. */
export interface ConnectionHost {
  readonly counters: Counters;
  readonly slowLog: SlowLog;
  readonly intake: Intake;
  /** The minimum time that a client is assumed to wait for a reply before it switches to another node. */
  readonly patienceMs: number;
  /** Monotonic milliseconds. */
  nowMs(): number;
  wallSeconds(): number;
  /** Returns the output limits for subscribers or for normal clients. */
  outputLimits(subscribed: boolean): OutputLimits;
  /** True if clients currently need a password. */
  needsPassword(): boolean;
  /** Adapts the addresses in an error to a client that uses TLS. */
  tlsError?(error: ErrorReply): ErrorReply;
  dispatch(args: readonly string[], connection: Connection): void;
  /** Adjusts the total input that is buffered until clients read their replies. `bytes` may be negative. */
  inputHeld(bytes: number): void;
  /** Logs that a client is being disconnected because it does not read its replies. */
  overLimit(connection: Connection, bytes: number): void;
  /** Called when input has arrived, before any of its commands runs. */
  inputCame(connection: Connection, bytes: number): void;
  /** The client has closed its side. */
  inputEnded(connection: Connection): void;
  /** Requests a flush of the connection's output at the end of the current event loop iteration. */
  wantsFlush(connection: Connection): void;
  closed(connection: Connection): void;
}

export class Connection implements ReplyOwner, Subscriber, IntakeClient {
  readonly lane = new Lane();
  readonly session: ClientSession;
  readonly trace: RequestTrace | null;
  readonly #socket: Socket;
  readonly #descriptor: number;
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
  /** True while `TenantPacer` throttles the connection's tenant. */
  #isThrottled = false;
  /** The input chunks that arrived while the connection was paused, and the bytes reported to the host for them. */
  #heldChunks = 0;
  #heldBytes = 0;
  /** The size of the commands queued since MULTI, and of the watched keys. */
  #queuedBytes = 0;
  #running = false;
  #flushWanted = false;
  /** The size of the current command. */
  #commandBytes = 0;
  /** True once the client has closed its side, so no more input will arrive. */
  #inputEnded = false;
  /** True while commands wait for `StaleInput` to determine whether the client has disconnected. */
  #isReadFirst = false;
  #hasLeft = false;
  /** The monotonic time at which the client closed its side or was disconnected. */
  #endedAtMs: number | null = null;
  /** The monotonic time at which the closing connection began to wait for the client to close. */
  #lingersSinceMs: number | null = null;
  /** The monotonic time at which the unsent output exceeded the soft limit. */
  #overSoftSinceMs: number | null = null;
  /** When the current input arrived, or when its processing resumed after a wait. SLOWLOG measures from here. */
  #chunkAtMs = 0;
  /** The blocked command, which delays all later commands. */
  #blocked: PendingReply | null = null;
  #blocker: Blocker | null = null;
  /** True if further input interrupts the blocked command, see {@link blockUntilInput}. */
  #yieldsToInput = false;
  /** A command that runs once all earlier commands are answered. It delays all later commands. */
  #postponed: (() => void) | null = null;
  #isHeldBack = false;
  /** The current command, if the client uses CLIENT TRACKING. */
  tracked: TrackedCommand | null = null;
  /** Called once, when the client can no longer receive replies. */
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
    this.#descriptor = descriptorOf(socket);
    readDirectly(socket, (chunk, isBorrowed) => {
      this.#received(chunk);
      if (isBorrowed === true) this.#decoder.detach(chunk);
    });
    socket.on("drain", () => {
      // A client that is reading its replies is not idle.
      this.session.lastCommandAtMs = this.#host.nowMs();
      this.#writeReady();
      this.#resume();
      if (this.#ending) this.#wantFlush();
    });
    socket.on("end", () => {
      this.#inputEnded = true;
      this.#endedAtMs = this.#host.nowMs();
      // As in Redis, the blocked command is cancelled, and the commands after it are not executed.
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
      // Buffered commands must run before the connection closes.
      if (!this.#paused && this.#postponed === null) this.end();
    });
    // A connection reset by the client is a normal disconnect. The "close" event follows.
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

  /** The input bytes that are buffered until the client reads its replies or sends EXEC. */
  get heldBytes(): number {
    return this.#heldBytes + this.#queuedBytes;
  }

  get blocker(): Blocker | null {
    return this.#blocker;
  }

  get ending(): boolean {
    return this.#ending;
  }

  /** True if the client closed its side while this process was paused. It may have continued on another node. */
  get hasLeft(): boolean {
    return this.#hasLeft;
  }

  get isReadFirst(): boolean {
    return this.#isReadFirst;
  }

  /** Delays all commands until {@link goOn}, so that all pending input is read first. */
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

  /** True if the command being dispatched has waited too long to start on an overloaded node; see `Intake`. */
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

  /** The monotonic time at which the current command was read. */
  get commandAtMs(): number {
    return this.#chunkAtMs;
  }

  /** Replies to the current command immediately. */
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

  /** Confirms SUBSCRIBE and similar commands immediately, even after CLIENT REPLY OFF. */
  confirm(replies: readonly PushReply[], args: readonly string[]): void {
    this.#takeSilence();
    this.#logIfSlow(args, this.#chunkAtMs);
    for (const reply of replies) {
      if (this.#queue.length > 0) this.#queuePush(reply);
      else this.#write(reply, this.session.protocol, false);
    }
  }

  /**
   * Sends a push message, after the confirmation of its subscription and after earlier messages. RESP2 clients and
   * monitors distinguish messages from replies only by position, so for them it also follows all pending replies.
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
    // Flush early, so that a burst of messages in one event loop iteration cannot bypass the output limits.
    if (this.#writer.length >= OUTPUT_PAUSE_BYTES) this.flush();
  }

  get isSubscribed(): boolean {
    return this.session.isMonitor || isSubscriber(this.session);
  }

  /** Reserves memory for a large reply, by adding `bytes` to the size of the current command. */
  expect(bytes: number): void {
    this.#commandBytes += bytes;
  }

  /**
   * Reserves the position of the current command's reply. `fresh` marks a reply that is newly allocated, instead of
   * sharing memory with stored values.
   */
  defer(
    args: readonly string[],
    finish: ((reply: Reply) => Reply) | undefined,
    fresh: boolean,
  ): PendingReply {
    return this.#push(this.#host.slowLog.isOn ? args : NO_ARGUMENTS, finish, fresh);
  }

  /**
   * Reserves the reply position of a blocking command. Later commands run only after it has been answered. The waiting
   * time does not count for SLOWLOG.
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
   * Runs a command once all earlier commands are answered, and reads no further command until then. Other clients must
   * not see its effect before the effects of the earlier commands.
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

  /** Registers the request that {@link block} waits for. Does nothing if the wait has already ended. */
  blockedBy(blocker: Blocker): void {
    if (this.#blocked !== null) this.#blocker = blocker;
  }

  /** Ends the wait, see {@link Blocker}. Returns false if the connection is not blocked. */
  interrupt(error: ErrorReply | null): boolean {
    if (this.#blocker === null) return false;
    this.#blocker.interrupt(error);
    return true;
  }

  /**
   * True if the client has stopped waiting for this reply and may have moved to another node. A client that closes
   * right after sending does not count: it still wants its commands to run.
   */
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

  /** Writes the buffered output to the socket. Called once per event loop iteration. */
  flush(): void {
    this.#flushWanted = false;
    if (this.#closed) return;
    if (this.#writer.length > 0) {
      const bytes = this.#writer.take();
      this.session.outputBytes += bytes.length;
      this.#host.counters.outputBytes += bytes.length;
      writeDirectly(this.#socket, this.#descriptor, bytes);
      if (this.closeIfOverLimit()) return;
      // The write may have made room for queued replies. They are sent in the next event loop iteration.
      this.#writeReady();
      this.#resume();
    }
    if (!this.#ending) return;
    if (this.#queue.length === 0 && this.#writer.length === 0) {
      this.#socket.end();
      this.#gone();
    }
    // Keep reading and discarding input, to detect when the client closes. While replies are unsent, stop reading, so
    // that input does not reset the timeout of a client that reads nothing.
    if (this.#socket.writableLength === 0) this.#socket.resume();
    else this.#socket.pause();
  }

  /** Disconnects the client if its unsent output exceeds the limits. Returns true if it was disconnected. */
  closeIfOverLimit(): boolean {
    const subscribed = this.isSubscribed;
    const { outputBytesMax, outputSoftBytesMax, outputSoftSeconds } =
      this.#host.outputLimits(subscribed);
    // Count a subscriber's queued messages too, because no other limit covers them.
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

  /** Disconnects a client that is not reading its replies. */
  cutOff(): void {
    this.#host.overLimit(this, this.#unsentBytes() + this.#heldBytes);
    this.destroy();
  }

  /** Destroys a closing connection whose client has not closed in time, and then returns true. Called once per second. */
  closeIfOverdue(): boolean {
    // Pending commands are not the client's fault, and the socket timeout covers unsent replies.
    if (!this.#ending || this.#queue.length > 0 || this.#unsentBytes() > 0) return false;
    const now = this.#host.nowMs();
    this.#lingersSinceMs ??= now;
    if (now - this.#lingersSinceMs < LINGER_MS) return false;
    this.destroy();
    return true;
  }

  /** True if the connection has no command in progress, and is waiting for its client. */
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

  /** For SHUTDOWN: stops reading but stays open, because closing tells the client that all data is on disk. */
  hold(): void {
    this.#held = true;
    this.#socket.pause();
  }

  /** For CLIENT KILL and timeouts: closes immediately, after writing the finished replies that fit in the socket buffer. */
  kill(): void {
    this.flush();
    this.#ending = true;
    this.#forget();
    if (this.#socket.writableLength === 0) this.#socket.destroySoon();
    else this.#socket.destroy();
  }

  /** Closes the connection immediately. */
  destroy(): void {
    this.#forget();
    this.#socket.destroy();
  }

  /** Starts a timeout that disconnects the client if it stops reading its replies. */
  #cutOffIfStuck(): void {
    // The socket timeout also detects progress within a single large write.
    this.#socket.setTimeout(LINGER_UNSENT_MS, () => {
      if (this.#unsentBytes() > 0) this.destroy();
    });
  }

  /** Stops all output, and releases the connection's buffered state. */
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

  /** Schedules the commands that were buffered behind a blocked command. */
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
    // A client that is still sending a long request is not idle.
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
    // A command that resolves synchronously can re-enter this method. The loop below then continues the work.
    if (this.#running) return;
    this.#running = true;
    const decoder = this.#decoder;
    // A client that waits for each reply cannot flood the node, so admission control never delays it.
    let isExempt = this.#queue.length === 0 && !this.#host.intake.isWaiting(this);
    while (!this.#ending && !this.#held && !this.#mustPause()) {
      if (!isExempt && this.#mustWaitForTurn()) break;
      isExempt = false;
      // AUTH, RESET and CONFIG SET, even by another client, can change the limits for the next command.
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
    // Delay commands only up to the input limit. A client that has sent more is not waiting for a single reply.
    if (this.#isReadFirst && this.#decoder.bufferedBytes < BLOCKED_INPUT_BYTES_MAX) return true;
    if (this.#blocked !== null || this.#postponed !== null) {
      // Keep reading the socket while the buffer has room, to detect a disconnect.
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
      // Also count the replies of the current loop, which have not been passed to the socket yet.
      if (this.#writer.length < OUTPUT_PAUSE_BYTES) return false;
      this.flush();
      if (this.#hasRoom(this.#socket.writableLength)) return this.#closed;
    }
    this.#pause();
    return true;
  }

  /**
   * True if more output may be buffered. Above the usual limit, the output may grow to the size of the buffered input,
   * because a waiting command often uses more memory than its reply.
   */
  #hasRoom(unsent: number): boolean {
    return unsent < OUTPUT_PAUSE_BYTES || unsent < this.#decoder.bufferedBytes;
  }

  /**
   * Pauses command execution. If the client has replies to read, its input is still buffered, because it may not read
   * until it has written its whole pipeline.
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

  /** Writes the finished replies at the head of the queue, while the output buffer has room. */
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
    // As for blocking commands, the waiting time does not count for SLOWLOG.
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

/** Returns the reply, or an error if the reply is too large to encode. */
function sendable(reply: Reply): Reply {
  if (typeof reply !== "object" || reply === null || !isAggregate(reply)) return reply;
  return replyBytes(reply, REPLY_BYTES_MAX) > REPLY_BYTES_MAX ? errors.REPLY_TOO_LONG : reply;
}

function isAggregate(reply: Reply & object): boolean {
  return !("kind" in reply) || reply.kind === "map" || reply.kind === "set";
}
