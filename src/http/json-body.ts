/** Reads a request body as JSON without losing information: bytes must be UTF-8, and numbers keep their digits. */
import type { FastifyInstance, FastifyRequest } from "fastify";
import { badRequest, ProblemError, type Problem } from "./problem.ts";

/** A number as the client wrote it. `JSON.parse` would round 64-bit ids, so that different owners become equal. */
export class NumberLiteral {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

const UTF8 = new TextDecoder("utf-8", { fatal: true });

/** In valid JSON this matches every string and every number, and nothing inside a string. */
const STRING_OR_NUMBER = /"(?:[^"\\]|\\.)*"|-?[0-9][0-9.eE+-]*/g;

/** True if the request declares a JSON body. */
export function declaresJson({ headers }: FastifyRequest): boolean {
  return /^\s*application\/json\s*(;|$)/i.test(headers["content-type"] ?? "");
}

/** The error for a body that is not declared as JSON. */
export function unsupportedMediaType({ headers }: FastifyRequest): Problem {
  const type = headers["content-type"];
  const found = type === undefined ? "is missing" : `is ${JSON.stringify(type)}`;
  const detail = `the Content-Type header ${found}; send the body as application/json`;
  return { status: 415, code: "ERR", detail };
}

/** Replaces Fastify's body parsers. An empty body counts as no body, whatever its media type. */
export function parseBodies(routes: FastifyInstance): void {
  routes.removeAllContentTypeParsers();
  routes.addContentTypeParser(
    "*",
    { parseAs: "buffer" },
    async (request: FastifyRequest, bytes: Buffer) => {
      if (bytes.length === 0 || request.is404) return undefined;
      if (!declaresJson(request)) throw new ProblemError(unsupportedMediaType(request));
      return parseJson(bytes);
    },
  );
}

/** Parses JSON. Each number that is a field of the top-level object becomes a {@link NumberLiteral}. */
function parseJson(bytes: Buffer): unknown {
  let text: string;
  let parsed: unknown;
  try {
    text = UTF8.decode(bytes);
    parsed = JSON.parse(text);
  } catch (thrown) {
    const cause = thrown instanceof SyntaxError ? `JSON: ${thrown.message}` : "UTF-8";
    throw badRequest(`the request body is not valid ${cause}`);
  }
  if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) return parsed;
  // Node 20 gives a reviver no access to the source text, so parse again with the numbers quoted.
  const quoted = text.replace(STRING_OR_NUMBER, (token) =>
    token.startsWith('"') ? token : `"${token}"`,
  );
  const literals = new Map(Object.entries(JSON.parse(quoted) as Record<string, unknown>));
  return Object.fromEntries(
    Object.entries(parsed).map(([name, value]: [string, unknown]) => [
      name,
      typeof value === "number" ? new NumberLiteral(String(literals.get(name))) : value,
    ]),
  );
}
