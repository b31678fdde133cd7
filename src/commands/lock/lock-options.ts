/** LOCK.SETOPTIONS and LOCK.GETOPTIONS, which manage per-lock settings. */
import { EXPIRE_MS_MAX, LOCK_PERMITS_MAX, LOCK_WAITERS_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { LockPolicy } from "../../machine/locks/lock-operation.ts";
import { isWord } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { parseBounded, readOptions } from "./lock-arguments.ts";
import { DELAY, parseDelay } from "./lock-acquire-options.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { KEY, keyAt, oneOf, token } from "../spec.ts";

const OPTIONS = [
  ["limit", 1],
  ["policy", 1],
  ["maxttl", 1],
  ["delay", 1],
  ["maxwaiters", 1],
] as const;

function parseSetOptions(args: readonly string[], db: number): Parsed {
  const given = readOptions(args, 2, OPTIONS);
  if ("kind" in given) return given;
  const policy = parsePolicy(given.get("policy"));
  if (typeof policy === "object" && policy !== null) return policy;
  const limit = optional(given.get("limit"), parseLimit);
  if (typeof limit === "object" && limit !== null) return limit;
  const maxTtlMs = optional(given.get("maxttl"), parseMaxTtl);
  if (typeof maxTtlMs === "object" && maxTtlMs !== null) return maxTtlMs;
  const delayMs = optional(given.get("delay"), parseDelay);
  if (typeof delayMs === "object" && delayMs !== null) return delayMs;
  const maxWaiters = optional(given.get("maxwaiters"), parseMaxWaiters);
  if (typeof maxWaiters === "object" && maxWaiters !== null) return maxWaiters;
  const key = args[1] ?? "";
  return { kind: "lock-set-options", db, key, limit, policy, maxTtlMs, delayMs, maxWaiters };
}

function parsePolicy(text: string | undefined): LockPolicy | null | ErrorReply {
  if (text === undefined) return null;
  if (isWord(text, "fifo")) return "fifo";
  return isWord(text, "priority") ? "priority" : errors.SYNTAX_ERROR;
}

function optional(
  text: string | undefined,
  parse: (text: string) => number | ErrorReply,
): number | null | ErrorReply {
  return text === undefined ? null : parse(text);
}

function parseLimit(text: string): number | ErrorReply {
  return parseBounded(text, "LIMIT", [0, LOCK_PERMITS_MAX]);
}

function parseMaxTtl(text: string): number | ErrorReply {
  return parseBounded(text, "MAXTTL", [0, EXPIRE_MS_MAX]);
}

function parseMaxWaiters(text: string): number | ErrorReply {
  return parseBounded(text, "MAXWAITERS", [0, LOCK_WAITERS_MAX]);
}

export const lockOptionsSpecs: readonly CommandSpec[] = [
  {
    name: "lock.setoptions",
    // At least one option and its value.
    arity: -4,
    flags: ["write", "denyoom"],
    keySpecs: [keyAt(1, ["RW", "update"])],
    group: "lock",
    summary:
      "Sets options of a lock, effective immediately. A value of 0 removes an option. Returns OK",
    since: "0.1.0",
    complexity: "O(1), with a new POLICY O(N log(N)) with N waiters",
    arguments: [
      KEY,
      { name: "limit", type: "integer", token: "LIMIT", optional: true },
      oneOf("policy", [token("FIFO"), token("PRIORITY")], { token: "POLICY", optional: true }),
      { name: "maxttl-ms", type: "integer", token: "MAXTTL", optional: true },
      DELAY,
      { name: "maxwaiters", type: "integer", token: "MAXWAITERS", optional: true },
    ],
    parse: parseSetOptions,
  },
  {
    name: "lock.getoptions",
    arity: 2,
    flags: ["readonly", "fast"],
    keySpecs: [keyAt(1, ["RO", "access"])],
    group: "lock",
    summary: "Returns a map with the options of a lock",
    since: "0.1.0",
    complexity: "O(1)",
    arguments: [KEY],
    parse: (args, db) => ({ kind: "lock-get-options", db, key: args[1] ?? "" }),
  },
];
