/** EXPIRE, PEXPIRE, EXPIREAT, PEXPIREAT and PERSIST, which change the expiry of an existing key. */
import { EXPIRE_MS_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { ExpireOperation } from "../../machine/operation.ts";
import { isWord, parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { CommandSpec } from "../spec.ts";
import { KEY, keyAt, oneOf, token } from "../spec.ts";

const INT64_MIN_SECONDS = -(2n ** 63n) / 1000n;

interface Form {
  readonly name: "expire" | "pexpire" | "expireat" | "pexpireat";
  readonly unit: "s" | "ms";
  readonly mode: "after" | "at";
}

/**
 * Parses EXPIRE and its variants. As in Redis, the options are parsed before the time, and both before the key is
 * looked up.
 */
function parseExpire(
  args: readonly string[],
  db: number,
  { name, unit, mode }: Form,
): ExpireOperation | ErrorReply {
  const condition = args.length === 3 ? "always" : parseConditions(args);
  if (typeof condition !== "string") return condition;
  const value = parseInteger(args[2] ?? "");
  if (value === null) return errors.NOT_AN_INTEGER;
  if (unit === "s" && value < INT64_MIN_SECONDS) return errors.invalidExpireTime(name);
  const milliseconds = unit === "s" ? Number(value) * 1000 : Number(value);
  if (milliseconds > EXPIRE_MS_MAX) return errors.expireTimeTooLate(name, milliseconds);
  // Any time in the past deletes the key, so very negative values can be clamped.
  const expireMs = Math.max(milliseconds, -EXPIRE_MS_MAX);
  return { kind: "expire", db, key: args[1] ?? "", expireMode: mode, expireMs, condition };
}

function parseConditions(args: readonly string[]): ExpireOperation["condition"] | ErrorReply {
  let nx = false;
  let xx = false;
  let gt = false;
  let lt = false;
  for (let index = 3; index < args.length; index += 1) {
    const option = args[index] ?? "";
    if (isWord(option, "nx")) nx = true;
    else if (isWord(option, "xx")) xx = true;
    else if (isWord(option, "gt")) gt = true;
    else if (isWord(option, "lt")) lt = true;
    else return errors.unsupportedOption(option);
  }
  if (nx && (xx || gt || lt)) return errors.optionsExclude("NX and XX, GT or LT");
  if (gt && lt) return errors.optionsExclude("GT and LT");
  if (nx) return "nx";
  if (gt) return "gt";
  if (lt) return xx ? "xx-lt" : "lt";
  return xx ? "xx" : "always";
}

const shape = {
  arity: -3,
  flags: ["write", "fast"],
  keySpecs: [keyAt(1, ["RW", "update"])],
  group: "generic",
  complexity: "O(1)",
  history: [["7.0.0", "Options NX, XX, GT and LT."]],
} as const;

const CONDITION = oneOf("condition", [token("NX"), token("XX"), token("GT"), token("LT")], {
  optional: true,
  since: "7.0.0",
});

export const expireSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "expire",
    summary: "Gives a key a lease in seconds",
    since: "1.0.0",
    arguments: [KEY, { name: "seconds", type: "integer" }, CONDITION],
    parse: (args, db) => parseExpire(args, db, { name: "expire", unit: "s", mode: "after" }),
  },
  {
    ...shape,
    name: "pexpire",
    summary: "Gives a key a lease in milliseconds",
    since: "2.6.0",
    arguments: [KEY, { name: "milliseconds", type: "integer" }, CONDITION],
    parse: (args, db) => parseExpire(args, db, { name: "pexpire", unit: "ms", mode: "after" }),
  },
  {
    ...shape,
    name: "expireat",
    summary: "Sets the expiry of a key to a Unix time in seconds",
    since: "1.2.0",
    arguments: [KEY, { name: "unix-time-seconds", type: "unix-time" }, CONDITION],
    parse: (args, db) => parseExpire(args, db, { name: "expireat", unit: "s", mode: "at" }),
  },
  {
    ...shape,
    name: "pexpireat",
    summary: "Sets the expiry of a key to a Unix time in milliseconds",
    since: "2.6.0",
    arguments: [KEY, { name: "unix-time-milliseconds", type: "unix-time" }, CONDITION],
    parse: (args, db) => parseExpire(args, db, { name: "pexpireat", unit: "ms", mode: "at" }),
  },
  {
    name: "persist",
    arity: 2,
    flags: ["write", "fast"],
    keySpecs: [keyAt(1, ["RW", "update"])],
    group: "generic",
    summary: "Removes the lease of a key, so that it never expires",
    since: "2.2.0",
    complexity: "O(1)",
    arguments: [KEY],
    parse: (args, db) => ({ kind: "persist", db, key: args[1] ?? "" }),
  },
];
