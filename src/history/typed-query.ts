/** Converts a query as users type it, on the command line or in a URL, into the arguments of LOCK.HISTORY. */
import type { HistoryAnswer } from "../base/history-query.ts";
import { toBytes } from "../config/values.ts";
import { originalBytes } from "./stored-text.ts";
import { parseTime, QueryError, type TimeContext } from "./times.ts";

export interface TypedQuery {
  readonly key?: string | undefined;
  readonly owner?: string | undefined;
  readonly search?: string | undefined;
  /** True if the key, the owner and the search are written as answers show them, with `\xNN` for a byte. */
  readonly escaped?: boolean | undefined;
  readonly from?: string | undefined;
  readonly to?: string | undefined;
  readonly at?: string | undefined;
  /** Event kinds, separated by commas. */
  readonly kinds?: string | undefined;
  readonly holds?: boolean | undefined;
  readonly db?: number | undefined;
  readonly tenant?: string | undefined;
  readonly cluster?: string | undefined;
  readonly count?: number | undefined;
  readonly cursor?: string | undefined;
}

/** Throws a {@link QueryError} for invalid text. The command checks which options can be combined. */
export function historyCommand(query: TypedQuery, context: TimeContext): string[] {
  const timeOf = (text: string | undefined, role: Partial<TimeContext> = {}): number | undefined =>
    text === undefined ? undefined : parseTime(text, { ...context, ...role });
  const from = timeOf(query.from, { isStart: true });
  const { db, tenant, cluster, count, cursor, kinds } = query;
  const times = { from, to: timeOf(query.to, { afterMs: from }), at: timeOf(query.at) };
  const args = ["LOCK.HISTORY", ...(query.holds === true ? ["HOLDS"] : [])];
  for (const [name, value] of Object.entries({
    ...times,
    db,
    tenant,
    cluster,
    count,
    cursor,
    kinds,
  })) {
    if (value !== undefined) args.push(name, toBytes(String(value)));
  }
  for (const name of ["key", "owner", "search"] as const) {
    const text = query[name];
    if (text === undefined) continue;
    const bytes = query.escaped === true ? originalBytes(text) : toBytes(text);
    if (bytes === null) throw new QueryError(`the ${name} is shortened; give it in full`);
    args.push(name, bytes);
  }
  return args;
}

/** Decodes the reply to LOCK.HISTORY. */
export function readAnswer(bytes: string): HistoryAnswer {
  return JSON.parse(Buffer.from(bytes, "latin1").toString("utf8")) as HistoryAnswer;
}
