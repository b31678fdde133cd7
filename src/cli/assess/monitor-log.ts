/**
 * Parses the output of MONITOR, as Redis sends it or as redis-cli saves it:
 *
 *     1700000000.123456 [0 10.0.0.1:50000] "EVALSHA" "c3f8…" "1" "job" "owner"
 *     1700000000.123470 [0 lua] "get" "job"
 *
 * A transaction needs no handling, because Redis reports its commands only when EXEC runs them.
 */
import type { WallMillis } from "../../base/ids.ts";

export interface Request {
  readonly wallMs: WallMillis;
  readonly db: number;
  /** `host:port`, `[host]:port` or `unix:path`. */
  readonly address: string;
  /** Byte strings. There is at least one. */
  readonly args: readonly string[];
  /** The commands that a script has called in the same database. */
  readonly calls: string[][];
}

/** The rest of a longer line is ignored. It can only be a large value. */
const LINE_BYTES_MAX = 256 * 1024;
/** The limit for the lines of one script's calls. */
const CALLS_BYTES_MAX = 4 * 1024 * 1024;

/** Allows a byte-order mark, indentation, and the `+` of a status reply. */
const HEAD = /^(?:\xEF\xBB\xBF)?[ \t]*\+?(\d{1,12})\.(\d{1,9}) \[(\d{1,9}) (.{1,200}?)\] $/;
const NOT_A_COMMAND = /^(?:\xEF\xBB\xBF)?\s*(?:\+?OK\s*)?$/;
const ESCAPE = /\\(?:x([\da-f]{2})|(.))/gi;
const ESCAPED: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", a: "\x07", b: "\b" };

const NEWLINE = 0x0a;
const QUOTE = 0x22;
const BACKSLASH = 0x5c;

export class MonitorLog {
  /** The lines that were commands, including those of scripts. */
  commands = 0;
  unreadableLines = 0;
  /** Counts from 1. */
  firstUnreadableLine: number | null = null;
  /** The time of the last command. */
  wallMs: WallMillis = 0;
  readonly #onRequest: (request: Request) => void;
  #lines = 0;
  /** The beginning of a line whose end has not arrived. */
  #partial = Buffer.alloc(0);
  /** The last request, which more calls may follow. */
  #request: Request | null = null;
  #callsBytes = 0;
  /** Some releases of Dragonfly print the microseconds without leading zeros, and then a 6. */
  #isUnpadded = false;

  constructor(onRequest: (request: Request) => void) {
    this.#onRequest = onRequest;
  }

  write(chunk: Buffer): void {
    let start = 0;
    for (let end = chunk.indexOf(NEWLINE); end >= 0; end = chunk.indexOf(NEWLINE, start)) {
      if (this.#partial.length === 0) this.#line(chunk, start, end);
      else {
        const line = this.#extended(chunk.subarray(start, end));
        this.#partial = Buffer.alloc(0);
        this.#line(line, 0, line.length);
      }
      start = end + 1;
    }
    this.#partial = this.#extended(chunk.subarray(start));
  }

  get hasUnfinishedLine(): boolean {
    return !NOT_A_COMMAND.test(this.#partial.toString("latin1"));
  }

  /** Drops a last line without a line break, because it may lack arguments, such as the NX of a SET. */
  end(): void {
    if (this.#request !== null) this.#onRequest(this.#request);
    this.#request = null;
  }

  #extended(bytes: Buffer): Buffer<ArrayBuffer> {
    const room = LINE_BYTES_MAX - this.#partial.length;
    return room === 0 ? this.#partial : Buffer.concat([this.#partial, bytes.subarray(0, room)]);
  }

  #line(bytes: Buffer, start: number, lineEnd: number): void {
    this.#lines += 1;
    const end = Math.min(lineEnd, start + LINE_BYTES_MAX);
    let first = start;
    while (first < end && bytes[first] !== QUOTE) first += 1;
    const text = bytes.toString("latin1", start, first);
    const head = HEAD.exec(text);
    const args = head && argumentsOf(bytes, first, end, end - start === LINE_BYTES_MAX);
    if (head === null || args === null || args.length === 0) {
      if (first === end && NOT_A_COMMAND.test(text)) return;
      this.unreadableLines += 1;
      this.firstUnreadableLine ??= this.#lines;
      this.end();
      return;
    }
    const [, seconds, fraction = "", db, address = ""] = head;
    this.commands += 1;
    this.#isUnpadded ||= fraction.length === 7 && fraction.endsWith("6");
    const micros = this.#isUnpadded ? fraction.slice(0, -1) : fraction.padEnd(6, "0").slice(0, 6);
    this.wallMs = 1_000 * Number(seconds) + Math.floor(Number(micros) / 1_000);
    if (address === "lua") {
      this.#callsBytes += end - start;
      if (this.#callsBytes <= CALLS_BYTES_MAX && this.#request?.db === Number(db))
        this.#request.calls.push(args);
      return;
    }
    this.end();
    this.#request = { wallMs: this.wallMs, db: Number(db), address, args, calls: [] };
    this.#callsBytes = 0;
  }
}

/** Returns null if the last quote is missing. Each argument is a copy, so a stored key keeps no other text alive. */
function argumentsOf(bytes: Buffer, start: number, end: number, isCut: boolean): string[] | null {
  const args: string[] = [];
  for (let at = start; at < end && bytes[at] === QUOTE; at += 2) {
    const first = at + 1;
    let hasEscapes = false;
    for (at = first; at < end && bytes[at] !== QUOTE; at += 1) {
      if (bytes[at] !== BACKSLASH) continue;
      hasEscapes = true;
      at += 1;
    }
    if (at >= end && !isCut) return null;
    const text = bytes.toString("latin1", first, Math.min(at, end));
    args.push(hasEscapes ? text.replace(ESCAPE, unescaped) : text);
  }
  return args;
}

function unescaped(_: string, hex: string | undefined, letter: string): string {
  return hex === undefined ? (ESCAPED[letter] ?? letter) : String.fromCharCode(parseInt(hex, 16));
}
