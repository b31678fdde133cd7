/** One connection that tracks keys, and its commands on their way. */
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { Session, SessionTracking, TrackingOptions } from "../commands/session.ts";
import { nameIn } from "../machine/namespace.ts";
import type { KeyWitness } from "../group/key-witness.ts";
import type { Frame } from "./pubsub.ts";

/** A connection, as far as tracking concerns it. */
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

/** Stands for all keys. */
export const ALL_KEYS = null;

/** The table of tracked keys, as commands use it. */
export interface TrackingTable {
  /** The keys are read by the command: their next change is told. */
  remember(keys: readonly string[], command: TrackedCommand): void;
  /** A key has changed, by the command or by others. */
  changed(key: string, by?: TrackedCommand | null): void;
  flushed(none: string, by?: TrackedCommand | null): void;
  /** Tells the client at once. */
  tell(tracker: Tracker, keys: Iterable<string> | typeof ALL_KEYS): void;
}

export class Tracker implements SessionTracking {
  readonly client: TrackingClient;
  options: TrackingOptions;
  caching = false;
  isRedirectBroken = false;
  /** Keys that the client has read: it is notified when they change. */
  readonly keys = new Set<string>();
  /** Commands that the client has no reply to. */
  readonly open = new Set<TrackedCommand>();
  /** With prefixes, the newest of these that reads a key; the oldest first. */
  readonly readers = new Map<string, TrackedCommand>();
  /** Changed keys that the client is notified of once the current entry is applied. */
  readonly changes = new Set<string>();
  /** The empty name where the client is, see `machine/namespace.ts`. */
  readonly none: string;
  #commands = 0;

  constructor(client: TrackingClient, options: TrackingOptions) {
    this.client = client;
    this.none = nameIn(client.session.db, "");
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

  /** As in Redis: CLIENT CACHING is for the next command that is not CLIENT, or for all up to EXEC. */
  commandEnds({ transaction, lastCommand }: Pick<Session, "transaction" | "lastCommand">): void {
    if (!this.caching || lastCommand.startsWith("client")) return;
    if (transaction === null || lastCommand === "exec") this.caching = false;
  }

  /** The client sends a command. */
  command(table: TrackingTable): TrackedCommand {
    const { optIn, optOut, caching } = this;
    this.#commands += 1;
    const remembers = !(optIn && !caching) && !(optOut && caching);
    return new TrackedCommand(table, this, { number: this.#commands, remembers });
  }
}

/**
 * A command of a client that tracks keys, until this node has applied what it does in the log.
 *
 * A write, or a script, passes through the log of this node, too: it is told there what it reads and changes,
 * each at its place among the changes of others. That may be before its reply is written, or after.
 *
 * The reply to a mere read says nothing of its place in the log. Its keys are remembered before it is on its way,
 * and what changes until its reply is written is told behind it.
 */
export class TrackedCommand implements KeyWitness {
  readonly tracker: Tracker;
  /** Counts the commands of the client. */
  readonly number: number;
  readonly remembers: boolean;
  /** The client has its reply. */
  isAnswered = false;
  /** It was answered with an error: the client cannot tell what it has done. */
  hasFailed = false;
  hasRead = false;
  readonly #table: TrackingTable;
  /** To be told behind the reply. */
  #late: Set<string> | null = null;
  #isAllLate = false;
  /** Own changes, of which the client wants to hear nothing. */
  #ownChanges: Set<string> | null = null;

  constructor(
    table: TrackingTable,
    tracker: Tracker,
    { number, remembers }: { readonly number: number; readonly remembers: boolean },
  ) {
    this.#table = table;
    this.tracker = tracker;
    this.number = number;
    this.remembers = remembers;
  }

  /** Its reply comes later. */
  waits(): void {
    this.tracker.open.add(this);
  }

  /** The keys are read by it, or are about to be, here or at another node. */
  looked(keys: readonly string[]): void {
    this.hasRead = true;
    this.#table.remember(keys, this);
  }

  changed(key: string): void {
    this.#table.changed(key, this);
  }

  flushed(none: string): void {
    this.#table.flushed(none, this);
  }

  /** Tells the client of a key behind the reply, which is not written yet. */
  tellBehind(key: string | typeof ALL_KEYS): void {
    if (key === ALL_KEYS) this.#isAllLate = true;
    else (this.#late ??= new Set()).add(key);
  }

  /** Keeps an own change from the client, which learns of it by the reply. */
  keepBack(key: string): void {
    if (!this.isAnswered) (this.#ownChanges ??= new Set()).add(key);
  }

  /** The reply is written. */
  answered(reply: Reply): void {
    const { tracker } = this;
    this.isAnswered = true;
    this.hasFailed = isError(reply);
    tracker.open.delete(this);
    for (const [key, reader] of tracker.readers) {
      if (!reader.isAnswered) break;
      tracker.readers.delete(key);
    }
    if (this.#isAllLate) this.#table.tell(tracker, ALL_KEYS);
    else if (this.#late !== null) this.#table.tell(tracker, this.#late);
    if (this.hasFailed && this.#ownChanges !== null) this.#table.tell(tracker, this.#ownChanges);
    this.#late = null;
    this.#ownChanges = null;
  }
}
