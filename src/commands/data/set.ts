/** SET, the command that Redis lock libraries use. A key created by SET is a held lock and gets a fencing token. */
import type { ErrorReply } from "../../base/reply.ts";
import type { ExpireMode, SetOperation, ValueCondition } from "../../machine/operation.ts";
import { isWord, parseExpireTime } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { CommandSpec } from "../spec.ts";
import { KEY, keyAt, oneOf, token } from "../spec.ts";

/**
 * Options may come in any order and may be repeated, but conflicting options are a syntax error. As in Redis, the
 * expiry value is parsed last, so a syntax error takes precedence over an invalid expiry.
 */
function parseSet(args: readonly string[], db: number): SetOperation | ErrorReply {
  let when: ValueCondition = "always";
  let compare = "";
  let expireMode: ExpireMode = "none";
  let lease = "";
  let expiryOption: ExpiryOption = "";
  let old = false;
  for (let index = 3; index < args.length; index += 1) {
    const option = args[index] ?? "";
    const next = args[index + 1];
    const condition = conditionOf(option);
    if (condition !== null) {
      if (when !== "always" && when !== condition) return errors.SYNTAX_ERROR;
      when = condition;
      if (condition === "nx" || condition === "xx") continue;
      if (next === undefined) return errors.SYNTAX_ERROR;
      compare = next;
      index += 1;
    } else if (isWord(option, "get")) {
      old = true;
    } else if (isWord(option, "keepttl")) {
      if (expiryOption !== "") return errors.SYNTAX_ERROR;
      expireMode = "keep";
    } else {
      const word = expiryOptionOf(option);
      if (word === "" || next === undefined || expireMode === "keep") return errors.SYNTAX_ERROR;
      if (expiryOption !== "" && expiryOption !== word) return errors.SYNTAX_ERROR;
      expiryOption = word;
      lease = next;
      index += 1;
    }
  }
  let expireMs = 0;
  if (expiryOption !== "") {
    const milliseconds = parseExpireTime(lease, unitOf(expiryOption), "set");
    if (typeof milliseconds !== "number") return milliseconds;
    expireMs = milliseconds;
    expireMode = modeOf(expiryOption);
  }
  return {
    kind: "set",
    db,
    key: args[1] ?? "",
    value: args[2] ?? "",
    when,
    compare,
    expireMode,
    expireMs,
    answer: old ? "old" : "status",
  };
}

function conditionOf(option: string): Exclude<ValueCondition, "always"> | null {
  if (option.length === 2) return isWord(option, "nx") ? "nx" : isWord(option, "xx") ? "xx" : null;
  if (option.length !== 4) return null;
  return isWord(option, "ifeq") ? "ifeq" : isWord(option, "ifne") ? "ifne" : null;
}

/** With GET, IFEQ or IFNE, the command also reads the key and so needs read permission. */
function keyFlagsOf(args: readonly string[]): readonly string[] {
  const reads = args
    .slice(3)
    .some((option) => isWord(option, "get") || isWord(option, "ifeq") || isWord(option, "ifne"));
  return reads ? ["RW", "access", "update"] : ["OW", "update"];
}

/** An expiry option in lower case, or the empty string for any other argument. */
export type ExpiryOption = "" | "ex" | "px" | "exat" | "pxat";

export function expiryOptionOf(option: string): ExpiryOption {
  if (option.length === 2) return isWord(option, "px") ? "px" : isWord(option, "ex") ? "ex" : "";
  if (option.length !== 4) return "";
  return isWord(option, "pxat") ? "pxat" : isWord(option, "exat") ? "exat" : "";
}

export function unitOf(word: ExpiryOption): "s" | "ms" {
  return word === "ex" || word === "exat" ? "s" : "ms";
}

/** Returns `after` if the option's value is a duration, or `at` if it is a Unix time. */
export function modeOf(word: ExpiryOption): "after" | "at" {
  return word === "ex" || word === "px" ? "after" : "at";
}

/** The four expiry options, for COMMAND DOCS. */
export const EXPIRY_ARGUMENTS = [
  { name: "seconds", type: "integer", token: "EX", since: "2.6.12" },
  { name: "milliseconds", type: "integer", token: "PX", since: "2.6.12" },
  { name: "unix-time-seconds", type: "unix-time", token: "EXAT", since: "6.2.0" },
  { name: "unix-time-milliseconds", type: "unix-time", token: "PXAT", since: "6.2.0" },
] as const;

export const setSpec = {
  name: "set",
  arity: -3,
  flags: ["write", "denyoom"],
  keySpecs: [
    keyAt(
      1,
      ["RW", "access", "update", "variable_flags"],
      "RW and access because GET returns the value before",
    ),
  ],
  keyFlags: keyFlagsOf,
  group: "string",
  summary:
    "Sets a string, optionally with a condition and a lease. This is the usual way to acquire a lock",
  since: "1.0.0",
  complexity: "O(1)",
  history: [
    ["2.6.12", "Options EX, PX, NX and XX."],
    ["6.0.0", "Option KEEPTTL."],
    ["6.2.0", "Options GET, EXAT and PXAT."],
    ["7.0.0", "NX and GET may stand together."],
    ["8.4.0", "Options IFEQ and IFNE."],
  ],
  arguments: [
    KEY,
    { name: "value", type: "string" },
    oneOf(
      "condition",
      [
        token("NX"),
        token("XX"),
        { name: "ifeq-value", type: "string", token: "IFEQ", since: "8.4.0" },
        { name: "ifne-value", type: "string", token: "IFNE", since: "8.4.0" },
      ],
      { optional: true, since: "2.6.12" },
    ),
    token("GET", { optional: true, since: "6.2.0" }),
    oneOf("expiration", [...EXPIRY_ARGUMENTS, token("KEEPTTL", { since: "6.0.0" })], {
      optional: true,
    }),
  ],
  parse: parseSet,
} as const satisfies CommandSpec;
