/** Errors as clients of HTTP expect them: RFC 9457. */
import type { FastifyReply } from "fastify";
import type { ErrorReply } from "../base/reply.ts";
import { ERROR_CODES } from "../commands/error-codes.ts";
import { textOf } from "./json.ts";

/** Codes with a status of their own; the status of others depends on whether a retry helps. */
const STATUS: Readonly<Record<string, number>> = {
  NOAUTH: 401,
  DENIED: 403,
  NOPERM: 403,
  QUEUEFULL: 429,
  QUOTA: 429,
  UNKNOWN: 504,
  MISCONF: 507,
  OOM: 507,
};
const BY_RETRY = { never: 400, "after-change": 409, safe: 503 } as const;

export interface Problem {
  readonly status: number;
  /** The first word of the error that a Redis client gets. */
  readonly code: string;
  /** One line. */
  readonly detail: string;
}

export function problemOf({ text }: ErrorReply): Problem {
  const code = text.split(" ", 1)[0] ?? "";
  const known = ERROR_CODES.find((each) => each.code === code);
  return {
    status: STATUS[code] ?? BY_RETRY[known?.retry ?? "never"],
    code,
    detail: textOf(text.slice(code.length + 1)),
  };
}

/** Sends it; one for which a retry helps says when. */
export async function sendProblem(reply: FastifyReply, problem: Problem): Promise<FastifyReply> {
  const { status, code, detail } = problem;
  if (status === 429 || status === 503) void reply.header("retry-after", "1");
  return reply
    .code(status)
    .type("application/problem+json")
    .send(JSON.stringify({ status, title: code, detail }));
}
