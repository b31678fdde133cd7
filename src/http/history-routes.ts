/** The lock history over HTTP. The route runs LOCK.HISTORY, which checks all permissions. */
import type { FastifyInstance } from "fastify";
import { HISTORY_COUNT } from "../base/history-query.ts";
import { DATABASES } from "../base/limits.ts";
import { eventsCsv, stateCsv } from "../history/csv.ts";
import { QueryError, TimeZone } from "../history/times.ts";
import { historyCommand, readAnswer, type TypedQuery } from "../history/typed-query.ts";
import * as answers from "./answers.ts";
import type { Answer } from "./command-client.ts";
import type { Json } from "./json.ts";
import { badRequest } from "./problem.ts";

interface Query extends TypedQuery {
  readonly zone?: string;
  readonly format?: "json" | "csv";
}

const text = (description: string): object => ({ type: "string", description });
const flag = (description: string): object => ({ type: "boolean", description });

const schema = {
  operationId: "getHistory",
  summary: "Get recorded lock events, or the holders and waiters of a lock at a past time",
  querystring: {
    type: "object",
    additionalProperties: false,
    properties: {
      key: text("Only this lock. Without a key or an owner, only notable events are returned."),
      owner: text("Only this owner"),
      search: text(
        "Returns the newest event of each lock whose name contains this text in any case, or matches it as a glob if it has a `*`",
      ),
      kinds: text(
        "Only these kinds among those events, separated by commas, such as `broken,revoked`",
      ),
      escaped: flag(
        "The key, the owner and the search are written as in responses, with `\\xNN` for a byte",
      ),
      from: text("The start of the period, such as `2026-03-03T03:12Z`, `2h ago` or a Unix time"),
      to: text("The end of the period, which is included"),
      at: text("Returns the holds and waiters of `key` at this time, instead of events"),
      zone: text(
        "The time zone of times without an offset, such as `Europe/Berlin`; UTC by default",
      ),
      holds: flag("The first page also has the holds of `key` that overlap the period"),
      count: { type: "integer", minimum: 1, maximum: HISTORY_COUNT.max },
      cursor: text("The cursor from the previous page"),
      db: {
        type: "integer",
        minimum: 0,
        maximum: DATABASES - 1,
        description: "Only this database; by default, 0 with a key and otherwise all",
      },
      tenant: text("Only this tenant, which need not exist any more; for administrators"),
      cluster: text("The ID of another cluster that uses the same database; for administrators"),
      format: { type: "string", enum: ["json", "csv"] },
    },
  },
  response: answers.history,
} as const;

export function historyRoutes(routes: FastifyInstance, answer: Answer): void {
  routes.get<{ Querystring: Query }>("/v1/history", { schema }, async (request, reply) => {
    const { query } = request;
    // The command selects the tenant and the database itself, because the tenant may have been
    // deleted.
    request.query = {};
    const { zone, args } = parseQuery(query);
    return answer(request, reply, async (call) => {
      const found = readAnswer(String(await call(...args)));
      if (query.format !== "csv") return { zone: zone.name, ...found } as unknown as Json;
      const codes = new Set(found.warnings.map(({ code }) => code));
      if (codes.size > 0) void reply.header("paxlock-warnings", [...codes].join(", "));
      if (found.cursor !== null) void reply.header("paxlock-cursor", found.cursor);
      void reply.type("text/csv; charset=utf-8").header("x-content-type-options", "nosniff");
      // Pages are joined into one file, and the first has the warnings about the whole period.
      const isFirst = query.cursor === undefined;
      const warnings = found.warnings.filter(({ code }) => isFirst || code === "clock");
      return (query.at === undefined ? eventsCsv : stateCsv)({ ...found, warnings }, zone);
    });
  });
}

/** Restores the plus sign in the offset of an ISO time, which arrives as a space if the time was pasted into a URL. */
function withPlusSign(time: string | undefined): string | undefined {
  return time?.replace(/^([\d-]{10}T[\d:.]+) (\d\d:?\d\d)$/, "$1+$2");
}

function parseQuery(query: Query): { readonly zone: TimeZone; readonly args: readonly string[] } {
  try {
    const zone = new TimeZone(query.zone ?? "UTC");
    const [from, to, at] = [query.from, query.to, query.at].map(withPlusSign);
    return { zone, args: historyCommand({ ...query, from, to, at }, { zone, nowMs: Date.now() }) };
  } catch (thrown) {
    throw thrown instanceof QueryError ? badRequest(thrown.message) : thrown;
  }
}
