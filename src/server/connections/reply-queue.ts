/**
 * Keeps the replies of one connection in the order of its commands.
 *
 * The commands of a pipeline can finish in any order, but RESP has no request ids, so a reply is written only after all
 * earlier ones. The queue is a linked list. While it is empty, the connection writes replies directly.
 */
import { present } from "../../base/assert.ts";
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { CommandName } from "../../base/identity/command-name.ts";
import type { Reply } from "../../base/reply.ts";
import type { RequestTrace } from "../../group/request-trace.ts";
import type { ClientContext, Lane, RoutedSink } from "../../router/lane.ts";
import type { StreamCommand } from "../streams/connection-stream.ts";
import type { StartedCommand } from "../admission/command-queue.ts";
import type { TrackedCommand } from "../messages/tracker.ts";

/** The connection that owns a queue and writes the replies that reach its head. */
export interface ReplyOwner {
  /** Called when a reply is ready, whether or not it is at the head of the queue. */
  resolved(pending: PendingReply): void;
  /** Returns `shape(result)`, or an error that closes the connection if that throws; see `request-failure.ts`. */
  shaped<Result>(shape: (result: Result) => Reply, result: Result): Reply;
  /** True if the client no longer waits for this reply. */
  hasGivenUp(pending: PendingReply): boolean;
  /** Receives the progress of each command. Null if the connection is not traced. */
  readonly trace: RequestTrace | null;
  /** Keeps the connection's commands in order while their keys move between groups. */
  readonly lane: Lane;
}

/** A placeholder in the queue for the reply to one command. */
export class PendingReply implements RoutedSink, ClientContext {
  next: PendingReply | null = null;
  reply: Reply = null;
  done = false;
  /** True for a Pub/Sub message or a subscription confirmation, which is written even after CLIENT REPLY OFF. */
  push = false;
  /** The size of the queued reply, or 0 if it is not counted: see {@link fresh}. */
  replyBytes = 0;
  /** Replaces a large {@link reply} that has to wait. */
  encoded: Uint8Array | null = null;
  /** True if the command counts against the connection's `HeavyWindow`. */
  isHeavy = false;
  /** Set while the command counts in the fair queue. */
  started: StartedCommand | null = null;
  /** Set if this reply completes a command that has come through an agent. */
  command: StreamCommand | null = null;
  name: CommandName | null = null;
  #isExpired = false;
  readonly #owner: ReplyOwner;
  /** Kept for the slow log, and cleared once the command is done. */
  args: readonly string[];
  readonly requestBytes: number;
  /** Monotonic milliseconds when the command was read, for the slow log. */
  readonly startedAtMs: number;
  readonly protocol: 2 | 3;
  /** True if CLIENT REPLY OFF or SKIP applies: the command runs, but its reply is not written. */
  readonly silent: boolean;
  /** True if the reply is newly allocated instead of shared with a stored value, and so counts against the output limit. */
  readonly fresh: boolean;
  /** With CLIENT TRACKING, this records the keys that the command uses and is notified when the reply is written. */
  readonly witness: TrackedCommand | null;
  readonly client: ClientIdentity;
  readonly #finish: ((reply: Reply) => Reply) | undefined;

  constructor(
    owner: ReplyOwner,
    command: {
      readonly args: readonly string[];
      readonly requestBytes: number;
      readonly startedAtMs: number;
      readonly protocol: 2 | 3;
      readonly silent: boolean;
      readonly fresh: boolean;
      readonly witness: TrackedCommand | null;
      readonly client: ClientIdentity;
      readonly finish: ((reply: Reply) => Reply) | undefined;
    },
  ) {
    this.#owner = owner;
    this.args = command.args;
    this.requestBytes = command.requestBytes;
    this.startedAtMs = command.startedAtMs;
    this.protocol = command.protocol;
    this.silent = command.silent;
    this.fresh = command.fresh;
    this.witness = command.witness;
    this.client = command.client;
    this.#finish = command.finish;
  }

  /** The object serves as its own request context, which saves an allocation per command. */
  get context(): ClientContext {
    return this;
  }

  get trace(): RequestTrace | null {
    return this.#owner.trace;
  }

  get lane(): Lane {
    return this.#owner.lane;
  }

  get isAbandoned(): boolean {
    return this.done ? this.#isExpired : this.#owner.hasGivenUp(this);
  }

  /** Answers with an error before the result is known. The result is discarded, and an unsent write is dropped. */
  expire(error: Reply): void {
    if (this.done) return;
    this.#isExpired = true;
    this.reply = error;
    this.done = true;
    this.#owner.resolved(this);
  }

  resolve(reply: Reply): void {
    if (this.#isExpired) return;
    this.reply = this.#finish === undefined ? reply : this.#owner.shaped(this.#finish, reply);
    this.done = true;
    this.#owner.resolved(this);
  }
}

export class ReplyQueue {
  #head: PendingReply | null = null;
  #tail: PendingReply | null = null;
  /** The entry that was inserted last, which saves a search when several are inserted at one place. */
  #inserted: PendingReply | null = null;
  #length = 0;
  #requestBytes = 0;
  #replyBytes = 0;
  #pushes = 0;

  get length(): number {
    return this.#length;
  }

  /** The total size of the commands whose replies are in the queue. */
  get requestBytes(): number {
    return this.#requestBytes;
  }

  /** The total size of the counted replies in the queue. */
  get replyBytes(): number {
    return this.#replyBytes;
  }

  /** The number of Pub/Sub messages and subscription confirmations in the queue. */
  get pushes(): number {
    return this.#pushes;
  }

  /** When the first command in the queue was read. */
  get oldestAtMs(): number {
    return this.#head?.startedAtMs ?? Infinity;
  }

  /** True when a reply is ready to be written. */
  get isHeadDone(): boolean {
    return this.#head !== null && this.#head.done;
  }

  unanswered(): PendingReply[] {
    const found = [];
    for (let one = this.#head; one !== null; one = one.next) if (!one.done) found.push(one);
    return found;
  }

  push(pending: PendingReply): void {
    if (this.#tail === null) this.#head = pending;
    else this.#tail.next = pending;
    this.#tail = pending;
    this.#length += 1;
    this.#requestBytes += pending.requestBytes;
  }

  /** Appends a Pub/Sub message or a subscription confirmation. */
  pushDone(pending: PendingReply, reply: Reply, bytes: number): void {
    pending.push = true;
    pending.reply = reply;
    pending.done = true;
    this.push(pending);
    this.#pushes += 1;
    this.holds(pending, bytes);
  }

  /** Marks the last entry, a subscription confirmation, as the end of the reply to a command. */
  endsCommand(command: StreamCommand): void {
    if (this.#tail !== null) this.#tail.command = command;
  }

  /** Inserts a push message before `next`, or at the end if that is null. Returns false instead if it would be first. */
  insertBefore(next: PendingReply | null, pending: PendingReply): boolean {
    if (this.#head === next) return false;
    if (next === null) {
      this.push(pending);
      return true;
    }
    let before = this.#inserted?.next === next ? this.#inserted : this.#head;
    while (before !== null && before.next !== next) before = before.next;
    present(before, "a blocked command is in the queue").next = pending;
    pending.next = next;
    this.#inserted = pending;
    this.#length += 1;
    return true;
  }

  /** Records the size of a queued reply. It is counted until the reply leaves the queue. */
  holds(pending: PendingReply, bytes: number): void {
    this.#replyBytes += bytes - pending.replyBytes;
    pending.replyBytes = bytes;
  }

  /** Removes and returns the first reply if it is ready. Otherwise returns null. */
  takeDone(): PendingReply | null {
    const head = this.#head;
    if (head === null || !head.done) return null;
    this.#head = head.next;
    if (this.#head === null) this.#tail = null;
    // Unlink the entry. Otherwise, once it is in the old generation, it would keep all later replies alive until
    // the next full garbage collection.
    head.next = null;
    this.#length -= 1;
    this.#requestBytes -= head.requestBytes;
    this.#replyBytes -= head.replyBytes;
    head.replyBytes = 0;
    if (head.push) this.#pushes -= 1;
    return head;
  }

  /** Drops all replies of a connection that has closed. */
  clear(): void {
    this.#head = null;
    this.#tail = null;
    this.#length = 0;
    this.#requestBytes = 0;
    this.#replyBytes = 0;
    this.#pushes = 0;
  }
}
