/**
 * Converts byte strings to text that every database and terminal accepts, and that keeps different strings different.
 *
 * Printable UTF-8 is unchanged. A backslash is doubled, and any other byte becomes `\xNN`.
 */
import { createHash } from "node:crypto";
import type { HistoryEvent } from "../base/history-sink.ts";
import { HISTORY_STORED_BYTES_MAX } from "../base/limits.ts";

const PLAIN = /^[\x20-\x5b\x5d-\x7e]*$/;

/** One well-formed multi-byte UTF-8 sequence (RFC 3629), or else one byte that needs an escape. */
const SPECIAL =
  /[\xc2-\xdf][\x80-\xbf]|(?:\xe0[\xa0-\xbf]|[\xe1-\xec\xee\xef][\x80-\xbf]|\xed[\x80-\x9f])[\x80-\xbf]|(?:\xf0[\x90-\xbf]|[\xf1-\xf3][\x80-\xbf]|\xf4[\x80-\x8f])[\x80-\xbf]{2}|[^\x20-\x5b\x5d-\x7e]/g;

/** Control characters, line separators and direction overrides could disguise the surrounding text. */
const UNPRINTABLE = /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/u;

/** A string above the limit keeps its beginning, followed by `\#` and the SHA-256 of the whole string. */
export function storedText(bytes: string): string {
  if (bytes.length > HISTORY_STORED_BYTES_MAX) {
    const digest = createHash("sha256").update(bytes, "latin1").digest("hex");
    return `${storedText(bytes.slice(0, HISTORY_STORED_BYTES_MAX))}\\#${digest}`;
  }
  return escapedText(bytes);
}

/** Returns the {@link storedText} of the event's whole key, even if the outbox has shortened it. */
export function storedKey({ key, keyDigest }: HistoryEvent): string {
  return keyDigest === undefined ? storedText(key) : `${escapedText(key)}\\#${keyDigest}`;
}

/** Like {@link storedText}, but never shortens. */
export function escapedText(bytes: string): string {
  return PLAIN.test(bytes) ? bytes : bytes.replace(SPECIAL, convert);
}

function convert(bytes: string): string {
  if (bytes === "\\") return "\\\\";
  const buffer = Buffer.from(bytes, "latin1");
  const character = buffer.toString("utf8");
  if (bytes.length > 1 && !UNPRINTABLE.test(character)) return character;
  return buffer.toString("hex").replace(/../g, "\\x$&");
}

/** Reverses {@link storedText}. Returns null if the string was shortened. */
export function originalBytes(text: string): string | null {
  let bytes = "";
  const encoded = Buffer.from(text, "utf8").toString("latin1");
  for (const [part, hex] of encoded.matchAll(/\\x([0-9a-f]{2})|\\[\\#]|[^]/g)) {
    if (part === "\\#") return null;
    bytes += hex === undefined ? part.charAt(0) : String.fromCharCode(parseInt(hex, 16));
  }
  return bytes;
}
