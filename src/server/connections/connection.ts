/**
 * One client connection, as commands see it: a command replies at once, defers its reply or blocks.
 *
 *     socket ─▶ ConnectionInput ─▶ Dispatcher ─▶ reply at once, or a PendingReply in the queue
 *     socket ◀─ one write per flush ◀─ ConnectionOutput ◀─ head of the ReplyQueue
 *
 * {@link ConnectionLifecycle} closes the connection. A client that exceeds the output limit is disconnected.
 */
import type { Socket } from "node:net";
import { BugError } from "../../base/assert.ts";
import {
  CONNECTION_REPLY_BYTES_MAX,
  HEAP_REPLY_BYTES_MAX,
  RATE_BURST_MS,
  REPLY_BYTES_MAX,
} from "../../base/limits.ts";
import type { ErrorReply, PushReply, Reply } from "../../base/reply.ts";
import { causeOf, isError } from "../../base/reply.ts";
import { isSubscriber } from "../../commands/redis/pubsub.ts";
import type { RequestDecoder } from "../../resp/decoder.ts";
import { replyBytes } from "../../resp/reply-size.ts";
import { REPLY_FAILED, WAIT_LOST, WAIT_STOPPED } from "../../group/error-replies.ts";
import type { RequestTrace } from "../../group/request-trace.ts";
import type { AnonymousClient, AnonymousMemory } from "../admission/anonymous-memory.ts";
import { UNSENT_WEIGHT } from "../admission/anonymous-memory.ts";
import type { Blocker, InputHost, Release } from "./connection-input.ts";
import { ConnectionInput, PAUSE } from "./connection-input.ts";
import { ConnectionLifecycle } from "./connection-lifecycle.ts";
import type { OutputHost } from "./connection-output.ts";
import { ConnectionOutput, OUTPUT_PAUSE_BYTES } from "./connection-output.ts";
import * as errors from "../error-replies.ts";
import type { Message, Subscriber } from "../messages/subscriber.ts";
import type { ReplyOwner } from "./reply-queue.ts";
import { PendingReply } from "./reply-queue.ts";
import type { ClientSession } from "./session.ts";
import type { SlowLog } from "../diagnostics/slow-log.ts";
import type { ConnectionStream } from "../streams/connection-stream.ts";
import type { StartedCommand } from "../admission/command-queue.ts";
import type { TrackedCommand } from "../messages/tracker.ts";
import { Lane } from "../../router/lane.ts";

const NO_ARGUMENTS: readonly string[] = [];

/** The part of the server that a connection uses. */
export interface ConnectionHost extends InputHost<Connection>, OutputHost<Connection> {
  readonly slowLog: SlowLog;
  readonly anonymous: AnonymousMemory;
  wallSeconds(): number;
  /** Reports that a command has waited for longer than {@link RATE_BURST_MS} without blocking. */
  paused(ms: number): void;
  /** True if clients currently need a password. */
  needsPassword(): boolean;
  /** Logs that a client is being disconnected because it does not read its replies. */
  overLimit(connection: Connection, bytes: number): void;
  closed(connection: Connection): void;
}

export class Connection implements ReplyOwner, Subscriber, AnonymousClient {
  readonly lane = new Lane();
  readonly session: ClientSession;
  readonly trace: RequestTrace | null;
  readonly input: ConnectionInput<Connection>;
  readonly lifecycle: ConnectionLifecycle;
  readonly #output: ConnectionOutput<Connection>;
  readonly #socket: Socket;
  readonly #host: ConnectionHost;
  readonly #decoder: RequestDecoder;
  /** The current command, if the client uses CLIENT TRACKING. */
  tracked: TrackedCommand | null = null;
  /** The current command, if it counts in the fair queue. */
  started: StartedCommand | null = null;
  /** Set if the client is behind an agent. */
  stream: ConnectionStream | null = null;
  /** True if the next {@link flush} writes a push message. */
  hasPushes = false;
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
    const { host, decoder } = options;
    this.trace = options.trace ?? null;
    this.#socket = socket;
    this.session = session;
    this.#host = host;
    this.#decoder = decoder;
    const output = new ConnectionOutput<Connection>(this, { host, socket, decoder, session });
    const lifecycle = new ConnectionLifecycle(this, { host, socket, output });
    this.#output = output;
    this.lifecycle = lifecycle;
    this.input = new ConnectionInput<Connection>(this, {
      host,
      socket,
      decoder,
      output,
      lifecycle,
    });
    socket.on("drain", () => {
      // A client that is reading its replies is not idle.
      this.session.lastCommandAtMs = this.#host.nowMs();
      this.#output.writeReady();
      this.input.runPostponedIfDue();
      this.input.resume();
      if (this.lifecycle.isEnding) this.#output.wantFlush();
    });
    // Only the socket of a stream has this event: it keeps the input that arrives during a pause.
    socket.on("held", () => this.reportMemory());
    socket.on("close", () => {
      this.lifecycle.markClosed();
      this.#host.anonymous.forget(this);
      this.#host.closed(this);
    });
  }

  /** True if the client has authenticated, or does not need to. */
  get isLoggedIn(): boolean {
    return this.session.authenticated || !this.#host.needsPassword();
  }

  get address(): string {
    return this.session.address;
  }

  get anonymousBytes(): number {
    if (this.isLoggedIn || this.lifecycle.isClosed) return 0;
    const { queue, writer } = this.#output;
    const output = queue.replyBytes + writer.length + UNSENT_WEIGHT * this.#socket.writableLength;
    const input = this.input.memoryBytes + queue.requestBytes;
    return input + output + (this.stream?.socket.memoryBytes ?? 0);
  }

  /** Call this after the buffers may have grown. It may close this or another client that has not logged in. */
  reportMemory(): void {
    if (!this.session.authenticated) this.#host.anonymous.update(this);
  }

  /** Commands read whose replies have not been written yet. */
  get pendingReplies(): number {
    return this.#output.queue.length;
  }

  /** The commands that have started, and have no result yet. */
  unanswered(): readonly PendingReply[] {
    return this.#output.queue.unanswered();
  }

  /** Bytes held for this connection: unparsed input and unsent output. */
  get bufferedBytes(): number {
    return this.#decoder.bufferedBytes + this.#socket.writableLength;
  }

  /** The input bytes that are buffered until the client reads its replies or sends EXEC. */
  get heldBytes(): number {
    return this.input.heldBytes + this.input.queuedBytes;
  }

  /** The size of the encoded replies in the queue. */
  get encodedBytes(): number {
    return this.#output.encodedBytes;
  }

  /** True if the pipeline may be replacing large values, of which its replies would then keep the old versions. */
  get hasHeavyWrites(): boolean {
    return this.input.window.hasWrites;
  }

  /** True if the next {@link flush} writes anything. */
  get hasOutput(): boolean {
    return this.#output.writer.length > 0;
  }

  /** True if a message waits behind a reply. */
  get hasQueuedMessages(): boolean {
    return this.#output.queue.pushes > 0;
  }

  get blocker(): Blocker | null {
    return this.input.blocker;
  }

  /** True if the client closed its side while this process was paused. It may have continued on another node. */
  get hasLeft(): boolean {
    return this.lifecycle.hasLeft;
  }

  /** Replies to the current command immediately. */
  reply(reply: Reply, args: readonly string[]): void {
    const { stream } = this;
    const sent = sendable(stream === null ? reply : stream.immediate(reply));
    if (this.started !== null) finishStarted(this, sent);
    this.#logIfSlow(args, this.input.chunkAtMs);
    if (this.#output.queue.length === 0) {
      this.#output.write(sent, this.session.protocol, this.#takeSilence());
      if (stream !== null) stream.answered(stream.current, sent);
      if (this.tracked !== null) this.tracked.answered(sent);
      return;
    }
    const pending = this.#push(NO_ARGUMENTS, undefined, true);
    pending.reply = sent;
    pending.done = true;
    this.#output.queue.holds(pending, replyBytes(sent, REPLY_BYTES_MAX));
  }

  /** Ends the connection after an exception in code that has seen only its input. The command does not run. */
  parsingFailed(thrown: unknown): void {
    this.#host.failed(this, "the parsing of a command", thrown);
    this.reply(errors.INTERNAL_ERROR, NO_ARGUMENTS);
    this.end();
  }

  shaped<Result>(shape: (result: Result) => Reply, result: Result): Reply {
    try {
      return shape(result);
    } catch (thrown) {
      if (thrown instanceof BugError) throw thrown;
      this.#host.failed(this, "the preparation of a reply", thrown);
      return REPLY_FAILED;
    }
  }

  /** Confirms SUBSCRIBE and similar commands immediately, even after CLIENT REPLY OFF. */
  confirm(replies: readonly PushReply[], args: readonly string[]): void {
    finishStarted(this, null);
    this.#takeSilence();
    this.#logIfSlow(args, this.input.chunkAtMs);
    const { stream } = this;
    for (const reply of stream?.current.isReplayed === true ? [] : replies) {
      if (this.#output.queue.length > 0) this.#queuePush(reply);
      else this.#output.write(reply, this.session.protocol, false);
    }
    if (stream === null) return;
    if (this.#output.queue.length === 0) stream.answered(stream.current, null);
    else this.#output.queue.endsCommand(stream.current);
  }

  /**
   * Sends a push message, after the confirmation of its subscription and after earlier messages. RESP2 clients and
   * monitors distinguish messages from replies only by position, so for them it also follows all pending replies.
   */
  push(message: Message): void {
    if (this.lifecycle.isClosed || this.lifecycle.isEnding) return;
    if (this.stream !== null && !this.stream.accepts(message)) return;
    const { protocol } = this.session;
    const { reply } = message;
    const isTold = protocol === 3 && reply.kind === "push";
    if (this.#output.queue.pushes > 0 || (!isTold && this.#output.queue.length > 0)) {
      this.#queuePush(reply);
      this.closeIfOverLimit();
      return;
    }
    this.hasPushes = true;
    this.#output.writeMessage(message, protocol);
    // Flush early, so that a burst of messages in one event loop iteration cannot bypass the output limits.
    if (this.#output.writer.length >= OUTPUT_PAUSE_BYTES) this.flush();
  }

  /** Sends a RESP3 push message after the pending replies, except that of a blocked command. */
  pushAfterReplies(message: Message): void {
    if (this.lifecycle.isClosed || this.lifecycle.isEnding) return;
    const { queue } = this.#output;
    const pending = this.#pendingPush();
    pending.reply = message.reply;
    pending.done = true;
    if (queue.insertBefore(this.input.blocked, pending)) {
      queue.holds(pending, replyBytes(message.reply, REPLY_BYTES_MAX));
      if (queue.replyBytes > CONNECTION_REPLY_BYTES_MAX) this.cutOff();
    } else this.push(message);
  }

  get isSubscribed(): boolean {
    return this.session.isMonitor || isSubscriber(this.session);
  }

  /** Reserves memory for a large reply, by adding `bytes` to the size of the current command. */
  expect(bytes: number): void {
    this.input.commandBytes += bytes;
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

  /** Counts a deferred command against the `HeavyWindow`. Call it before the command is sent. */
  countHeavy(pending: PendingReply, isWrite: boolean): void {
    pending.isHeavy = true;
    this.input.window.started(isWrite);
  }

  /**
   * Reserves the reply position of a blocking command. Later commands run only after it has been answered. The waiting
   * time does not count for SLOWLOG.
   */
  block(finish: ((reply: Reply) => Reply) | undefined): PendingReply {
    finishStarted(this, null);
    const pending = this.#push(NO_ARGUMENTS, finish, false);
    this.input.block(pending);
    return pending;
  }

  /** True if the client is connected and all of its input has been dispatched. */
  get isQuiet(): boolean {
    return this.input.isQuiet;
  }

  /**
   * Turns the connection's last command into a blocked one, which is interrupted as soon as the client sends anything
   * else. The connection must be {@link isQuiet}.
   */
  blockUntilInput(pending: PendingReply, blocker: Blocker): void {
    pending.args = NO_ARGUMENTS;
    finishStarted(pending, null);
    this.input.block(pending, blocker);
  }

  /**
   * Runs a command once all earlier commands are answered, and reads no further command until then. Other clients must
   * not see its effect before the effects of the earlier commands.
   */
  inOrder(command: () => void): void {
    if (this.#output.queue.length === 0) command();
    else this.input.postpone(command);
  }

  /** Like {@link inOrder}, but the leader must also have applied the writes that this node has answered early. */
  onceConfirmed(command: () => void): void {
    this.inOrder(() => {
      if (this.lane.unconfirmedGroups === 0) command();
      else this.lane.onConfirmed = this.holdBack(command);
    });
  }

  /** Like {@link inOrder}, but the command also waits until it is released. */
  holdBack(command: () => void): Release {
    return this.input.holdBack(command);
  }

  /** Registers the request that {@link block} waits for. Does nothing if the wait has already ended. */
  blockedBy(blocker: Blocker): void {
    if (this.input.blocked !== null) this.input.blocker = blocker;
  }

  /** Ends the wait, see {@link Blocker}. Returns false if the connection is not blocked. */
  interrupt(error: ErrorReply | null): boolean {
    if (this.input.blocker === null) return false;
    this.input.blocker.interrupt(error);
    return true;
  }

  /**
   * True if the client has stopped waiting for this reply and may have moved to another node. A client that closes
   * right after sending does not count: it still wants its commands to run.
   */
  hasGivenUp({ startedAtMs }: PendingReply): boolean {
    const waitedMs = (this.lifecycle.endedAtMs ?? startedAtMs) - startedAtMs;
    return this.lifecycle.hasLeft || waitedMs > this.#host.patienceMs;
  }

  resolved(pending: PendingReply): void {
    let bytes = replyBytes(pending.reply, REPLY_BYTES_MAX);
    pending.started?.finish(bytes);
    pending.started = null;
    if (this.lifecycle.isClosed) return;
    const wasBlocked = pending === this.input.blocked;
    if (wasBlocked && this.stream !== null && this.#isLeftToAgent(pending.reply)) {
      pending.done = false;
      return this.stream.waitStopped();
    }
    if (wasBlocked) this.input.unblock();
    if (bytes > REPLY_BYTES_MAX) {
      pending.reply = sendable(pending.reply);
      bytes = replyBytes(pending.reply, REPLY_BYTES_MAX);
    }
    if (pending.silent && isError(pending.reply))
      this.#host.counters.countError(pending.reply, this.session);
    const nowMs = this.#host.nowMs();
    if (!wasBlocked && nowMs - pending.startedAtMs > RATE_BURST_MS)
      this.#host.paused(nowMs - pending.startedAtMs);
    this.#logIfSlow(pending.args, pending.startedAtMs, nowMs);
    pending.args = NO_ARGUMENTS;
    if (pending.isHeavy) this.#heavyAnswered(pending, bytes);
    if (pending.silent) {
      // A stream must learn that its login has failed.
      if (!isError(pending.reply)) pending.reply = null;
    } else if (pending.fresh) {
      this.#output.queue.holds(pending, bytes);
    }
    this.#output.writeReady();
    // Testing the pause reasons here and in `flush` saves function calls on every request.
    if ((this.input.pausedBy & PAUSE.postponed) !== 0) this.input.runPostponedIfDue();
    if (pending.replyBytes > HEAP_REPLY_BYTES_MAX) this.#encode(pending);
    const hasOpened = pending.isHeavy && this.input.endWindowPause();
    if (this.#output.queue.replyBytes > CONNECTION_REPLY_BYTES_MAX) this.cutOff();
    else if (wasBlocked || hasOpened) this.input.resumeDispatch();
    else if ((this.input.pausedBy & PAUSE.backPressure) !== 0) this.input.resume();
  }

  /** Libraries do not repeat a wait after an error, so the stream is dropped, and its agent resends the wait. */
  #isLeftToAgent(reply: Reply): boolean {
    if (reply !== WAIT_LOST) return reply === WAIT_STOPPED;
    return this.input.blocker?.isRepeatable === true && this.stream?.isResumable === true;
  }

  #heavyAnswered({ reply, startedAtMs }: PendingReply, bytes: number): void {
    // A timeout does not count as late, so that a pipeline fails quickly during an outage.
    const tookMs = causeOf(reply) === undefined ? this.#host.nowMs() - startedAtMs : 0;
    this.input.window.answered(bytes, tookMs);
  }

  #encode(pending: PendingReply): void {
    // Writing the earlier replies may have closed the connection.
    if (this.lifecycle.isClosed) return;
    this.#output.encode(pending);
  }

  /** Writes the buffered output to the socket. Called once per event loop iteration. */
  flush(): void {
    this.#output.isFlushWanted = false;
    this.hasPushes = false;
    if (this.lifecycle.isClosed) return;
    const sentBytes = this.#output.send();
    if (sentBytes > 0) {
      this.session.outputBytes += sentBytes;
      if (this.closeIfOverLimit()) return;
      // The write may have made room for queued replies. They are sent in the next event loop iteration.
      this.#output.writeReady();
      if ((this.input.pausedBy & PAUSE.postponed) !== 0) this.input.runPostponedIfDue();
      if ((this.input.pausedBy & PAUSE.backPressure) !== 0) this.input.resume();
    }
    if (this.lifecycle.isEnding) this.lifecycle.continueEnding();
  }

  /** Disconnects the client if its unsent output exceeds the limits. Returns true if it was disconnected. */
  closeIfOverLimit(): boolean {
    const isOver = this.#output.isOverLimit(this.isSubscribed, this.input.heldBytes);
    if (isOver) this.cutOff();
    else this.reportMemory();
    return isOver || this.lifecycle.isClosed;
  }

  /** Disconnects a client that is not reading its replies. */
  cutOff(): void {
    this.#host.overLimit(
      this,
      this.#output.unsentBytes() + this.input.heldBytes + this.#output.encodedBytes,
    );
    this.destroy();
  }

  /** True if the connection has no command in progress, and is waiting for its client. */
  get isIdle(): boolean {
    if (this.input.awaitsTurn) return false;
    return this.#output.queue.length === 0 || this.#output.unsentBytes() > 0;
  }

  /** Reads no further command; closes when all replies so far are written. */
  end(): void {
    this.lifecycle.end();
  }

  /** Like {@link end}, for a client that does not expect it. A command that has not started never runs. */
  dismiss(): void {
    this.stream?.dismissed();
    this.input.dropPostponed();
    this.lifecycle.dismiss();
  }

  /** True until every reply has been passed to the operating system. */
  get owesReplies(): boolean {
    return this.#output.queue.length > 0 || this.#output.unsentBytes() > 0;
  }

  /** For CLIENT KILL and timeouts: closes immediately, after writing the finished replies that fit in the socket buffer. */
  kill(): void {
    this.lifecycle.kill();
  }

  /** Closes the connection immediately. */
  destroy(): void {
    this.lifecycle.destroy();
  }

  /** Ends the connection without closing its socket, and returns the socket. */
  surrender(): Socket {
    this.lifecycle.markClosed();
    return this.#socket;
  }

  /** Only for {@link ConnectionLifecycle}: releases the buffered state of the closed connection. */
  discard(): void {
    this.#output.discard();
    this.input.discard();
  }

  #push(
    args: readonly string[],
    finish: ((reply: Reply) => Reply) | undefined,
    fresh: boolean,
  ): PendingReply {
    if (this.tracked !== null) this.tracked.waits();
    const pending = new PendingReply(this, {
      args,
      requestBytes: this.input.commandBytes,
      startedAtMs: this.input.chunkAtMs,
      protocol: this.session.protocol,
      silent: this.#takeSilence(),
      fresh,
      witness: this.tracked,
      client: this.session.identity,
      finish,
    });
    if (this.stream !== null) {
      pending.command = this.stream.current;
      pending.name = pending.command.name;
    }
    pending.started = this.started;
    this.started = null;
    this.#output.queue.push(pending);
    return pending;
  }

  #queuePush(reply: Reply): void {
    this.#output.queue.pushDone(this.#pendingPush(), reply, replyBytes(reply, REPLY_BYTES_MAX));
  }

  #pendingPush(): PendingReply {
    return new PendingReply(this, {
      args: NO_ARGUMENTS,
      requestBytes: 0,
      startedAtMs: this.input.chunkAtMs,
      protocol: this.session.protocol,
      silent: false,
      fresh: true,
      witness: null,
      client: "",
      finish: undefined,
    });
  }

  #takeSilence(): boolean {
    const mode = this.session.replyMode;
    if (mode === "skip") this.session.replyMode = "on";
    return mode !== "on" || this.stream?.current.isReplayed === true;
  }

  #logIfSlow(args: readonly string[], startedAtMs: number, nowMs?: number): void {
    const slowLog = this.#host.slowLog;
    if (!slowLog.isOn || args.length === 0) return;
    const milliseconds = (nowMs ?? this.#host.nowMs()) - startedAtMs;
    slowLog.onAnswered?.(args[0] ?? "", milliseconds / 1000);
    const microseconds = Math.floor(milliseconds * 1000);
    if (microseconds < slowLog.thresholdMicroseconds) return;
    slowLog.offer({
      wallSeconds: this.#host.wallSeconds(),
      microseconds,
      args,
      address: this.session.address,
      clientName: this.session.name,
      db: this.session.db,
    });
  }
}

function finishStarted(holder: { started: StartedCommand | null }, reply: Reply): void {
  holder.started?.finish(replyBytes(reply, REPLY_BYTES_MAX));
  holder.started = null;
}

/** Returns the reply, or an error if the reply is too large to encode. */
function sendable(reply: Reply): Reply {
  if (typeof reply !== "object" || reply === null || !isAggregate(reply)) return reply;
  return replyBytes(reply, REPLY_BYTES_MAX) > REPLY_BYTES_MAX ? errors.REPLY_TOO_LONG : reply;
}

function isAggregate(reply: Reply & object): boolean {
  return !("kind" in reply) || reply.kind === "map" || reply.kind === "set";
}
