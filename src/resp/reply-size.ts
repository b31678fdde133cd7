/** Calculates the encoded size of a reply without encoding it. */
import type { Reply } from "../base/reply.ts";

/** The estimated overhead of one item: its type byte, length or number, and CRLFs. */
const ITEM_BYTES = 16;

/**
 * Estimates the encoded size of a reply, to within a few bytes per item. Counting may stop once the size exceeds
 * `bytesMax`. Like the encoder, it avoids recursion.
 */
export function replyBytes(reply: Reply, bytesMax: number): number {
  if (typeof reply === "string") return reply.length + ITEM_BYTES;
  if (typeof reply !== "object" || reply === null) return ITEM_BYTES;
  let bytes = 0;
  const open: (readonly Reply[])[] = [[reply]];
  for (let items = open.pop(); items !== undefined; items = open.pop()) {
    for (let index = 0; index < items.length; index += 1) {
      const item = items[index] ?? null;
      bytes += ITEM_BYTES;
      if (typeof item === "string") bytes += item.length;
      else if (typeof item === "object" && item !== null) bytes += openReply(item, open);
      if (bytes > bytesMax) return bytes;
    }
  }
  return bytes;
}

/** Pushes an aggregate's items onto `open`. For other replies, returns the length of their text. */
function openReply(reply: Reply & object, open: (readonly Reply[])[]): number {
  if (isArray(reply)) {
    open.push(reply);
    return 0;
  }
  switch (reply.kind) {
    case "status":
    case "error":
    case "verbatim":
      return reply.text.length;
    case "map":
      for (const entry of reply.entries) open.push(entry);
      return 0;
    case "set":
    case "push":
      open.push(reply.items);
      return 0;
    case "nil-array":
    case "double":
    case "boolean":
      return 0;
  }
}

/** `Array.isArray` that narrows a readonly array too. */
function isArray(reply: object): reply is readonly Reply[] {
  return Array.isArray(reply);
}
