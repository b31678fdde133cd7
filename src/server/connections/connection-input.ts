/**
 * The input of a client connection: decodes commands and dispatches them, unless a {@link PAUSE} reason applies.
 *
 * If a client stops reading replies, its commands stop running, but its input is still buffered, because many
 * clients write a whole pipeline before they read. See {@link ConnectionOutput.hasRoom}.
 */
import type { Socket } from "node:net";
import type { Millis } from "../../base/ids.ts";
import { CONNECTION_INPUT_BYTES_MAX } from "../../base/limits.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { errorReply } from "../../base/reply.ts";
import { tenantOf } from "../../machine/namespace.ts";
import type { RequestDecoder } from "../../resp/decoder.ts";
import { CHUNK_OVERHEAD_BYTES } from "../../resp/decoder.ts";
import { ANONYMOUS_FREE_BYTES } from "../admission/anonymous-memory.ts";
import type { ConnectionLifecycle } from "./connection-lifecycle.ts";
import type { ConnectionOutput, OutputOwner } from "./connection-output.ts";
import { OUTPUT_PAUSE_BYTES } from "./connection-output.ts";
import type { HeavyTotal } from "../admission/heavy-window.ts";
import { HeavyWindow } from "../admission/heavy-window.ts";
import type { Intake, Pipeline } from "../admission/intake.ts";
import type { OverdueInput } from "../admission/overload.ts";
import { InputLag, PART_MS, STANDING_MS } from "../admission/overload.ts";
import type { PendingReply } from "./reply-queue.ts";
import type { ClientSession } from "./session.ts";
import type { Counters } from "../diagnostics/statistics.ts";

/**
 * A connection's input is paused at this many commands in flight. A deeper pipeline gains nothing. Overdue input is
 * exempt while replies leave the queue, because its refusals wait in the same queue and must outpace the client.
 */
const PIPELINE_MAX = 10_000;

/** A connection whose commands wait stops reading its socket once this many bytes are buffered. */
const BLOCKED_INPUT_BYTES_MAX = 1024 * 1024;

/**
 * The reasons why a connection's commands wait, as bits of {@link ConnectionInput.pausedBy}. Several can apply at once.
 * Waiting for a turn on an overloaded node is not among them, because {@link Intake} owns that queue.
 */
export const PAUSE = {
  /** A blocking command has not been answered. */
  blocked: 1 << 0,
  /** A postponed command waits for the replies to all earlier commands. */
  postponed: 1 << 1,
  /** The postponed command also waits for its {@link Release}. */
  heldBack: 1 << 2,
  /** The next command waits for room in the {@link HeavyWindow}. */
  heavyWindow: 1 << 3,
  /** `StaleInput` has yet to determine whether the client has disconnected. */
  staleInput: 1 << 4,
  /** A buffer or pipeline limit was reached. A full buffer is filled further only while the client has many replies to read. */
  backPressure: 1 << 5,
  /** The client has sent SHUTDOWN. This pause never ends. */
  shutdown: 1 << 6,
  /** The held command waits in the fair queue. */
  fairQueue: 1 << 7,
} as const;

/** The pauses that keep a connection open after its client has closed, so that the buffered commands still run. */
const DELAYS_CLOSE = PAUSE.backPressure | PAUSE.postponed | PAUSE.heavyWindow;

/** Ends the hold for which it was returned. It does nothing once that hold has ended. */
export type Release = () => void;

/** The request on which a connection is blocked. */
export interface Blocker {
  /** True for a named wait that continues if its agent resends it after `WAIT_LOST`. */
  readonly isRepeatable?: boolean;
  /** Ends the wait with an error or, if `error` is null, as if it had timed out. */
  interrupt(error: ErrorReply | null): void;
  /** Ends the wait because the user has lost its permission. Implement it if {@link interrupt} is not sufficient. */
  deny?(error: ErrorReply): void;
  /** Called when the client has disconnected. */
  gone(): void;
}

/** The part of the server that a connection's input uses. */
export interface InputHost<Owner> {
  readonly counters: Counters;
  readonly intake: Intake;
  readonly heavy: HeavyTotal;
  /** The minimum time that a client is assumed to wait for a reply before it switches to another node. */
  readonly patienceMs: number;
  /** Monotonic milliseconds. */
  nowMs(): number;
  dispatch(args: readonly string[], connection: Owner): void;
  /** Adjusts the total input that is buffered until clients read their replies. `bytes` may be negative. */
  inputHeld(bytes: number): void;
  /** Delays the input of all connections if the process has just been paused; see `StaleInput`. */
  detectPause(): void;
  /** Commands have begun to wait for the node. */
  inputWaits(connection: Owner): void;
  /** The client has closed its side. */
  inputEnded(connection: Owner): void;
}

interface InputOwner extends OutputOwner {
  readonly session: ClientSession;
  readonly isLoggedIn: boolean;
  readonly stream: object | null;
  onAccessChanged: (() => void) | null;
  reply(reply: Reply, args: readonly string[]): void;
  parsingFailed(thrown: unknown): void;
  reportMemory(): void;
  flush(): void;
  closeIfOverLimit(): boolean;
}

export class ConnectionInput<Owner extends InputOwner> implements Pipeline {
  /** The {@link PAUSE} reasons that apply, or 0. Only this class may write it. */
  pausedBy = 0;
  readonly window: HeavyWindow;
  /** The size of the current command. */
  commandBytes = 0;
  /** When the current input arrived, or when its processing resumed after a wait. SLOWLOG measures from here. */
  chunkAtMs = 0;
  /** The blocked command, which delays all later commands. */
  blocked: PendingReply | null = null;
  blocker: Blocker | null = null;
  /** True if further input interrupts the blocked command. */
  #yieldsToInput = false;
  /** A command that runs once all earlier commands are answered. It delays all later commands. */
  #postponed: (() => void) | null = null;
  /** False if the postponed command need not wait for those replies. */
  #awaitsReplies = true;
  #release: Release | null = null;
  /** When the `heavyWindow` pause began. */
  #windowFullSinceMs = 0;
  /** The input chunks that arrived while the connection was paused, and the bytes reported to the host for them. */
  #heldChunks = 0;
  heldBytes = 0;
  /** The size of the commands queued since MULTI, and of the watched keys. */
  queuedBytes = 0;
  /** True once a command may have acquired a lock, so that the buffered input may contain its renewal. */
  usesLocks = false;
  /** The command that a gate delays. */
  delayedArgs: readonly string[] | null = null;
  /** The input that may be buffered beyond the usual limit while it is read ahead. */
  extraBytes = 0;
  /** Reads the waiting input ahead of its turn. */
  #fork: RequestDecoder | null = null;
  #commandName = "";
  #running = false;
  #isReset = false;
  /** Null unless commands wait for the node. */
  #lag: InputLag | null = null;
  #overdue: OverdueInput | null = null;
  /** The start of the current series of delayed commands, each of which arrived before the previous one started. */
  #delayedSinceMs: Millis = 0;
  /** The input that had arrived when the last delayed command started. Null while a command is delayed. */
  #delayedThrough: number | null = 0;
  readonly #owner: Owner;
  readonly #host: InputHost<Owner>;
  readonly #socket: Socket;
  readonly #decoder: RequestDecoder;
  readonly #output: ConnectionOutput<Owner>;
  readonly #lifecycle: ConnectionLifecycle;

  constructor(
    owner: Owner,
    parts: {
      readonly host: InputHost<Owner>;
      readonly socket: Socket;
      readonly decoder: RequestDecoder;
      readonly output: ConnectionOutput<Owner>;
      readonly lifecycle: ConnectionLifecycle;
    },
  ) {
    const { host, socket } = parts;
    this.#owner = owner;
    this.#host = host;
    this.#socket = socket;
    this.#decoder = parts.decoder;
    this.#output = parts.output;
    this.#lifecycle = parts.lifecycle;
    this.window = new HeavyWindow(host.heavy);
    // A stream lends a part of its link's input, which the decoder must not keep alive.
    socket.on("data", (chunk: Buffer, isBorrowed?: boolean, linkMs: Millis = 0) => {
      this.#received(chunk, linkMs);
      if (isBorrowed === true) this.#decoder.detach(chunk);
      owner.reportMemory();
    });
    socket.on("end", () => this.#clientEnded());
    // A connection reset by the client is a normal disconnect. The "close" event follows.
    socket.on("error", () => this.#clientReset());
  }

  /** True if the client is connected and all of its input has been dispatched. */
  get isQuiet(): boolean {
    const isOpen =
      !this.#lifecycle.isClosed && !this.#lifecycle.isEnding && !this.#lifecycle.hasInputEnded;
    return isOpen && (this.pausedBy & PAUSE.postponed) === 0 && this.#decoder.bufferedBytes === 0;
  }

  /** The input that follows the last decoded command. */
  get unparsedBytes(): number {
    return this.#decoder.bufferedBytes;
  }

  /** The memory for the commands that have not started. */
  get memoryBytes(): number {
    return this.#decoder.memoryBytes + (this.#postponed === null ? 0 : this.commandBytes);
  }

  /** Set if the last decoded command has waited too long on an overloaded node. */
  get overdue(): OverdueInput | null {
    const overdue = this.#overdue;
    return overdue !== null && this.#offset <= overdue.through ? overdue : null;
  }

  get isNextOverdue(): boolean {
    return this.#overdue !== null && this.#offset < this.#overdue.through;
  }

  /** Marks the input that has waited too long, unless the next command is already marked. */
  markOverdue(nowMs: Millis): void {
    if (!this.isNextOverdue) this.#overdue = this.#lag?.overdue(nowMs) ?? this.#overdue;
  }

  /** Treats the last decoded command as overdue, if its tenant is overloaded. */
  shedCurrent(queueMs: Millis): void {
    const tenant = tenantOf(this.#owner.session.db);
    if (!this.#host.intake.overload.extend(tenant, queueMs, this.chunkAtMs)) return;
    this.#overdue = this.overdue ?? {
      through: this.#offset,
      isShedding: true,
      currentGroups: null,
    };
    this.#overdue.isShedding = true;
  }

  /** How long the gates have delayed the connection's pipeline, or null if they do not delay its current command. */
  get delayedMs(): Millis | null {
    return this.#delayedThrough === null ? this.#host.nowMs() - this.#delayedSinceMs : null;
  }

  /** The input offset from which commands wait, or null if none does or the client has sent a blocking command. */
  get waitingFrom(): number | null {
    const isPaused = this.pausedBy !== 0 || this.awaitsTurn;
    if (!isPaused || (this.pausedBy & PAUSE.blocked) !== 0) return null;
    if (this.#lifecycle.isClosed || this.#lifecycle.isEnding) return null;
    return this.#offset - (this.delayedArgs === null ? 0 : this.commandBytes);
  }

  /** True while commands wait in the {@link Intake}. */
  get awaitsTurn(): boolean {
    const { intake } = this.#host;
    return intake.isWaiting(this) || intake.isYielding(this);
  }

  /** The name of the decoded command that has not started, or an empty string. */
  get postponedName(): string {
    return (this.pausedBy & PAUSE.postponed) === 0 ? "" : this.#commandName;
  }

  /** Returns each buffered command once without running it, and null after the last. Call {@link stopPeeking} afterwards. */
  peek(): string[] | null {
    if (this.#fork === null || this.#fork.bufferedBytes > this.#decoder.bufferedBytes)
      this.#fork = this.#decoder.fork();
    return this.#nextCommand(this.#fork);
  }

  /** The input offset at which the last command from {@link peek} ends. */
  get peekedThrough(): number {
    return this.#owner.session.inputBytes - (this.#fork ?? this.#decoder).bufferedBytes;
  }

  /** The buffered input beyond the usual limit. */
  get excessBytes(): number {
    return Math.max(0, this.#decoder.bufferedBytes - BLOCKED_INPUT_BYTES_MAX);
  }

  stopPeeking(): void {
    this.#fork = null;
    this.extraBytes = 0;
  }

  /** The input offset at which the last decoded command ends. */
  get #offset(): number {
    return this.#owner.session.inputBytes - this.#decoder.bufferedBytes;
  }

  get isReadFirst(): boolean {
    return (this.pausedBy & PAUSE.staleInput) !== 0;
  }

  /** Delays all commands until {@link goOn}, so that all pending input is read first. */
  readFirst(): void {
    this.pausedBy |= PAUSE.staleInput;
  }

  goOn(): void {
    this.pausedBy &= ~PAUSE.staleInput;
    this.runPostponedIfDue();
    if (!this.#lifecycle.isClosed && (this.pausedBy & PAUSE.backPressure) === 0) this.#runLater();
  }

  resumeDispatch(): void {
    if ((this.pausedBy & PAUSE.backPressure) !== 0) this.resume();
    else this.#runLater();
  }

  /** For SHUTDOWN: stops reading but stays open, because closing tells the client that all data is on disk. */
  hold(): void {
    this.pausedBy |= PAUSE.shutdown;
    this.#socket.pause();
  }

  /** Delays all later commands until {@link unblock}. If `yielding` is given, further input interrupts it. */
  block(pending: PendingReply, yielding?: Blocker): void {
    this.pausedBy |= PAUSE.blocked;
    this.blocked = pending;
    this.#owner.session.blocked = true;
    if (yielding === undefined) return;
    this.blocker = yielding;
    this.#yieldsToInput = true;
  }

  unblock(): void {
    this.pausedBy &= ~PAUSE.blocked;
    this.blocked = null;
    this.blocker = null;
    this.#yieldsToInput = false;
    this.#owner.onAccessChanged = null;
    this.#owner.session.blocked = false;
  }

  /** Delays `command` and all later commands until the earlier ones are answered. */
  postpone(command: () => void): void {
    this.pausedBy |= PAUSE.postponed;
    this.#postponed = command;
    this.#awaitsReplies = true;
  }

  /** Like {@link postpone}, but the command also waits until it is released, or only for that. */
  holdBack(command: () => void, awaitsReplies = true): Release {
    this.pausedBy |= PAUSE.postponed | PAUSE.heldBack;
    this.#postponed = command;
    this.#awaitsReplies = awaitsReplies;
    const release = (): void => {
      if (this.#release !== release) return;
      this.#release = null;
      this.pausedBy &= ~(PAUSE.heldBack | PAUSE.fairQueue);
      this.runPostponedIfDue();
    };
    this.#release = release;
    return release;
  }

  /** Like {@link holdBack}, for a gate. After a pause of the process, the command also waits for {@link goOn}. */
  delay(
    args: readonly string[],
    command: () => void,
    hold: { readonly isInOrder?: boolean; readonly isQueued?: boolean },
  ): Release {
    if (this.#offset > (this.#delayedThrough ?? 0)) this.#delayedSinceMs = this.#host.nowMs();
    this.#delayedThrough = null;
    this.delayedArgs = args;
    this.#host.inputWaits(this.#owner);
    if (hold.isQueued === true) this.pausedBy |= PAUSE.fairQueue;
    return this.holdBack(() => {
      this.#delayedThrough = this.#owner.session.inputBytes;
      this.delayedArgs = null;
      command();
    }, hold.isInOrder === true);
  }

  /** Forgets a command that has not started. The connection must be closing. */
  dropPostponed(): void {
    this.pausedBy &= ~PAUSE.postponed;
    this.#postponed = this.delayedArgs = null;
  }

  /** Call this after replies have left the queue. */
  runPostponedIfDue(): void {
    const command = this.#postponed;
    if (command === null || (this.pausedBy & PAUSE.heldBack) !== 0) return;
    if (this.#awaitsReplies && this.#output.queue.length > 0) return;
    if (this.#delayedThrough === null) {
      this.#host.detectPause();
      if (this.isReadFirst) return;
    }
    this.pausedBy &= ~PAUSE.postponed;
    this.#postponed = null;
    // As for blocking commands, the waiting time does not count for SLOWLOG.
    this.chunkAtMs = this.#host.nowMs();
    command();
    this.resumeDispatch();
  }

  /** Call this when a heavy command has been answered. Returns true if input was waiting for that. */
  endWindowPause(): boolean {
    const wasPaused = (this.pausedBy & PAUSE.heavyWindow) !== 0;
    this.pausedBy &= ~PAUSE.heavyWindow;
    return wasPaused;
  }

  /** Ends the `backPressure` pause if the limits allow it, and runs the buffered commands. */
  resume(): void {
    if ((this.pausedBy & PAUSE.backPressure) === 0 || (this.pausedBy & PAUSE.shutdown) !== 0)
      return;
    if (this.#lifecycle.isClosed || this.#lifecycle.isEnding) return;
    if (this.#lag !== null) this.markOverdue(this.#host.nowMs());
    const queue = this.#output.queue;
    if (
      (this.window.isFull && this.#countedBytes >= BLOCKED_INPUT_BYTES_MAX) ||
      this.#host.intake.isWaiting(this) ||
      (queue.length >= PIPELINE_MAX / 2 && !this.#mayExceedPipeline) ||
      queue.requestBytes + queue.replyBytes >= CONNECTION_INPUT_BYTES_MAX / 2 ||
      !this.#output.hasRoom(this.#socket.writableLength)
    ) {
      this.#applyBackPressure();
      return;
    }
    this.pausedBy &= ~PAUSE.backPressure;
    this.#countHeld(0);
    this.#socket.resume();
    this.chunkAtMs = this.#host.nowMs();
    this.#run();
  }

  /** Drops the waiting commands of a connection that has closed. */
  discard(): void {
    this.#countHeld(0);
    this.#countQueued(0);
    this.window.close();
    this.#host.intake.leave(this);
    this.#endLag();
    this.#decoder.discard();
    this.dropPostponed();
    const blocker = this.blocker;
    this.unblock();
    blocker?.gone();
  }

  #clientEnded(): void {
    const isBlocked = (this.pausedBy & PAUSE.blocked) !== 0;
    this.#lifecycle.clientEnded({ isBlocked, isReadFirst: this.isReadFirst });
    if (isBlocked) return;
    const waitedMs = this.#host.intake.leave(this);
    if (this.#hasGivenUp(waitedMs)) this.#lifecycle.end();
    this.#host.inputEnded(this.#owner);
    if (waitedMs !== null) this.resumeDispatch();
    // Buffered commands must run before the connection closes.
    if ((this.pausedBy & DELAYS_CLOSE) === 0) this.#lifecycle.end();
  }

  #clientReset(): void {
    // The client may have sent an unlock without waiting for the reply.
    const waitedMs = this.#host.intake.leave(this);
    if (this.#hasGivenUp(waitedMs)) return;
    this.#isReset = true;
    if (waitedMs !== null) this.resumeDispatch();
    if ((this.pausedBy & PAUSE.heavyWindow) === 0 || this.window.isShrinking) return;
    this.window.close();
    this.resumeDispatch();
  }

  /** True if a closing client has waited for so long that it may have continued on another node. Its commands must not run late. */
  #hasGivenUp(intakeMs: Millis | null): boolean {
    const nowMs = this.#host.nowMs();
    const windowMs =
      (this.pausedBy & PAUSE.heavyWindow) === 0 ? 0 : nowMs - this.#windowFullSinceMs;
    // Overdue input gets a turn in every iteration, so the current wait says nothing about its age.
    return this.isNextOverdue || Math.max(intakeMs ?? 0, windowMs) > this.#host.patienceMs;
  }

  /** Schedules the commands that were buffered behind a blocked command. */
  #runLater(): void {
    if (this.#lifecycle.isEnding || (this.pausedBy & PAUSE.shutdown) !== 0) return;
    this.chunkAtMs = this.#host.nowMs();
    this.#run();
  }

  /** `linkMs` is the time that the input has waited since it reached its agent. */
  #received(chunk: Buffer, linkMs: Millis): void {
    this.#owner.session.inputBytes += chunk.length;
    this.#host.counters.inputBytes += chunk.length;
    if (this.#lifecycle.isEnding) return this.#lifecycle.inputDiscarded();
    this.chunkAtMs = this.#host.nowMs();
    // A client that is still sending a long request is not idle.
    this.#owner.session.lastCommandAtMs = this.chunkAtMs;
    this.#host.detectPause();
    // A fork that has fallen behind would keep all input. It gets a copy, because the chunk may be borrowed.
    if (this.#fork !== null && this.#fork.bufferedBytes > this.#decoder.bufferedBytes)
      this.#fork = null;
    this.#fork?.feed(Buffer.from(chunk));
    this.#decoder.feed(chunk);
    if (linkMs >= PART_MS)
      this.#beginLag().arrived(this.#owner.session.inputBytes, false, this.chunkAtMs, linkMs);
    if (this.#yieldsToInput) this.blocker?.interrupt(null);
    if ((this.pausedBy & PAUSE.backPressure) === 0) {
      if (!this.#mayYield || !this.#host.intake.postpones(this)) this.#run();
      return;
    }
    this.#heldChunks += 1;
    this.#output.writeReady();
    this.runPostponedIfDue();
    this.resume();
    this.#updateLag();
    if (!this.#lifecycle.isClosed) this.#owner.closeIfOverLimit();
  }

  #run(): void {
    // A command that resolves synchronously can re-enter this method. The loop below then continues the work.
    if (this.#running) return;
    this.#running = true;
    const decoder = this.#decoder;
    // A client that waits for each reply is not counted, and need not wait behind pipelines.
    let isExempt = this.#output.queue.length === 0 && !this.#host.intake.isWaiting(this);
    while (
      !this.#lifecycle.isEnding &&
      (this.pausedBy & PAUSE.shutdown) === 0 &&
      !this.#mustPause()
    ) {
      if (isExempt ? this.#mustYield() : this.#mustWaitForIntake()) break;
      isExempt = false;
      if (this.#lag?.starts(this.#offset, this.chunkAtMs) === true)
        this.markOverdue(this.chunkAtMs);
      // AUTH, RESET and CONFIG SET, even by another client, can change the limits for the next command.
      decoder.authenticated = this.#owner.isLoggedIn;
      const buffered = decoder.bufferedBytes;
      const args = this.#nextCommand(decoder);
      if (args === null) {
        this.#heldChunks = 0;
        break;
      }
      this.commandBytes = buffered - decoder.bufferedBytes;
      this.#commandName = args[0] ?? "";
      this.#host.dispatch(args, this.#owner);
    }
    this.#running = false;
    if (this.pausedBy !== 0 || this.#lag !== null || this.awaitsTurn) this.#updateLag();
    const { transaction, watched } = this.#owner.session;
    const queuedBytes = (transaction?.bytes ?? 0) + (watched?.bytes ?? 0);
    if (queuedBytes !== this.queuedBytes) this.#countQueued(queuedBytes);
    if (!this.#lifecycle.isEnding && this.#decoder.error !== null) {
      this.#owner.reply(errorReply(this.#decoder.error), []);
      this.#lifecycle.end();
    }
    if (!this.#lifecycle.hasInputEnded) return;
    // A command that blocks after its client has closed must not receive a lock or an element later.
    if ((this.pausedBy & PAUSE.blocked) !== 0) this.#lifecycle.kill();
    else if ((this.pausedBy & DELAYS_CLOSE) === 0) this.#lifecycle.end();
  }

  #updateLag(): void {
    const hasInput = this.#decoder.bufferedBytes > 0 || (this.pausedBy & PAUSE.fairQueue) !== 0;
    if (!hasInput || !this.#waitsForNode) return this.#endLag();
    this.#host.inputWaits(this.#owner);
    const lag = this.#beginLag();
    lag.isAtBarrier = (this.pausedBy & (PAUSE.postponed | PAUSE.fairQueue)) === PAUSE.postponed;
    if (this.#overdue !== null) this.#overdue.isShedding = true;
    const isFull = (this.pausedBy & PAUSE.backPressure) !== 0 && this.#isBufferFull;
    lag.arrived(this.#owner.session.inputBytes, isFull, this.chunkAtMs);
  }

  #beginLag(): InputLag {
    const tenant = tenantOf(this.#owner.session.db);
    this.#lag ??= new InputLag(this.#host.intake.overload, tenant, this.chunkAtMs);
    this.#lag.usesLocks = this.usesLocks;
    return this.#lag;
  }

  /** False for the waits that do not depend on the load, such as a blocked command or a tenant's RATE. */
  get #waitsForNode(): boolean {
    const { pausedBy } = this;
    if (this.#lifecycle.isClosed || (pausedBy & PAUSE.blocked) !== 0) return false;
    if ((pausedBy & PAUSE.heldBack) !== 0) return (pausedBy & PAUSE.fairQueue) !== 0;
    const pauses = PAUSE.heavyWindow | PAUSE.postponed | PAUSE.staleInput;
    if ((pausedBy & pauses) !== 0 || this.#host.intake.isWaiting(this)) return true;
    // The time budget alone begins no lag, because a burst of single commands is no overload.
    if (this.#lag !== null && this.awaitsTurn) return true;
    return (pausedBy & PAUSE.backPressure) !== 0 && this.#output.unsentBytes() < OUTPUT_PAUSE_BYTES;
  }

  /** Until then the socket is read, because input that stays there can neither be timed nor rejected. */
  get #isBufferFull(): boolean {
    const bytesMax = Math.min(BLOCKED_INPUT_BYTES_MAX, this.#host.intake.bytesPerClient);
    return this.#countedBytes >= bytesMax;
  }

  get #countedBytes(): number {
    return this.#decoder.bufferedBytes - this.extraBytes;
  }

  /** Behind a reply that is too late for any renewal, further refusals would only use memory. */
  get #mayExceedPipeline(): boolean {
    const { oldestAtMs } = this.#output.queue;
    return this.isNextOverdue && this.#host.nowMs() - oldestAtMs < 2 * STANDING_MS;
  }

  #endLag(): void {
    this.#lag?.end();
    this.#lag = null;
  }

  #nextCommand(decoder: RequestDecoder): string[] | null {
    try {
      return decoder.next();
    } catch (thrown) {
      this.#owner.parsingFailed(thrown);
      return null;
    }
  }

  /** False if the buffer is full. A delayed login would make the pipeline behind it count as `AnonymousMemory`. */
  get #mayYield(): boolean {
    const bytes = this.#countedBytes;
    if (bytes < ANONYMOUS_FREE_BYTES / 2) return true;
    return bytes < BLOCKED_INPUT_BYTES_MAX && this.#owner.isLoggedIn;
  }

  /** The last commands of a closing client run at once, before those that it may send on a new connection. */
  get #isClosing(): boolean {
    return this.#lifecycle.hasInputEnded || this.#isReset;
  }

  #mustYield(): boolean {
    if (this.#decoder.bufferedBytes === 0 || this.#isClosing) return false;
    return this.#mayYield && this.#host.intake.yields(this);
  }

  #mustWaitForIntake(): boolean {
    const { intake } = this.#host;
    const { bufferedBytes } = this.#decoder;
    if (bufferedBytes === 0 || this.#isClosing || intake.admits(this)) return false;
    if (this.#isBufferFull) this.#applyBackPressure();
    return true;
  }

  #mustPause(): boolean {
    if (this.#lifecycle.isClosed) return true;
    // Delay commands only up to the input limit. A client that has sent more is not waiting for a single reply.
    if ((this.pausedBy & PAUSE.staleInput) !== 0 && this.#countedBytes < BLOCKED_INPUT_BYTES_MAX)
      return true;
    const awaitsWindow = this.window.isFull && this.#decoder.bufferedBytes > 0;
    if (awaitsWindow && (this.pausedBy & PAUSE.heavyWindow) === 0) {
      this.pausedBy |= PAUSE.heavyWindow;
      this.#windowFullSinceMs = this.#host.nowMs();
    }
    if (awaitsWindow || (this.pausedBy & (PAUSE.blocked | PAUSE.postponed)) !== 0) {
      // Keep reading the socket while the buffer has room, to detect a disconnect.
      if (this.#countedBytes >= BLOCKED_INPUT_BYTES_MAX) this.#applyBackPressure();
      return true;
    }
    const queue = this.#output.queue;
    if (
      (queue.length < PIPELINE_MAX || this.#mayExceedPipeline) &&
      queue.requestBytes + queue.replyBytes < CONNECTION_INPUT_BYTES_MAX &&
      this.#output.hasRoom(this.#socket.writableLength)
    ) {
      // Also count the replies of the current loop, which have not been passed to the socket yet.
      if (this.#output.writer.length < OUTPUT_PAUSE_BYTES) return false;
      this.#owner.flush();
      if (this.#output.hasRoom(this.#socket.writableLength)) return this.#lifecycle.isClosed;
    }
    this.#applyBackPressure();
    return true;
  }

  /**
   * Pauses command execution. If the client has replies to read, its input is still buffered, because it may not read
   * until it has written its whole pipeline.
   */
  #applyBackPressure(): void {
    if (this.#lifecycle.isClosed) return;
    this.pausedBy |= PAUSE.backPressure;
    // A stream may be waiting for its agent to receive an earlier reply [S10].
    const isStreamFull = this.#owner.stream !== null && this.#socket.writableLength > 0;
    const isOwed = isStreamFull || this.#output.unsentBytes() >= OUTPUT_PAUSE_BYTES;
    if (isOwed || !this.#isBufferFull) this.#socket.resume();
    else this.#socket.pause();
    const held = this.#decoder.bufferedBytes + this.#heldChunks * CHUNK_OVERHEAD_BYTES;
    this.#countHeld(isOwed ? held : 0);
  }

  #countQueued(bytes: number): void {
    const more = (this.#lifecycle.isClosed ? 0 : bytes) - this.queuedBytes;
    this.queuedBytes += more;
    if (more !== 0) this.#host.inputHeld(more);
  }

  #countHeld(bytes: number): void {
    const more = bytes - this.heldBytes;
    this.heldBytes = bytes;
    if (more !== 0) this.#host.inputHeld(more);
  }
}
