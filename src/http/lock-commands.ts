/** Builds the arguments of lock commands and reads their replies, for the HTTP routes. */
import { toBytes } from "../config/values.ts";
import type { ClientReply } from "../resp/reply-parser.ts";
import { badRequest } from "./problem.ts";

export function given(name: string, value: string | number | undefined): string[] {
  return value === undefined ? [] : [name, toBytes(String(value))];
}

export interface Numbered {
  readonly sequenceId?: string;
  readonly sequenceNumber?: number;
}

/** Returns the SEQ option, if the request is numbered. */
export function sequenceOf({ sequenceId, sequenceNumber }: Numbered): string[] {
  if ((sequenceId === undefined) !== (sequenceNumber === undefined)) {
    throw badRequest("sequenceId and sequenceNumber must be given together");
  }
  return sequenceId === undefined ? [] : ["SEQ", toBytes(sequenceId), String(sequenceNumber)];
}

export function listOf(reply: ClientReply): readonly ClientReply[] {
  return Array.isArray(reply) ? (reply as readonly ClientReply[]) : [];
}

export function fieldOf(reply: ClientReply, name: string): unknown {
  if (reply === null || typeof reply !== "object" || !("kind" in reply)) return undefined;
  return reply.kind === "map" ? reply.entries.find(([each]) => each === name)?.[1] : undefined;
}
