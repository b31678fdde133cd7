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
  let bytes = ITEM_BYTES;
  const open = [reply];
  for (let next = open.pop(); next !== undefined && bytes <= bytesMax; next = open.pop()) {
    bytes += contentBytes(next, open, bytesMax - bytes);
  }
  return bytes;
}

/** Returns the size of a reply without its own overhead, and without the contents of the items that it adds to `open`. */
function contentBytes(reply: Reply & object, open: (Reply & object)[], bytesMax: number): number {
  if (isArray(reply)) return itemsBytes(reply, open, bytesMax);
  switch (reply.kind) {
    case "status":
    case "error":
    case "verbatim":
      return reply.text.length;
    case "map": {
      let bytes = 0;
      for (const entry of reply.entries) {
        bytes += itemBytes(entry[0], open) + itemBytes(entry[1], open);
        if (bytes > bytesMax) break;
      }
      return bytes;
    }
    case "set":
    case "push":
      return itemsBytes(reply.items, open, bytesMax);
    case "nil-array":
    case "double":
    case "boolean":
      return 0;
  }
}

function itemsBytes(items: readonly Reply[], open: (Reply & object)[], bytesMax: number): number {
  let bytes = 0;
  for (const item of items) {
    bytes += itemBytes(item, open);
    if (bytes > bytesMax) break;
  }
  return bytes;
}

function itemBytes(item: Reply, open: (Reply & object)[]): number {
  if (typeof item === "string") return ITEM_BYTES + item.length;
  if (typeof item === "object" && item !== null) open.push(item);
  return ITEM_BYTES;
}

/** `Array.isArray` that narrows a readonly array too. */
function isArray(reply: object): reply is readonly Reply[] {
  return Array.isArray(reply);
}
