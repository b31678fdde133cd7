/**
 * Encodes replies as RESP2 or RESP3.
 *
 * | reply | RESP2 | RESP3 |
 * |---|---|---|
 * | `null` | `$-1` | `_` |
 * | number, bigint within 64 bits | `:1` | `:1` |
 * | bigint beyond | bulk | `(1…` |
 * | string | bulk `$3␍␊abc` | the same |
 * | array | `*2` | the same |
 * | status, error | `+text`, `-text` | the same |
 * | nil-array | `*-1` | `_` |
 * | map | flat array | `%1` |
 * | set | array | `~2` |
 * | double | bulk | `,1.5` |
 * | boolean | `:1`, `:0` | `#t`, `#f` |
 * | verbatim | bulk | `=7␍␊txt:abc` |
 * | push | array | `>2` |
 *
 * A {@link ReplyWriter} collects the replies for one connection. {@link ReplyWriter.take} returns its buffer
 * without copying, and the buffer is never reused, because the socket may read it much later. An idle
 * connection holds no buffer. Small buffers come from Node's shared pool, so allocating a new one for each
 * write is cheap.
 */
import { assert, present, unreachable } from "../base/assert.ts";
import { cText } from "../base/encoding/bytes.ts";
import type { Reply } from "../base/reply.ts";
import { OK } from "../base/reply.ts";
import { formatDouble } from "./double.ts";
import type { LatinBuffer } from "./latin-buffer.ts";

/** The version of the protocol a connection speaks. */
export type Protocol = 2 | 3;

const CR = 13;
const LF = 10;
const SPACE = 32;
const ZERO = 48;
const COLON = 58;
const DOLLAR = 36;
const STAR = 42;
const PLUS = 43;
const MINUS = 45;

/** The initial buffer size, which fits one or two short replies. */
const BLOCK_BYTES_MIN = 128;

/** Limits the initial buffer size, so that one large reply does not make later buffers large. */
const BLOCK_BYTES_MAX = 16 * 1024;

/** Room for any header, or for the header and the final CRLF of a bulk string. */
const OVERHEAD_BYTES = 24;

/** Up to this length, a loop is faster than calling `latin1Write`. */
const LOOP_CHARACTERS_MAX = 20;

const EMPTY = Buffer.alloc(0) as LatinBuffer;

/** The items of a map are its entries, and `next` then counts keys and values. */
interface OpenAggregate {
  readonly items: readonly Reply[];
  readonly isMap: boolean;
  next: number;
}

/** Encodes replies into a growing buffer. */
export class ReplyWriter {
  #block: LatinBuffer = EMPTY;
  #length = 0;
  #firstBlockBytes = BLOCK_BYTES_MIN;

  /** The stack of partly written aggregates, outermost first. Empty between replies. */
  readonly #open: OpenAggregate[] = [];

  /** Bytes written since the last {@link take}. */
  get length(): number {
    return this.#length;
  }

  /** Appends one reply. */
  write(reply: Reply, protocol: Protocol): void {
    if (this.#frequent(reply, protocol)) return;
    this.#rare(reply, protocol);
    this.#finishAggregates(protocol);
  }

  /** Appends an already encoded reply, so that a reply to many connections is encoded only once. */
  copy(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#block.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** Drops everything after the first `length` bytes, including a reply whose encoding has thrown. */
  cut(length: number): void {
    this.#length = length;
    this.#open.length = 0;
  }

  /** Returns the written bytes, which may be none, and resets the writer. The caller owns the returned buffer. */
  take(): Buffer {
    const bytes = this.#block.subarray(0, this.#length);
    // The next batch of replies is likely to have a similar size.
    this.#firstBlockBytes = Math.min(BLOCK_BYTES_MAX, Math.max(BLOCK_BYTES_MIN, this.#length));
    this.#block = EMPTY;
    this.#length = 0;
    return bytes;
  }

  /** Writes the reply if it has one of the most common types. Returns false otherwise. */
  #frequent(reply: Reply, protocol: Protocol): reply is string | number | null {
    if (typeof reply === "string") this.#bulk(reply);
    else if (typeof reply === "number") this.#integer(reply);
    else if (reply === null) this.#ascii(protocol === 2 ? "$-1\r\n" : "_\r\n");
    else if (reply === OK) this.#ascii("+OK\r\n");
    else return false;
    return true;
  }

  /** Writes any other reply. An aggregate may leave its remaining items on the stack. */
  #rare(reply: Exclude<Reply, string | number | null>, protocol: Protocol): void {
    if (typeof reply === "bigint") {
      this.#bigInteger(reply, protocol);
      return;
    }
    if (isArray(reply)) {
      this.#aggregate(STAR, reply, protocol);
      return;
    }
    switch (reply.kind) {
      case "status":
        this.#line(PLUS, reply.text);
        return;
      case "error":
        this.#line(MINUS, reply.text);
        return;
      case "nil-array":
        this.#ascii(protocol === 2 ? "*-1\r\n" : "_\r\n");
        return;
      case "map":
        if (protocol === 3 && reply.pairs === true) {
          this.#aggregate(STAR, reply.entries, protocol);
          return;
        }
        if (protocol === 2) this.#header(STAR, reply.entries.length * 2);
        else this.#header(0x25, reply.entries.length);
        this.#open.push({ items: reply.entries, isMap: true, next: 0 });
        return;
      case "set":
        this.#aggregate(protocol === 2 ? STAR : 0x7e, reply.items, protocol);
        return;
      case "push":
        this.#aggregate(protocol === 2 ? STAR : 0x3e, reply.items, protocol);
        return;
      case "double":
        if (protocol === 2) this.#bulk(formatDouble(reply.value));
        else this.#line(0x2c, formatDouble(reply.value));
        return;
      case "boolean":
        if (protocol === 2) this.#integer(reply.value ? 1 : 0);
        else this.#ascii(reply.value ? "#t\r\n" : "#f\r\n");
        return;
      case "verbatim":
        this.#verbatim(reply.format, reply.text, protocol);
        return;
      default:
        unreachable(reply);
    }
  }

  #aggregate(type: number, items: readonly Reply[], protocol: Protocol): void {
    this.#header(type, items.length);
    let next = 0;
    while (next < items.length && this.#frequent(items[next] ?? null, protocol)) next += 1;
    if (next < items.length) this.#open.push({ items, isMap: false, next });
  }

  /**
   * Writes the items of the aggregates on the stack, innermost first. It avoids recursion, because a script can return
   * tables of any depth, and a stack overflow would crash the process.
   */
  #finishAggregates(protocol: Protocol): void {
    const open = this.#open;
    while (open.length > 0) {
      const frame = present(open.pop(), "an open aggregate");
      const { items, isMap } = frame;
      const end = isMap ? 2 * items.length : items.length;
      for (let next = frame.next; next < end; next += 1) {
        const item =
          (isMap ? (items[next >> 1] as readonly Reply[])[next & 1] : items[next]) ?? null;
        if (this.#frequent(item, protocol)) continue;
        // The item may be a nested aggregate, so save the position and resume after it.
        frame.next = next + 1;
        open.push(frame);
        this.#rare(item, protocol);
        break;
      }
    }
  }

  #integer(value: number): void {
    assert(Number.isSafeInteger(value), "a number in a reply is a safe integer");
    this.#header(COLON, value);
  }

  #bigInteger(value: bigint, protocol: Protocol): void {
    const text = String(value);
    if (value === BigInt.asIntN(64, value)) this.#line(COLON, text);
    else if (protocol === 2) this.#bulk(text);
    else this.#line(0x28, text);
  }

  #verbatim(format: string, text: string, protocol: Protocol): void {
    if (protocol === 2) {
      this.#bulk(text);
      return;
    }
    this.#header(0x3d, text.length + 4);
    // A script may return any format. Like Redis, cut it at a NUL or after three bytes, and pad it with spaces.
    this.#ascii(`${cText(format, 3).padEnd(3)}:`);
    this.#ascii(text);
    this.#ascii("\r\n");
  }

  #bulk(text: string): void {
    this.#reserve(text.length + OVERHEAD_BYTES);
    const block = this.#block;
    const start = writeHeader(block, this.#length, DOLLAR, text.length);
    this.#length = endLine(block, writeText(block, start, text));
  }

  /** Writes a type byte, an integer and CRLF. */
  #header(type: number, value: number): void {
    this.#reserve(value >= 0 && value <= 99 ? 5 : OVERHEAD_BYTES);
    this.#length = writeHeader(this.#block, this.#length, type, value);
  }

  /** Writes a type byte, a line of text and CRLF. CR and LF in the text become spaces. */
  #line(type: number, text: string): void {
    this.#reserve(text.length + 3);
    const block = this.#block;
    let at = this.#length;
    block[at++] = type;
    for (let index = 0; index < text.length; index += 1) {
      const code = text.charCodeAt(index);
      block[at++] = code === CR || code === LF ? SPACE : code;
    }
    this.#length = endLine(block, at);
  }

  #ascii(text: string): void {
    this.#reserve(text.length);
    this.#length = writeText(this.#block, this.#length, text);
  }

  /** Makes room for `bytes` more. The buffer doubles, so each byte is copied less than twice on average. */
  #reserve(bytes: number): void {
    const wanted = this.#length + bytes;
    if (wanted <= this.#block.length) return;
    const size = Math.max(wanted, this.#block.length * 2, this.#firstBlockBytes);
    const larger = Buffer.allocUnsafe(size) as LatinBuffer;
    if (this.#length > 0) this.#block.copy(larger, 0, 0, this.#length);
    this.#block = larger;
  }
}

/** Encodes a single reply. */
export function encodeReply(reply: Reply, protocol: Protocol): Buffer {
  const writer = new ReplyWriter();
  writer.write(reply, protocol);
  return writer.take();
}

// These functions need enough room in `block`, and return the offset after the written bytes.

function writeHeader(block: LatinBuffer, start: number, type: number, value: number): number {
  let at = start;
  block[at++] = type;
  if (value < 0 || value > 99) return endLine(block, writeText(block, at, String(value)));
  if (value > 9) block[at++] = ZERO + Math.trunc(value / 10);
  block[at++] = ZERO + (value % 10);
  return endLine(block, at);
}

/** Writes the low byte of each character. */
function writeText(block: LatinBuffer, start: number, text: string): number {
  const { length } = text;
  if (length > LOOP_CHARACTERS_MAX) return start + block.latin1Write(text, start, length);
  for (let index = 0; index < length; index += 1) block[start + index] = text.charCodeAt(index);
  return start + length;
}

function endLine(block: LatinBuffer, at: number): number {
  block[at] = CR;
  block[at + 1] = LF;
  return at + 2;
}

/** `Array.isArray` that narrows a readonly array too. */
function isArray(reply: object): reply is readonly Reply[] {
  return Array.isArray(reply);
}
