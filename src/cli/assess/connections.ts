/** Notes what each connection to Redis does. Idle connections that did the same are merged, to limit the memory. */
import type { Use } from "./call.ts";
import type { Intent } from "./intent.ts";
import type { Replay } from "./replay.ts";
import type { Touch } from "./touches.ts";
import { mayLock, Touches, TouchSet } from "./touches.ts";

export interface Label {
  /** From CLIENT SETNAME. */
  readonly name: string;
  /** From CLIENT SETINFO, such as `redis-py`. */
  readonly driver: string;
}

/** Redis accepts this many clients by default. */
const CONNECTIONS_MAX = 10_000;
const MERGED_MAX = 2_000;
const LABEL_BYTES_MAX = 100;

const NO_LABEL: Label = { name: "", driver: "" };

export class Connection {
  readonly address: string;
  label: Label;
  /** The number of connections that were merged into this one. */
  count = 1;
  /** The commands that serve no lock. */
  readonly uses = new Map<string, Use>();
  touches = new TouchSet();
  /** The subscriptions from before the watch that may serve no lock. CLIENT LIST shows their number, but no channel. */
  earlierSubscriptions = 0;
  /** The channels of locks that it has joined during the watch. */
  lockChannels = 0;
  lastRequest = 0;

  constructor(address: string, label: Label) {
    this.address = address;
    this.label = label;
  }

  /** All clients of a Unix socket have its path as their address. */
  get host(): string {
    return this.address.replace(/:\d+$/, "");
  }

  get isUnused(): boolean {
    return this.uses.size === 0 && this.touches.isEmpty && this.earlierSubscriptions <= 0;
  }

  /** Like {@link uses}, with the earlier subscriptions. */
  get allUses(): Map<string, Use> {
    const uses = new Map(this.uses);
    return this.earlierSubscriptions > 0 ? uses.set("subscribe", "messages") : uses;
  }
}

export class Connections {
  readonly #replay: Replay;
  readonly #open = new Map<string, Connection>();
  readonly #merged = new Map<string, Connection>();
  readonly #touches = new Touches();
  #requests = 0;

  constructor(replay: Replay) {
    this.#replay = replay;
  }

  get all(): Connection[] {
    return [...this.#open.values(), ...this.#merged.values()].filter(({ isUnused }) => !isUnused);
  }

  get touches(): readonly Touch[] {
    return this.#touches.all;
  }

  /** A connection that has been used and gets another name is taken for a new one, with a reused port. */
  setLabel(address: string, field: keyof Label, text: string): void {
    if (address.startsWith("unix:")) return;
    const value = text.slice(0, LABEL_BYTES_MAX);
    const before = this.#open.get(address);
    if (before?.isUnused === false && before.label[field] !== value) this.#retire(before);
    const connection = this.#at(address);
    connection.label = { ...connection.label, [field]: value };
  }

  note(address: string, db: number, command: string, intent: Intent): void {
    const { findings, use, hasOtherWrites = false } = intent;
    if (use === null) return;
    const connection = this.#at(address);
    if (findings.length === 0 || hasOtherWrites) connection.uses.set(command, use);
    for (const finding of findings)
      connection.touches.add(this.#touches.add({ db, command, use }, finding));
    if (this.#touches.isFull) this.#compact();
  }

  noteEarlierSubscriptions(address: string, count: number): void {
    if (count > 0) this.#at(address).earlierSubscriptions += count;
  }

  /** A waiter that leaves a lock's channel which it has not joined during the watch explains one earlier subscription. */
  noteLockChannels(address: string, change: number): void {
    const connection = this.#open.get(address);
    if (connection === undefined) return;
    const channels = connection.lockChannels + change;
    connection.lockChannels = Math.max(0, channels);
    connection.earlierSubscriptions += Math.min(0, channels);
  }

  #compact(): void {
    const moves = this.#touches.compact(this.#replay);
    for (const connection of this.all) {
      const before = connection.touches.values();
      connection.touches = new TouchSet();
      for (const index of before) {
        const move = moves[index] as number | Touch;
        if (typeof move === "number") connection.touches.add(move);
        else connection.uses.set(move.command, move.use);
      }
    }
  }

  #at(address: string): Connection {
    let connection = this.#open.get(address);
    if (connection === undefined) {
      if (this.#open.size >= CONNECTIONS_MAX) this.#retireIdle();
      connection = new Connection(address, NO_LABEL);
      this.#open.set(address, connection);
    }
    connection.lastRequest = this.#requests += 1;
    return connection;
  }

  #retireIdle(): void {
    const all = [...this.#open.values()].sort((one, other) => one.lastRequest - other.lastRequest);
    for (const connection of all.slice(0, CONNECTIONS_MAX / 4)) this.#retire(connection);
  }

  #retire(connection: Connection): void {
    const { address, host, label, allUses: uses } = connection;
    this.#open.delete(address);
    if (connection.isUnused) return;
    const touches = connection.touches.values();
    const locks = touches.some((index) => mayLock(this.touches[index] as Touch));
    const kind = `${locks} ${uses.size > 0}`;
    const own = `${kind} ${host} ${label.name} ${label.driver}`;
    const hasRoom = this.#merged.has(own) || this.#merged.size < MERGED_MAX;
    let merged = this.#merged.get(hasRoom ? own : kind);
    if (merged === undefined) {
      merged = hasRoom ? new Connection(address, label) : new Connection("other hosts", NO_LABEL);
      this.#merged.set(hasRoom ? own : kind, merged);
    } else merged.count += 1;
    for (const [command, use] of uses) merged.uses.set(command, use);
    for (const index of touches) merged.touches.add(index);
  }
}
