/**
 * SCAN, KEYS, RANDOMKEY and DBSIZE. They cover all groups, but on the Cluster port only the node's advertised
 * slots.
 */
import type { SlotRange } from "../../base/slots/hash-slot.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { namesInRange, pagesInRange, reportedSlots } from "../redis/advertised-slots.ts";
import { isWord, parseInteger } from "../arguments.ts";
import { END_OF_CURSOR, parseCursor, planPage } from "../cursor.ts";
import * as errors from "../error-replies.ts";
import type { EveryGroupPlan, Plan } from "../plan.ts";
import { answer, firstError, inScript, mergeSum } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";

/** The default and the maximum value of SCAN's COUNT option. */
const COUNT_DEFAULT = 10;
const COUNT_MAX = 2 ** 31 - 1;

interface Filters {
  readonly count: number;
  readonly match: string | null;
  readonly type: string | null;
}

/** Parses the COUNT, MATCH and TYPE options. `args` must contain only options. */
export function parseFilters(args: readonly string[]): Filters | ErrorReply {
  let count = COUNT_DEFAULT;
  let match: string | null = null;
  let type: string | null = null;
  for (let index = 0; index < args.length; index += 2) {
    const option = args[index] ?? "";
    const value = args[index + 1];
    if (value === undefined) return errors.SYNTAX_ERROR;
    if (isWord(option, "count")) {
      const parsed = parseInteger(value);
      if (parsed === null) return errors.NOT_AN_INTEGER;
      if (parsed < 1) return errors.SYNTAX_ERROR;
      count = parsed > COUNT_MAX ? COUNT_MAX : Number(parsed);
    } else if (isWord(option, "match")) {
      match = value === "*" ? null : value;
    } else if (isWord(option, "type")) {
      type = value.toLowerCase();
    } else {
      return errors.SYNTAX_ERROR;
    }
  }
  return { count, match, type };
}

function planScan(args: readonly string[], db: number, server: ServerPort | null): Plan {
  const place = parseCursor(args[1] ?? "", server?.groups ?? 1);
  if (place !== null && "kind" in place) return answer(place);
  const filters = parseFilters(args.slice(2));
  if ("text" in filters) return answer(filters);
  if (place === null) return answer(END_OF_CURSOR);
  return planPage({ kind: "scan", db, cursor: 0, ...filters }, place, server);
}

function planKeys(
  pattern: string,
  db: number,
  ranges: readonly SlotRange[] | null,
): EveryGroupPlan {
  return {
    kind: "every-group",
    operation: {
      kind: "scan",
      db,
      cursor: 0,
      count: Number.MAX_SAFE_INTEGER,
      match: pattern === "*" ? null : pattern,
      type: null,
    },
    merge: (replies) => namesInRange(mergeKeys(replies), ranges),
  };
}

function mergeKeys(replies: readonly Reply[]): Reply {
  const all: Reply[] = [];
  for (const reply of replies) {
    if (!Array.isArray(reply)) continue;
    const [, keys] = reply as readonly Reply[];
    if (Array.isArray(keys)) for (const key of keys as readonly Reply[]) all.push(key);
  }
  return firstError(replies) ?? all;
}

function planRandomKey(db: number, pick: number, chosen: number): Plan {
  return {
    kind: "every-group",
    operation: { kind: "randomkey", db, pick },
    // Hash slots spread keys evenly, so all non-empty groups get the same weight.
    merge: (replies) => {
      const keys = replies.filter((reply) => reply !== null);
      return firstError(replies) ?? keys[chosen % Math.max(keys.length, 1)] ?? null;
    },
  };
}

function planDatabaseSize(db: number): Plan {
  return { kind: "every-group", operation: { kind: "dbsize", db, pick: 0 }, merge: mergeSum };
}

/**
 * Limits a command to a range of hash slots. Inside a transaction it lists the keys, because it cannot query
 * other groups.
 */
function planInRange(
  keys: EveryGroupPlan,
  read: (done: (reply: Reply) => void) => void,
  fromKeys: (keys: readonly Reply[]) => Reply,
): Plan {
  const merge = (replies: readonly Reply[]): Reply => {
    const found = keys.merge(replies);
    return Array.isArray(found) ? fromKeys(found as readonly Reply[]) : found;
  };
  return { kind: "local-read", read, inTransaction: { ...keys, merge } };
}

function planReportedRandomKey(session: Session, server: ServerPort): Plan {
  const { db } = session;
  const ranges = reportedSlots(session, server);
  if (ranges === null) return planRandomKey(db, server.random(), server.random());
  return planInRange(
    planKeys("*", db, ranges),
    (done) => server.slots.randomKey(db, ranges, done),
    (keys) => keys[server.random() % Math.max(keys.length, 1)] ?? null,
  );
}

function planReportedSize(session: Session, server: ServerPort): Plan {
  const { db } = session;
  const ranges = reportedSlots(session, server);
  if (ranges === null) return planDatabaseSize(db);
  return planInRange(
    planKeys("*", db, ranges),
    (done) => server.slots.countKeys(db, ranges, done),
    (keys) => keys.length,
  );
}

const PATTERN = { name: "pattern", type: "pattern" } as const;

export const scanSpecs: readonly CommandSpec[] = [
  {
    name: "scan",
    arity: -2,
    onSwitch: "plain",
    allowed: ["tenant"],
    flags: ["readonly"],
    tips: ["nondeterministic_output", "request_policy:special"],
    group: "generic",
    summary: "Iterates over the keys of a database in batches",
    since: "2.8.0",
    complexity: "O(1) per call, O(N) for all keys",
    history: [["6.0.0", "Option TYPE."]],
    arguments: [
      { name: "cursor", type: "integer" },
      { ...PATTERN, token: "MATCH", optional: true },
      { name: "count", type: "integer", token: "COUNT", optional: true },
      { name: "type", type: "string", token: "TYPE", optional: true, since: "6.0.0" },
    ],
    plan: (args, session, server) =>
      pagesInRange(planScan(args, session.db, server), reportedSlots(session, server)),
    script: (args, db) => inScript(planScan(args, db, null)),
  },
  {
    name: "keys",
    arity: 2,
    onSwitch: "plain",
    allowed: ["tenant"],
    flags: ["readonly"],
    categories: ["keyspace", "dangerous"],
    tips: ["request_policy:all_shards", "nondeterministic_output_order"],
    group: "generic",
    summary:
      "Returns all keys that match a pattern. Prefer SCAN, which does not block other clients",
    since: "1.0.0",
    complexity: "O(N) in the number of keys of the database",
    arguments: [PATTERN],
    plan: ([, pattern = ""], session, server) =>
      planKeys(pattern, session.db, reportedSlots(session, server)),
    script: ([, pattern = ""], db) => inScript(planKeys(pattern, db, null)),
  },
  {
    name: "randomkey",
    arity: 1,
    onSwitch: "plain",
    allowed: ["tenant"],
    flags: ["readonly"],
    tips: ["request_policy:all_shards", "nondeterministic_output"],
    group: "generic",
    summary: "Returns a random key",
    since: "1.0.0",
    complexity: "O(1)",
    plan: (_, session, server) => planReportedRandomKey(session, server),
    // All replicas must find the same key, so a script always gets the first.
    script: (_, db) => inScript(planRandomKey(db, 0, 0)),
  },
  {
    name: "dbsize",
    arity: 1,
    onSwitch: "plain",
    allowed: ["tenant"],
    flags: ["readonly", "fast"],
    categories: ["keyspace"],
    tips: ["request_policy:all_shards", "response_policy:agg_sum"],
    group: "server",
    summary: "Counts the keys of the database",
    since: "1.0.0",
    complexity: "O(1)",
    plan: (_, session, server) => planReportedSize(session, server),
    script: (_, db) => inScript(planDatabaseSize(db)),
  },
];
