/** DEL, UNLINK, DELEX and DELIFEQ. Deleting the key of a lock releases the lock. */
import { isWord } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { KEY, keyAt, KEYS, keysToEnd, oneOf } from "../spec.ts";

const several = {
  arity: -2,
  keySpecs: [keysToEnd(["RM", "delete"])],
  tips: ["request_policy:multi_shard", "response_policy:agg_sum"],
  group: "generic",
  complexity: "O(N) in the number of keys",
  arguments: [KEYS],
} as const;

/** Matches Redis's order of checks: the argument count first, then whether the key exists, then the condition. */
function parseDelex(args: readonly string[], db: number): Parsed {
  const key = args[1] ?? "";
  if (args.length === 2) return { kind: "delex", db, key, when: "always", compare: "" };
  if (args.length !== 4) return errors.wrongArity("delex");
  const condition = args[2] ?? "";
  const compare = args[3] ?? "";
  if (isWord(condition, "ifeq")) return { kind: "delex", db, key, when: "ifeq", compare };
  if (isWord(condition, "ifne")) return { kind: "delex", db, key, when: "ifne", compare };
  return {
    kind: "refused-if-present",
    operation: { kind: "exists", db, keys: [key] },
    refusal: errors.INVALID_DELEX_CONDITION,
  };
}

export const deleteSpecs: readonly CommandSpec[] = [
  {
    ...several,
    name: "del",
    flags: ["write"],
    summary: "Deletes keys",
    since: "1.0.0",
    parse: (args, db) => ({ kind: "delete", db, keys: args.slice(1) }),
  },
  {
    ...several,
    name: "unlink",
    flags: ["write", "fast"],
    summary: "Deletes keys in the same way as DEL",
    since: "4.0.0",
    parse: (args, db) => ({ kind: "delete", db, keys: args.slice(1) }),
  },
  {
    name: "delex",
    arity: -2,
    flags: ["write", "fast"],
    keySpecs: [keyAt(1, ["RW", "access", "delete"])],
    group: "string",
    summary: "Deletes a key, optionally only if its value equals or differs from the given one",
    since: "8.4.0",
    complexity: "O(1)",
    arguments: [
      KEY,
      oneOf(
        "condition",
        [
          { name: "ifeq-value", type: "string", token: "IFEQ" },
          { name: "ifne-value", type: "string", token: "IFNE" },
        ],
        { optional: true },
      ),
    ],
    parse: parseDelex,
  },
  {
    name: "delifeq",
    arity: 3,
    flags: ["write", "fast"],
    keySpecs: [keyAt(1, ["RW", "access", "delete"])],
    group: "string",
    summary: "Deletes a key if its value equals the given one, as in Valkey 9",
    since: "0.1.0",
    complexity: "O(1)",
    arguments: [KEY, { name: "value", type: "string" }],
    parse: (args, db) => ({
      kind: "delex",
      db,
      key: args[1] ?? "",
      when: "ifeq",
      compare: args[2] ?? "",
    }),
  },
];
