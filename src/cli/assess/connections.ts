/** Notes what each connection to Redis does. Idle connections that did the same are merged, to limit the memory. */
import { patternHash } from "../../statistics/name-pattern.ts";
import type { PatternRow } from "../../statistics/pattern-row.ts";
import type { Use } from "./call.ts";
import type { Intent } from "./intent.ts";
import type { Replay } from "./replay.ts";

/** A connection's requests on the keys of one pattern, which may or may not be a lock. */
export interface Touch {
  readonly db: number;
  /** The first such key. */
  readonly key: string;
  signs: number;
  library: string | null;
  /** The first command, and what it serves if the pattern is no lock. */
  readonly command: string;
  readonly use: Use;
}

export interface Label {
  /** From CLIENT SETNAME. */
  readonly name: string;
  /** From CLIENT SETINFO, such as `redis-py`. */
  readonly driver: string;
}

/** Redis accepts this many clients by default. */
const CONNECTIONS_MAX = 10_000;
const MERGED_MAX = 2_000;
/** A connection with more touches keeps one per row of the statistics. */
const TOUCHES_MAX = 24;
/** A pattern depends only on the beginning of a name, and on whether more follows. */
const EXAMPLE_BYTES_MAX = 300;
const LABEL_BYTES_MAX = 100;

const NO_LABEL: Label = { name: "", driver: "" };

export class Connection {
  readonly address: string;
  label: Label;
  /** The number of connections that were merged into this one. */
  count = 1;
  /** The commands that serve no lock. */
  readonly uses = new Map<string, Use>();
  readonly touches = new Map<number, Touch>();
  touchesMax = TOUCHES_MAX;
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
    return this.uses.size + this.touches.size === 0;
  }

  add(touch: Touch): void {
    const id = patternHash(touch.key) + touch.db * 2 ** 32;
    const known = this.touches.get(id);
    if (known === undefined) this.touches.set(id, touch);
    else absorb(known, touch);
  }

  /** Keeps one touch per row. A key that has no row and no sign of a lock is data. */
  compact(replay: Replay): void {
    const kept = new Map<PatternRow | string, Touch>();
    for (const [id, touch] of this.touches) {
      const { db, key, signs, library, command, use } = touch;
      const row = replay.rowOf(db, key);
      const same = kept.get(row ?? `${db} ${signs}`);
      if (row === null && signs === 0 && library === null) this.uses.set(command, use);
      else if (same !== undefined) absorb(same, touch);
      else {
        kept.set(row ?? `${db} ${signs}`, touch);
        continue;
      }
      this.touches.delete(id);
    }
    this.touchesMax = this.touches.size + TOUCHES_MAX;
  }
}

function absorb(touch: Touch, other: Touch): void {
  touch.signs |= other.signs;
  touch.library ??= other.library;
}

export class Connections {
  readonly #replay: Replay;
  readonly #open = new Map<string, Connection>();
  readonly #merged = new Map<string, Connection>();
  #requests = 0;

  constructor(replay: Replay) {
    this.#replay = replay;
  }

  get all(): Connection[] {
    return [...this.#open.values(), ...this.#merged.values()].filter(({ isUnused }) => !isUnused);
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
    const { keys, signs, library, use, hasOtherWrites = false } = intent;
    if (use === null) return;
    const connection = this.#at(address);
    if (keys.length === 0 || hasOtherWrites) connection.uses.set(command, use);
    // Most commands of a cache end here.
    if (signs === 0 && library === null && connection.uses.has(command)) return;
    for (const key of keys) {
      const example = key.length > EXAMPLE_BYTES_MAX ? beginningOf(key) : key;
      connection.add({ db, key: example, signs, library, command, use });
    }
    if (connection.touches.size > connection.touchesMax) connection.compact(this.#replay);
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
    const { address, host, label, uses, touches } = connection;
    this.#open.delete(address);
    if (connection.isUnused) return;
    const mayLock = [...touches.values()].some(({ signs }) => signs !== 0);
    const kind = `${mayLock} ${uses.size > 0}`;
    const own = `${kind} ${host} ${label.name} ${label.driver}`;
    const hasRoom = this.#merged.has(own) || this.#merged.size < MERGED_MAX;
    let merged = this.#merged.get(hasRoom ? own : kind);
    if (merged === undefined) {
      merged = hasRoom ? new Connection(address, label) : new Connection("other hosts", NO_LABEL);
      this.#merged.set(hasRoom ? own : kind, merged);
    } else merged.count += 1;
    for (const [command, use] of uses) merged.uses.set(command, use);
    for (const touch of touches.values()) merged.add(touch);
    if (merged.touches.size > merged.touchesMax) merged.compact(this.#replay);
  }
}

/** Copies the bytes, because a slice would keep the whole key alive. */
function beginningOf(key: string): string {
  return Buffer.from(key, "latin1").toString("latin1", 0, EXAMPLE_BYTES_MAX);
}
