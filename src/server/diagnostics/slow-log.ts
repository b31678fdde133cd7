/**
 * Records recent commands whose time from arrival to reply exceeded the SLOWLOG threshold.
 *
 * Unlike in Redis, the time includes waiting for the disk. Under load every command may be slow, so recording
 * must be cheap: entries go into a ring buffer, and arguments are copied only when they need truncating.
 */
import { withoutValueArguments } from "../../commands/access/hidden-arguments.ts";
import { withoutPasswords } from "../../commands/redis/monitor.ts";
import type { SlowEntry } from "../../commands/statistics.ts";
import { lookup } from "../../commands/table.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";

/** As in Redis, an entry keeps at most 32 arguments of at most 128 characters each. */
const ARGUMENTS_MAX = 32;
const ARGUMENT_CHARACTERS_MAX = 128;

export class SlowLog {
  /** The oldest entry is at `#oldest` once the ring is full. */
  #ring: SlowEntry[] = [];
  #oldest = 0;
  #nextId = 0;
  /** Threshold in microseconds; negative is off, 0 logs everything. */
  thresholdMicroseconds: number;
  /** Called for every answered command that did not block, with the command name as the client sent it. */
  onAnswered: ((name: string, seconds: number) => void) | null = null;
  /** Called for every command that is recorded. */
  onSlow: ((command: Omit<SlowEntry, "id">) => void) | null = null;
  #lengthMax: number;

  constructor(thresholdMicroseconds: number, lengthMax: number) {
    this.thresholdMicroseconds = thresholdMicroseconds;
    this.#lengthMax = lengthMax;
  }

  /** True if the slow log or a listener needs command durations. */
  get isOn(): boolean {
    return this.thresholdMicroseconds >= 0 || this.onAnswered !== null;
  }

  /** Records the command if it was slow. */
  offer(command: Omit<SlowEntry, "id">): void {
    if (this.thresholdMicroseconds < 0) return;
    if (command.microseconds < this.thresholdMicroseconds) return;
    const { wallSeconds, microseconds, args, address, clientName, db } = command;
    const id = this.#nextId;
    this.#nextId += 1;
    const kept = isShort(args) ? args : shorten(args);
    const entry = { id, wallSeconds, microseconds, args: kept, address, clientName, db };
    if (this.#ring.length < this.#lengthMax) {
      this.#ring.push(entry);
    } else if (this.#lengthMax > 0) {
      this.#ring[this.#oldest] = entry;
      this.#oldest = (this.#oldest + 1) % this.#lengthMax;
    }
    if (this.onSlow !== null) this.onSlow(entry);
  }

  /** Sets the maximum number of entries, and keeps the newest ones. */
  setLengthMax(lengthMax: number): void {
    if (lengthMax === this.#lengthMax) return;
    this.#ring = lengthMax === 0 ? [] : this.#oldestFirst().slice(-lengthMax);
    this.#oldest = 0;
    this.#lengthMax = lengthMax;
  }

  /** Newest first, without passwords and the values of tenants. */
  entries(): readonly SlowEntry[] {
    return this.#oldestFirst()
      .reverse()
      .map((entry) => ({ ...entry, args: shownArguments(entry) }));
  }

  reset(): void {
    this.#ring = [];
    this.#oldest = 0;
  }

  #oldestFirst(): SlowEntry[] {
    return [...this.#ring.slice(this.#oldest), ...this.#ring.slice(0, this.#oldest)];
  }
}

function shownArguments({ args, db }: SlowEntry): readonly string[] {
  return withoutPasswords(
    isTenantDatabase(db) ? withoutValueArguments(args, lookup(args)?.spec) : args,
  );
}

function isShort(args: readonly string[]): boolean {
  if (args.length > ARGUMENTS_MAX) return false;
  for (const arg of args) if (arg.length > ARGUMENT_CHARACTERS_MAX) return false;
  return true;
}

function shorten(args: readonly string[]): readonly string[] {
  const kept = args.length > ARGUMENTS_MAX ? args.slice(0, ARGUMENTS_MAX - 1) : args;
  const shortened = kept.map((arg) =>
    arg.length > ARGUMENT_CHARACTERS_MAX
      ? `${copyOfStart(arg)}... (${arg.length - ARGUMENT_CHARACTERS_MAX} more bytes)`
      : arg,
  );
  if (args.length > ARGUMENTS_MAX)
    shortened.push(`... (${args.length - ARGUMENTS_MAX + 1} more arguments)`);
  return shortened;
}

/** Copies the start of an argument, because a slice would keep the whole argument in memory. */
function copyOfStart(arg: string): string {
  return Buffer.from(arg.slice(0, ARGUMENT_CHARACTERS_MAX), "latin1").toString("latin1");
}
