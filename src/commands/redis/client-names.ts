/** Validates client names. A name may not contain spaces, because spaces separate the fields of CLIENT LIST. */
import { CLIENT_NAME_BYTES_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import * as errors from "../error-replies.ts";

/** True when all bytes are printable ASCII without space. */
export function isPrintable(text: string): boolean {
  for (let index = 0; index < text.length; index += 1) {
    const code = text.charCodeAt(index);
    if (code < 33 || code > 126) return false;
  }
  return true;
}

/**
 * Returns an error if the client name is invalid, or null. An empty name is valid and clears the
 * name.
 */
export function nameError(name: string): ErrorReply | null {
  const tooLong = nameLengthError(name);
  if (tooLong !== null || isPrintable(name)) return tooLong;
  return errors.notPrintable("Client names");
}

/** Returns an error if a client or library name is too long, or null. */
export function nameLengthError(name: string): ErrorReply | null {
  if (name.length <= CLIENT_NAME_BYTES_MAX) return null;
  return errors.overLimit("a client name", name.length, CLIENT_NAME_BYTES_MAX);
}
