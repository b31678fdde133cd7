/**
 * The two ways in which requests and responses write byte strings. Plain UTF-8 cannot name every key, so `escaped=true`
 * selects the notation of the lock history, which can.
 */
import { toBytes } from "../config/values.ts";
import { escapedText, originalBytes } from "../history/stored-text.ts";
import { textOf } from "./json.ts";
import { badRequest } from "./problem.ts";

export interface Notation {
  readonly bytes: (text: string) => string;
  readonly text: (bytes: string) => string;
}

const PLAIN: Notation = { bytes: toBytes, text: textOf };

const ESCAPED: Notation = {
  bytes: (text) => {
    const bytes = originalBytes(text);
    if (bytes === null) throw badRequest("a key or owner is shortened; give it in full");
    return bytes;
  },
  text: escapedText,
};

export function notationOf(query: unknown): Notation {
  return (query as { readonly escaped?: unknown }).escaped === true ? ESCAPED : PLAIN;
}
