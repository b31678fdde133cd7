/** Converts replies to JSON: maps become objects with camelCase names, and bytes become text. */
import { isUtf8 } from "node:buffer";
import type { ClientReply } from "../resp/reply-parser.ts";

export type Json =
  | null
  | number
  | boolean
  | string
  | readonly Json[]
  | { readonly [name: string]: Json };

/** Decodes valid UTF-8. Other bytes are returned as one character each. */
export function textOf(bytes: string): string {
  const buffer = Buffer.from(bytes, "latin1");
  // Not TextDecoder: it drops a leading U+FEFF, so that two keys would be listed under one name.
  return isUtf8(buffer) ? buffer.toString("utf8") : bytes;
}

export function toJson(reply: ClientReply, decode = textOf): Json {
  if (reply === null || typeof reply === "number") return reply;
  if (typeof reply === "string") return decode(reply);
  if (!("kind" in reply)) return reply.map((item) => toJson(item, decode));
  if (reply.kind === "error") return reply.text;
  return Object.fromEntries(
    reply.entries.map(([name, value]) => [
      camelCase(String(name)),
      toJson(value as ClientReply, decode),
    ]),
  );
}

/** Converts `remaining-ms` to `remainingMs`. */
function camelCase(name: string): string {
  return name.replace(/-([a-z])/g, (_, letter: string) => letter.toUpperCase());
}
