/** The client-side caching state of one connection, and of its commands in flight. */
import { NameMap, NameSet } from "../../base/collections/name-map.ts";
import type { Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import type { Session, SessionTracking, TrackingOptions } from "../../commands/session.ts";
import { nameIn } from "../../machine/namespace.ts";
import type { KeyWitness } from "../../group/key-witness.ts";
import type { Frame } from "./subscriber.ts";

/** The part of a connection that tracking uses. */
export interface TrackingClient {
  readonly session: {
    readonly id: number;
    readonly protocol: 2 | 3;
    readonly db: number;
    readonly channels: number;
    readonly patterns: number;
    readonly shardChannels: number;
    tracking: Tracker | null;
  };
  push(frame: Frame): void;
}

/** Invalidates every key, as after a flush. */
export const ALL_KEYS = null;

/** The operations of the tracking table that a command needs. */
export interface TrackingTable {
  /** Counts the events after which a key may be in another group. */
  readonly moves: number;
  /** Tracks keys that a command reads, so that their next change invalidates them. */
  remember(keys: readonly string[], command: TrackedCommand): void;
  /** Reports a changed key. `by` is the command that changed it, if it came from a tracking client of this node. */
  changed(key: string, by?: TrackedCommand | null): void;
  flushed(namespace: string, by?: TrackedCommand | null): void;
  /** Sends an invalidation immediately. */
  invalidate(tracker: Tracker, keys: Iterable<string> | typeof ALL_KEYS): void;
}

export class Tracker implements SessionTracking {
  readonly client: TrackingClient;
  options: TrackingOptions;
  caching = false;
  isRedirectBroken = false;
  /** Keys that the client has read: it is notified when they change. */
  readonly keys = new NameSet();
  /** The commands whose replies have not been written yet. */
  readonly open = new Set<TrackedCommand>();
  /** In broadcast mode: for each key, the latest unanswered command that reads it. */
  readonly readers = new NameMap<TrackedCommand>();
  /** Changed keys that the client is notified of once the current entry is applied. */
  readonly changes = new NameSet();
  /** The prefix of key names in the client's tenant, see `machine/namespace.ts`. */
  readonly namespace: string;
  #commands = 0;

  constructor(client: TrackingClient, options: TrackingOptions) {
    this.client = client;
    this.namespace = nameIn(client.session.db, "");
    this.options = options;
  }

  get redirect(): number {
    return this.options.redirect;
  }

  get broadcast(): boolean {
    return this.options.broadcast;
  }

  get prefixes(): readonly string[] {
    return this.options.prefixes;
  }

  get optIn(): boolean {
    return this.options.optIn;
  }

  get optOut(): boolean {
    return this.options.optOut;
  }

  get noLoop(): boolean {
    return this.options.noLoop;
  }

  /** As in Redis, `CLIENT CACHING` applies to the next command other than `CLIENT`, or to all commands up to `EXEC`. */
  commandEnds({ transaction, lastCommand }: Pick<Session, "transaction" | "lastCommand">): void {
    if (!this.caching || lastCommand.startsWith("client")) return;
    if (transaction === null || lastCommand === "exec") this.caching = false;
  }

  /** Starts to track a command that the client has sent. */
  command(table: TrackingTable): TrackedCommand {
    const { optIn, optOut, caching } = this;
    this.#commands += 1;
    const remembers = !(optIn && !caching) && !(optOut && caching);
    return new TrackedCommand(table, this, { number: this.#commands, remembers });
  }
}

/**
 * A command of a tracking client.
 *
 * A write or a script passes through this node's log. Its key events therefore arrive in order with the changes of
 * other clients, either before or after its reply is written.
 *
 * A plain read has no known log position. Its keys are tracked before it is sent, and changes that occur while it is in
 * flight are reported after its reply.
 */
export class TrackedCommand implements KeyWitness {
  readonly tracker: Tracker;
  /** The sequence number of the command on its connection. */
  readonly number: number;
  readonly remembers: boolean;
  /** The value of {@link TrackingTable.moves} when the command was sent. */
  readonly moves: number;
  /** True once the reply is written. */
  isAnswered = false;
  /** True if the reply was an error, so the client cannot know what the command changed. */
  hasFailed = false;
  hasRead = false;
  readonly #table: TrackingTable;
  /** The keys to invalidate after the reply. */
  #afterReply: NameSet | null = null;
  #isAllAfterReply = false;
  /** The command's own changes, which `NOLOOP` suppresses unless the command fails. */
  #ownChanges: NameSet | null = null;

  constructor(
    table: TrackingTable,
    tracker: Tracker,
    { number, remembers }: { readonly number: number; readonly remembers: boolean },
  ) {
    this.#table = table;
    this.tracker = tracker;
    this.number = number;
    this.remembers = remembers;
    this.moves = table.moves;
  }

  /** Call this if the reply is not available immediately. */
  waits(): void {
    this.tracker.open.add(this);
  }

  /** Reports keys that the command has read or is about to read, on any node. */
  keysRead(keys: readonly string[]): void {
    this.hasRead = true;
    this.#table.remember(keys, this);
  }

  changed(key: string): void {
    this.#table.changed(key, this);
  }

  flushed(namespace: string): void {
    this.#table.flushed(namespace, this);
  }

  /** Invalidates a key after this command's reply, which is not written yet. */
  invalidateAfterReply(key: string | typeof ALL_KEYS): void {
    if (key === ALL_KEYS) this.#isAllAfterReply = true;
    else (this.#afterReply ??= new NameSet()).add(key);
  }

  /** Call this for a script that is shed. Its client may wait for an invalidation before it retries, as rueidislock does. */
  shed(keys: readonly string[]): void {
    if (!this.remembers || this.tracker.broadcast) return;
    for (const key of keys) this.invalidateAfterReply(this.tracker.namespace + key);
  }

  /** Suppresses the invalidation of a key that this command changed, for `NOLOOP`. */
  suppress(key: string): void {
    if (!this.isAnswered) (this.#ownChanges ??= new NameSet()).add(key);
  }

  /** Call this after the reply is written. Sends the invalidations that waited for it. */
  answered(reply: Reply): void {
    const { tracker } = this;
    this.isAnswered = true;
    this.hasFailed = isError(reply);
    tracker.open.delete(this);
    for (const [key, reader] of tracker.readers) {
      if (!reader.isAnswered) break;
      tracker.readers.delete(key);
    }
    if (this.#isAllAfterReply) this.#table.invalidate(tracker, ALL_KEYS);
    else if (this.#afterReply !== null) this.#table.invalidate(tracker, this.#afterReply);
    if (this.hasFailed && this.#ownChanges !== null)
      this.#table.invalidate(tracker, this.#ownChanges);
    this.#afterReply = null;
    this.#ownChanges = null;
  }
}
