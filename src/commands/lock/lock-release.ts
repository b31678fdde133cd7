/** LOCK.RELEASE, which releases a held lock, and LOCK.RENEW, which extends its lease. */
import { EXPIRE_MS_MAX } from "../../base/limits.ts";
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import { DATA } from "./lock-acquire-options.ts";
import {
  OWNER,
  parseSequence,
  readOptions,
  SEQUENCE,
  TOKEN,
  tokenError,
  TTL,
} from "./lock-arguments.ts";
import type { ArgumentSpec } from "../metadata.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { KEY, keyAt, token } from "../spec.ts";

const RELEASE_OPTIONS = [
  ["token", 1],
  ["all", 0],
] as const;
const NUMBERED_RELEASE_OPTIONS = [
  ...RELEASE_OPTIONS,
  ["seq", 2],
  ["withdraw", 0],
  ["keep", 1],
] as const;
const RENEW_OPTIONS = [["token", 1]] as const;
const NUMBERED_RENEW_OPTIONS = [...RENEW_OPTIONS, ["seq", 2], ["data", 1]] as const;

function parseRelease(args: readonly string[], db: number, inScript = false): Parsed {
  const given = readOptions(args, 3, inScript ? RELEASE_OPTIONS : NUMBERED_RELEASE_OPTIONS);
  if ("kind" in given) return given;
  const withdraw = given.has("withdraw");
  const all = given.has("all");
  if (withdraw ? all || given.has("token") : given.has("keep")) return errors.SYNTAX_ERROR;
  const wanted = given.get(withdraw ? "keep" : "token");
  const error = wanted === undefined ? null : tokenError(wanted);
  if (error !== null) return error;
  const [, key = "", owner = ""] = args;
  const operation = { kind: "lock-release", db, key, owner, token: wanted ?? "", all } as const;
  const sequence = parseSequence(given);
  if (sequence === undefined) return withdraw ? errors.needsSequence("WITHDRAW") : operation;
  if ("kind" in sequence) return sequence;
  return Object.assign(operation, withdraw ? { sequence, withdraw } : { sequence });
}

/** A TTL of 0 means no expiry, which only a session-bound lock allows. The state machine checks that. */
function parseRenew(args: readonly string[], db: number, inScript = false): Parsed {
  const given = readOptions(args, 4, inScript ? RENEW_OPTIONS : NUMBERED_RENEW_OPTIONS);
  if ("kind" in given) return given;
  const ttlMs = parseInteger(args[3] ?? "");
  if (ttlMs === null) return errors.NOT_AN_INTEGER;
  if (ttlMs < 0 || ttlMs > EXPIRE_MS_MAX) return errors.invalidExpireTime("lock.renew");
  const wanted = given.get("token");
  const error = wanted === undefined ? null : tokenError(wanted);
  if (error !== null) return error;
  const operation = {
    kind: "lock-renew",
    db,
    key: args[1] ?? "",
    owner: args[2] ?? "",
    ttlMs: Number(ttlMs),
    token: wanted ?? "",
  } as const;
  const data = given.get("data");
  if (data !== undefined) Object.assign(operation, { data });
  const sequence = parseSequence(given);
  if (sequence === undefined) return operation;
  return "kind" in sequence ? sequence : Object.assign(operation, { sequence });
}

const WITHDRAWAL: ArgumentSpec = {
  name: "withdrawal",
  type: "block",
  optional: true,
  arguments: [token("WITHDRAW"), { name: "token", type: "string", token: "KEEP", optional: true }],
};

const shape = {
  flags: ["write", "fast"],
  group: "lock",
  since: "0.1.0",
} as const;

export const lockReleaseSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "lock.release",
    arity: -3,
    keySpecs: [keyAt(1, ["RW", "access", "delete"])],
    summary:
      "Releases a lock. A reentrant lock needs one release per acquisition, unless ALL is given. Returns 1, or 0 if the owner does not hold the lock or TOKEN does not match",
    complexity: "O(log(N)) with N waiters",
    arguments: [KEY, OWNER, TOKEN, token("ALL", { optional: true }), WITHDRAWAL, SEQUENCE],
    parse: parseRelease,
  },
  {
    ...shape,
    name: "lock.renew",
    arity: -4,
    keySpecs: [keyAt(1, ["RW", "access", "update"])],
    summary:
      "Sets a new lease. DATA also replaces the holder's data, except in a script. Returns the token and remaining lease, or nil if the owner no longer holds the lock",
    complexity: "O(1)",
    arguments: [KEY, OWNER, TTL, TOKEN, DATA, SEQUENCE],
    parse: parseRenew,
  },
];
