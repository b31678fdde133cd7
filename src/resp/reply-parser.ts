/** Parses server replies on the client side: RESP2, plus RESP3 maps and nulls. Strings are latin-1. */
import type { ErrorReply, MapReply } from "../base/reply.ts";
import { errorReply } from "../base/reply.ts";

/** A parsed reply. Status replies become strings. */
export type ClientReply = null | number | string | ErrorReply | MapReply | readonly ClientReply[];

/** A larger reply is treated as malformed. */
export const CLIENT_REPLY_BYTES_MAX = 64 * 1024 * 1024;
const DEPTH_MAX = 16;

/** Returns the first reply in `text` and its end offset, or null if the reply is incomplete. */
export function parseReply(
  text: string,
  start = 0,
  depth = 0,
): { readonly reply: ClientReply; readonly end: number } | null | "malformed" {
  const lineEnd = text.indexOf("\r\n", start);
  if (lineEnd < 0) return null;
  const line = text.slice(start + 1, lineEnd);
  const next = lineEnd + 2;
  switch (text.charAt(start)) {
    case "+":
      return { reply: line, end: next };
    case "-":
      return { reply: errorReply(line), end: next };
    case "_":
      return { reply: null, end: next };
    case ":":
      return integer(line) === null ? "malformed" : { reply: Number(line), end: next };
    case "$": {
      const length = integer(line);
      if (length === null || length < -1 || length > CLIENT_REPLY_BYTES_MAX) return "malformed";
      if (length === -1) return { reply: null, end: next };
      const end = next + length + 2;
      return text.length < end ? null : { reply: text.slice(next, next + length), end };
    }
    case "*":
      return parseList(text, { count: integer(line), start: next, depth });
    case "%": {
      const count = integer(line);
      const list = parseList(text, {
        count: count === null ? null : 2 * count,
        start: next,
        depth,
      });
      if (list === null || list === "malformed") return list;
      return { reply: mapOf(list.reply as readonly ClientReply[]), end: list.end };
    }
    default:
      return "malformed";
  }
}

function mapOf(flat: readonly ClientReply[]): MapReply {
  const entries: [ClientReply, ClientReply][] = [];
  for (let index = 0; index < flat.length; index += 2) {
    entries.push([flat[index] ?? null, flat[index + 1] ?? null]);
  }
  return { kind: "map", entries };
}

function parseList(
  text: string,
  {
    count,
    start,
    depth,
  }: { readonly count: number | null; readonly start: number; readonly depth: number },
): ReturnType<typeof parseReply> {
  if (count === -1) return { reply: null, end: start };
  if (count === null || count < 0 || depth === DEPTH_MAX) return "malformed";
  const items: ClientReply[] = [];
  let end = start;
  while (items.length < count) {
    const item = parseReply(text, end, depth + 1);
    if (item === null || item === "malformed") return item;
    items.push(item.reply);
    end = item.end;
  }
  return { reply: items, end };
}

export function isErrorReply(reply: ClientReply): reply is ErrorReply {
  return typeof reply === "object" && reply !== null && "kind" in reply && reply.kind === "error";
}

/** RESP integers have 64 bits. Values above 2^53 are rounded, but leases and counts stay below that. */
function integer(line: string): number | null {
  return /^-?[0-9]{1,19}$/.test(line) ? Number(line) : null;
}
