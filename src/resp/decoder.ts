/**
 * Decodes client input into commands. Safe to use on untrusted input.
 *
 * ```
 * feed(chunk) ──▶ queue ──▶ chunk ──▶ [count] *3␍␊ ──▶ [length] $5␍␊ ──▶ [bulk] hello␍␊ ──▶ string[]
 *                             │            │                 └──────◀──────────┘
 *                             │            └ [inline] a line without `*`
 *                             └ an incomplete token is carried over to the next chunk; nothing is scanned twice
 * ```
 *
 * **Why not `redis-parser`.** That package parses replies, not requests. It has no inline commands, allocates
 * whatever size a header announces, and has no limits on arguments, bytes or nesting. It also cannot pause
 * between two commands in a chunk, which back-pressure and pipelined AUTH require. The tests use it as a
 * reference, and `bench/micro/resp.ts` compares the speed of the two.
 *
 * **String slicing.** Each `latin1Slice` call is expensive, so a chunk is converted to one string and short
 * arguments are sliced from it. V8 copies substrings shorter than 13 characters, but a longer substring would
 * keep the whole 64 KB chunk in memory. Longer arguments are therefore decoded directly from the bytes.
 *
 * **Redis quirks.** Like Redis, the decoder skips the byte after a header's CR and the two bytes after a bulk
 * string without checking them, ignores `*0`, `*-1` and empty lines, and reports a missing `$` only when the
 * line is complete. Unlike Redis, it treats NUL as an ordinary byte, and sends an error before closing the
 * connection when a request is too large.
 */
import { assert } from "../base/assert.ts";
import {
  REQUEST_ARGUMENTS_MAX,
  REQUEST_BULK_BYTES_MAX,
  REQUEST_BYTES_MAX,
  REQUEST_LINE_BYTES_MAX,
  STRING_BYTES_MAX,
  UNAUTHENTICATED_ARGUMENTS_MAX,
  UNAUTHENTICATED_BULK_BYTES_MAX,
} from "../base/limits.ts";
import { splitInline } from "./inline.ts";
import { parseInteger } from "./integer.ts";
import type { LatinBuffer } from "./latin-buffer.ts";

/** Request size limits, shared by all connections. A change applies from the next header on. */
export interface DecoderLimits {
  /** The maximum size of one argument: `proto-max-bulk-len`. */
  maxBulkBytes: number;
  /** The maximum number of arguments in one request. */
  maxArguments: number;
  /** The maximum encoded size of one request, including headers: `client-query-buffer-limit`. */
  maxRequestBytes: number;
}

/** Returns a new object with the defaults from `base/limits`. */
export function defaultDecoderLimits(): DecoderLimits {
  return {
    maxBulkBytes: REQUEST_BULK_BYTES_MAX,
    maxArguments: REQUEST_ARGUMENTS_MAX,
    maxRequestBytes: REQUEST_BYTES_MAX,
  };
}

const CR = 13;
const LF = 10;
const DOLLAR = 36;
const STAR = 42;

/** The part of a request that the decoder expects next. */
type Expect = "request" | "count" | "length" | "bulk" | "inline";

/** V8 copies substrings below this length. Longer ones keep a reference to the original string. */
const SUBSTRING_COPIED_BELOW = 13;

/** Longer chunks are split, to limit the size of the string that each is converted to. */
const PIECE_BYTES = 1024 * 1024;

/** The argument array is preallocated only up to this length. */
const ARGUMENTS_ALLOCATED_MAX = 32;

/** The memory overhead of one buffered chunk. */
export const CHUNK_OVERHEAD_BYTES = 256;

const CARRY_BYTES_MIN = 256;

/** The placeholder between requests. It must not be modified. */
const NO_ARGUMENTS: string[] = [];

const EMPTY = Buffer.alloc(0) as LatinBuffer;

/**
 * Decodes one connection's requests incrementally.
 *
 * After each {@link feed}, call {@link next} until it returns null. The caller may stop earlier, for example for
 * back-pressure, and resume later. Limits are read at each header, so the effect of AUTH or CONFIG SET applies to the
 * next command, even in the same chunk.
 */
export class RequestDecoder {
  /** While false, the stricter limits for unauthenticated clients apply. May change between commands. */
  authenticated: boolean;

  readonly #limits: Readonly<DecoderLimits>;
  #error: string | null = null;

  // The current chunk. `#text` is the chunk as a string, created on first use.
  #chunk: LatinBuffer = EMPTY;
  #text = "";
  #at = 0;
  #queue: LatinBuffer[] = [];
  #queueHead = 0;
  #queuedBytes = 0;

  // The current request. It starts at `#start` in this chunk, after `#earlierBytes` bytes in earlier chunks.
  #expect: Expect = "request";
  #start = 0;
  #earlierBytes = 0;
  #args: string[] = NO_ARGUMENTS;
  #filled = 0;
  #count = 0;
  #bulkBytes = 0;

  // The start of an incomplete line or bulk string. `#carryLineEnd` is the offset of the line's terminator, or -1.
  #carry: LatinBuffer = EMPTY;
  #carried = 0;
  #carryLineEnd = -1;

  constructor(
    limits: Readonly<DecoderLimits> = defaultDecoderLimits(),
    { authenticated = false }: { readonly authenticated?: boolean } = {},
  ) {
    this.#limits = limits;
    this.authenticated = authenticated;
  }

  /**
   * The protocol error that ended the stream, or null. The server must send it after the replies to earlier commands,
   * and then close the connection. The decoder ignores all further input.
   */
  get error(): string | null {
    return this.#error;
  }

  /** The number of received bytes that have not been returned as a command yet. */
  get bufferedBytes(): number {
    return this.#earlierBytes + (this.#chunk.length - this.#start) + this.#queuedBytes;
  }

  /** An upper estimate of the memory for the buffered bytes. The current chunk also exists as a string. */
  get memoryBytes(): number {
    const current = this.#earlierBytes + this.#carry.length + 2 * this.#chunk.length;
    return current + this.#queuedBytes + this.#queue.length * CHUNK_OVERHEAD_BYTES;
  }

  /**
   * Adds received bytes. The decoder does not copy `chunk`, so the caller must not modify it until {@link next} has
   * returned null or {@link detach} was called.
   */
  feed(chunk: Buffer): void {
    if (this.#error !== null || chunk.length === 0) return;
    if (chunk.length <= PIECE_BYTES) {
      this.#enqueue(chunk as LatinBuffer);
      return;
    }
    for (let from = 0; from < chunk.length; from += PIECE_BYTES) {
      this.#enqueue(chunk.subarray(from, from + PIECE_BYTES) as LatinBuffer);
    }
  }

  /**
   * Returns the next complete command as latin-1 strings, starting with its name as it was sent. Returns null if more
   * input is needed, or after an {@link error}.
   */
  next(): string[] | null {
    while (this.#at < this.#chunk.length || this.#advance()) {
      if (this.#expect === "request") this.#begin();
      const command = this.#expect === "inline" ? this.#inline() : this.#multibulk();
      if (command !== null) return command;
    }
    return null;
  }

  /** Copies the chunk of the last {@link feed} if it is still needed, so that the caller can reuse its memory. */
  detach(chunk: Buffer): void {
    assert(chunk.length <= PIECE_BYTES, "a detached chunk was not split");
    const queue = this.#queue;
    if (this.#chunk === chunk) {
      if (this.#at === chunk.length) this.#advance();
      else this.#chunk = copyOf(chunk);
    } else if (queue.length > 0 && queue.at(-1) === chunk) queue[queue.length - 1] = copyOf(chunk);
  }

  /** Returns a decoder that continues independently from the same position. Don't call it while a chunk awaits {@link detach}. */
  fork(): RequestDecoder {
    const fork = new RequestDecoder(this.#limits, this);
    fork.#error = this.#error;
    fork.#chunk = this.#chunk;
    fork.#text = this.#text;
    fork.#at = this.#at;
    fork.#queue = this.#queue.slice(this.#queueHead);
    fork.#queuedBytes = this.#queuedBytes;
    fork.#expect = this.#expect;
    fork.#start = this.#start;
    fork.#earlierBytes = this.#earlierBytes;
    fork.#args = this.#args.slice();
    fork.#filled = this.#filled;
    fork.#count = this.#count;
    fork.#bulkBytes = this.#bulkBytes;
    fork.#carry = copyOf(this.#carry);
    fork.#carried = this.#carried;
    fork.#carryLineEnd = this.#carryLineEnd;
    return fork;
  }

  /** Drops all buffered input. */
  discard(): void {
    this.#expect = "request";
    this.#chunk = EMPTY;
    this.#text = "";
    this.#at = 0;
    this.#start = 0;
    this.#earlierBytes = 0;
    this.#queue = [];
    this.#queueHead = 0;
    this.#queuedBytes = 0;
    this.#args = NO_ARGUMENTS;
    this.#dropCarry();
  }

  #enqueue(chunk: LatinBuffer): void {
    if (this.#chunk.length === 0) {
      this.#chunk = chunk;
      return;
    }
    this.#queue.push(chunk);
    this.#queuedBytes += chunk.length;
  }

  /** Discards the current chunk and moves to the next. Returns false if there is none. */
  #advance(): boolean {
    this.#earlierBytes += this.#chunk.length - this.#start;
    this.#start = 0;
    this.#at = 0;
    this.#text = "";
    const following = this.#queue[this.#queueHead];
    if (following === undefined) {
      this.#chunk = EMPTY;
      if (this.#queueHead > 0) {
        this.#queue = [];
        this.#queueHead = 0;
      }
      return false;
    }
    this.#queue[this.#queueHead] = EMPTY;
    this.#queueHead += 1;
    this.#queuedBytes -= following.length;
    this.#chunk = following;
    return true;
  }

  #begin(): void {
    this.#expect = this.#chunk[this.#at] === STAR ? "count" : "inline";
  }

  /** Resets the state after a request that ended just before `#at`. */
  #finish(): void {
    this.#expect = "request";
    this.#earlierBytes = 0;
    this.#start = this.#at;
  }

  /** Ends the stream with a protocol error. Returns null, so that callers can return its result. */
  #fail(problem: string): null {
    this.#error = `ERR Protocol error: ${problem}`;
    this.discard();
    return null;
  }

  // --- multibulk requests ---

  /**
   * Continues reading a multibulk request until it is complete or the chunk ends.
   *
   * {@link shortHeader} is the fast path for ordinary headers. Split, unusual and invalid headers take the slow path
   * through {@link #line}.
   */
  #multibulk(): string[] | null {
    if (this.#expect === "bulk" && !this.#bulkAcrossChunks()) return null;
    if (this.#expect === "count" && !this.#countHeader()) return null;
    const chunk = this.#chunk;
    const text = this.#textOfChunk();
    const maxBulkBytes = this.#limits.maxBulkBytes;
    // The fast path stops at the end of the chunk, or at the request size limit.
    const stop = Math.min(
      chunk.length,
      this.#start - this.#earlierBytes + this.#limits.maxRequestBytes,
    );
    const args = this.#args;
    const count = this.#count;
    let filled = this.#filled;
    let at = this.#at;
    while (filled < count) {
      const header = this.#carried === 0 ? shortHeader(text, at, DOLLAR) : -1;
      const length = header >> 4;
      const from = at + (header & 15);
      const to = from + length;
      if (header >= 0 && length <= maxBulkBytes && to + 2 <= stop) {
        args[filled] =
          length < SUBSTRING_COPIED_BELOW ? text.substring(from, to) : chunk.latin1Slice(from, to);
        filled += 1;
        at = to + 2;
        continue;
      }
      this.#at = at;
      this.#filled = filled;
      if (!this.#lengthHeader() || !this.#bulkAcrossChunks()) return null;
      filled = this.#filled;
      at = this.#at;
    }
    this.#at = at;
    this.#args = NO_ARGUMENTS;
    this.#finish();
    return args;
  }

  #textOfChunk(): string {
    if (this.#text === "") this.#text = this.#chunk.latin1Slice(0, this.#chunk.length);
    return this.#text;
  }

  /** Reads a header such as `*3␍␊`. Returns false if it is incomplete, invalid or announces no arguments. */
  #countHeader(): boolean {
    const header = this.#carried === 0 ? shortHeader(this.#textOfChunk(), this.#at, STAR) : -1;
    const fits = header >= 0 && this.#at + (header & 15) <= this.#chunk.length;
    let count = header >> 4;
    if (fits) {
      this.#at += header & 15;
    } else {
      const line = this.#line(CR, "too big mbulk count string");
      if (line === null) return false;
      count = parseInteger(line, 1);
    }
    // Redis checks INT_MAX before authentication. The order determines which error the client receives.
    if (Number.isNaN(count) || count > 0x7fffffff) {
      this.#fail("invalid multibulk length");
      return false;
    }
    if (count > UNAUTHENTICATED_ARGUMENTS_MAX && !this.authenticated) {
      this.#fail("unauthenticated multibulk length");
      return false;
    }
    if (count > this.#limits.maxArguments) {
      this.#fail("invalid multibulk length");
      return false;
    }
    if (count <= 0) {
      this.#finish();
      return false;
    }
    this.#expect = "length";
    this.#count = count;
    this.#filled = 0;
    this.#args = count <= ARGUMENTS_ALLOCATED_MAX ? new Array<string>(count) : [];
    return true;
  }

  /** Reads a header such as `$5␍␊`. Returns false if it is incomplete or invalid. */
  #lengthHeader(): boolean {
    const line = this.#line(CR, "too big bulk count string");
    if (line === null) return false;
    if (line.charCodeAt(0) !== DOLLAR) {
      // For an empty line, Redis reports the CR, printed as a space.
      const got = line === "" ? " " : line.charAt(0).replace("\n", " ");
      this.#fail(`expected '$', got '${got}'`);
      return false;
    }
    const length = parseInteger(line, 1);
    const maxBulkBytes = Math.min(this.#limits.maxBulkBytes, STRING_BYTES_MAX);
    if (Number.isNaN(length) || length < 0 || length > maxBulkBytes) {
      this.#fail("invalid bulk length");
      return false;
    }
    if (length > UNAUTHENTICATED_BULK_BYTES_MAX && !this.authenticated) {
      this.#fail("unauthenticated bulk length");
      return false;
    }
    const requestBytes = this.#earlierBytes + (this.#at - this.#start) + length + 2;
    if (requestBytes > this.#limits.maxRequestBytes) {
      this.#fail("too big request");
      return false;
    }
    this.#bulkBytes = length;
    this.#expect = "bulk";
    return true;
  }

  /** Reads a bulk string and its CRLF, which may span several chunks. Returns false while it is incomplete. */
  #bulkAcrossChunks(): boolean {
    const chunk = this.#chunk;
    const wanted = this.#bulkBytes + 2;
    const missing = wanted - this.#carried;
    const from = this.#at;
    if (chunk.length - from < missing) {
      this.#carryRest(wanted);
      return false;
    }
    this.#at = from + missing;
    if (this.#carried === 0) {
      this.#args[this.#filled] = chunk.latin1Slice(from, from + this.#bulkBytes);
    } else {
      this.#appendCarry({ to: this.#at, wanted, from });
      this.#args[this.#filled] = this.#carry.latin1Slice(0, this.#bulkBytes);
      this.#dropCarry();
    }
    this.#filled += 1;
    this.#expect = "length";
    return true;
  }

  // --- inline requests ---

  #inline(): string[] | null {
    const line = this.#line(LF, "too big inline request");
    if (line === null) return null;
    this.#finish();
    const args = splitInline(line.endsWith("\r") ? line.slice(0, -1) : line);
    if (args === null) return this.#fail("unbalanced quotes in request");
    return args.length === 0 ? null : args;
  }

  // --- tokens over several chunks ---

  /**
   * Returns the next line without its terminator, or null if it is incomplete or too long. After a CR, one more byte is
   * required and skipped.
   *
   * The length limit counts only the bytes before the terminator, so it does not depend on chunk boundaries.
   */
  #line(terminator: typeof CR | typeof LF, tooBig: string): string | null {
    const chunk = this.#chunk;
    const from = this.#at;
    const skipped = terminator === CR ? 1 : 0;
    if (this.#carryLineEnd >= 0) {
      const line = this.#carry.latin1Slice(0, this.#carryLineEnd);
      this.#dropCarry();
      this.#at = from + skipped;
      return line;
    }
    const found = chunk.indexOf(terminator, from);
    const end = found < 0 ? chunk.length : found;
    if (this.#carried + end - from > REQUEST_LINE_BYTES_MAX) return this.#fail(tooBig);
    if (found < 0 || found + 1 + skipped > chunk.length) {
      if (found >= 0) this.#carryLineEnd = this.#carried + found - from;
      this.#carryRest(REQUEST_LINE_BYTES_MAX + 1);
      return null;
    }
    this.#at = found + 1 + skipped;
    const rest = chunk.latin1Slice(from, found);
    if (this.#carried === 0) return rest;
    const line = this.#carry.latin1Slice(0, this.#carried) + rest;
    this.#dropCarry();
    return line;
  }

  /** Saves the rest of the chunk as part of an incomplete token of at most `wanted` bytes. */
  #carryRest(wanted: number): void {
    const to = this.#chunk.length;
    this.#appendCarry({ from: this.#at, to, wanted });
    this.#at = to;
  }

  /**
   * Appends part of the chunk to the incomplete token. The buffer doubles as bytes arrive, up to `wanted`, so a client
   * cannot allocate memory just by announcing a large size.
   */
  #appendCarry({ from, to, wanted }: { from: number; to: number; wanted: number }): void {
    const size = this.#carried + to - from;
    if (size > this.#carry.length) {
      const roomy = Math.min(wanted, Math.max(size, this.#carry.length * 2, CARRY_BYTES_MIN));
      const larger = Buffer.allocUnsafe(Math.max(size, roomy)) as LatinBuffer;
      this.#carry.copy(larger, 0, 0, this.#carried);
      this.#carry = larger;
    }
    this.#chunk.copy(this.#carry, this.#carried, from, to);
    this.#carried = size;
  }

  #dropCarry(): void {
    this.#carry = EMPTY;
    this.#carried = 0;
    this.#carryLineEnd = -1;
  }
}

/** Avoids Node's buffer pool, where a few waiting bytes would keep a whole slab alive. */
function copyOf(chunk: Buffer): LatinBuffer {
  const copy = Buffer.alloc(chunk.length) as LatinBuffer;
  copy.set(chunk);
  return copy;
}

/**
 * Parses a header of one to four digits. Returns `value << 4 | header length`, or -1 for any other input. The result is
 * packed into one number, because allocating an object would cost more than the parsing.
 */
function shortHeader(text: string, at: number, kind: number): number {
  if (text.charCodeAt(at) !== kind) return -1;
  let number = text.charCodeAt(at + 1) - 48;
  // A leading zero is valid only in "0". Reading past the end gives NaN, which fails the comparison.
  if (!(number >= 0 && number <= 9)) return -1;
  const digitsEnd = number === 0 ? at + 2 : at + 5;
  for (let cursor = at + 2; ; cursor += 1) {
    const code = text.charCodeAt(cursor);
    if (code === CR) return (number << 4) | (cursor + 2 - at);
    const digit = code - 48;
    if (cursor >= digitsEnd || !(digit >= 0 && digit <= 9)) return -1;
    number = number * 10 + digit;
  }
}
