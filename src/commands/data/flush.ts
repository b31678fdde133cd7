/** FLUSHDB, FLUSHALL: deletes every key of one database or of all, in every group. */
import { DATABASES } from "../../base/limits.ts";
import { isWord } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer, inScript, mergeOk } from "../plans.ts";
import type { CommandSpec } from "../spec.ts";
import { oneOf, token } from "../spec.ts";

/** Plans FLUSHDB or FLUSHALL. ASYNC and SYNC behave the same, because a flush never waits for memory to be freed. */
function planFlush(args: readonly string[], db: number | null): Plan {
  const option = args[1];
  if (option !== undefined) {
    const known = isWord(option, "async") || isWord(option, "sync");
    if (!known || args.length > 2) return answer(errors.SYNTAX_ERROR);
  }
  return { kind: "every-group", operation: { kind: "flush", db }, merge: mergeOk };
}

/** Returns the database that FLUSHALL empties, or null for all. Redlock ports and tenants see only their own. */
function allOf(db: number): number | null {
  return db < DATABASES ? null : db;
}

const shape = {
  arity: -1,
  flags: ["write"],
  categories: ["keyspace", "dangerous"],
  tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
  group: "server",
  since: "1.0.0",
  complexity: "O(1); rows are freed in the background",
  history: [
    ["4.0.0", "Option ASYNC."],
    ["6.2.0", "Option SYNC."],
  ],
  arguments: [
    oneOf("async", [token("ASYNC", { since: "4.0.0" }), token("SYNC", { since: "6.2.0" })], {
      optional: true,
    }),
  ],
} as const;

export const flushSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "flushdb",
    onSwitch: "tied",
    allowed: ["tenant"],
    summary: "Deletes all keys in the database, which releases its locks",
    plan: (args, session) => planFlush(args, session.db),
    script: (args, db) => inScript(planFlush(args, db)),
  },
  {
    ...shape,
    name: "flushall",
    onSwitch: "tied",
    allowed: ["tenant"],
    summary: "Deletes all keys in all databases, which releases every lock",
    plan: (args, session) => planFlush(args, allOf(session.db)),
    script: (args, db) => inScript(planFlush(args, allOf(db))),
  },
];
