/** Error responses in the format of RFC 9457 (problem details). */
import type { FastifyReply } from "fastify";
import type { ErrorReply } from "../base/reply.ts";
import { ERROR_CODES } from "../commands/error-codes.ts";
import { textOf } from "./json.ts";

/** Codes that have their own status. For other codes, the status depends on whether a retry can help. */
const STATUS: ReadonlyMap<string, number> = new Map([
  ["NOAUTH", 401],
  ["DENIED", 403],
  ["NOPERM", 403],
  ["WRONGCLUSTER", 421],
  ["QUEUEFULL", 429],
  ["QUOTA", 429],
  ["UNKNOWN", 504],
  ["MISCONF", 507],
  ["OOM", 507],
]);
const BY_RETRY = { never: 400, "after-change": 409, safe: 503 } as const;

export interface Problem {
  readonly status: number;
  /** The first word of the error that a Redis client gets. */
  readonly code: string;
  /** One line. */
  readonly detail: string;
}

/** Ends a request with an error response. */
export class ProblemError extends Error {
  readonly problem: Problem;

  constructor(problem: Problem) {
    super(problem.detail);
    this.problem = problem;
  }
}

export function badRequest(detail: string): ProblemError {
  return new ProblemError({ status: 400, code: "ERR", detail });
}

export function problemOf({ text }: ErrorReply): Problem {
  const code = text.split(" ", 1)[0] ?? "";
  const known = ERROR_CODES.find((each) => each.code === code);
  return {
    status: STATUS.get(code) ?? BY_RETRY[known?.retry ?? "never"],
    code,
    detail: textOf(text.slice(code.length + 1)),
  };
}

/** Sends the error, with a Retry-After header if a retry can help. */
export async function sendProblem(reply: FastifyReply, problem: Problem): Promise<FastifyReply> {
  const { status, code, detail } = problem;
  if (status === 429 || status === 503) void reply.header("retry-after", "1");
  return reply
    .code(status)
    .type("application/problem+json")
    .send(JSON.stringify({ status, title: code, detail }));
}
