/** The only RESP that the agent reads: the one-line reply to a command of its own. */
import { latin1 } from "../base/encoding/bytes.ts";

/** A longer line is cut here. It is then not a reply that the agent expects. */
const LINE_BYTES_MAX = 2048;

const LINE_FEED = 10;

export class ReplyLine {
  /** The line so far, including its terminator. */
  text = "";

  /** Returns the bytes that follow the line, or null while it is incomplete. */
  read(chunk: Uint8Array): Uint8Array | null {
    const room = LINE_BYTES_MAX - this.text.length;
    const found = chunk.subarray(0, room).indexOf(LINE_FEED);
    const end = found < 0 ? Math.min(room, chunk.length) : found + 1;
    this.text += latin1(chunk, 0, end);
    return found < 0 && end < room ? null : chunk.subarray(end);
  }
}

/** Converts a string with one character per byte. */
export function bytesOf(text: string): Uint8Array {
  return Uint8Array.from(text, (character) => character.charCodeAt(0));
}
