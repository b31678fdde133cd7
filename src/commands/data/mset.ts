/** MSET, MSETNX: several strings at once. */
import * as errors from "../error-replies.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { keysToEnd } from "../spec.ts";

const PAIRS = {
  name: "key_value",
  type: "block",
  multiple: true,
  arguments: [
    { name: "key", type: "key", keySpecIndex: 0 },
    { name: "value", type: "string" },
  ],
} as const;

function parsePairs(args: readonly string[], db: number, onlyIfNone: boolean): Parsed {
  if (args.length % 2 === 0) return errors.wrongArity(onlyIfNone ? "msetnx" : "mset");
  const keys: string[] = [];
  const values: string[] = [];
  for (let index = 1; index < args.length; index += 2) {
    keys.push(args[index] ?? "");
    values.push(args[index + 1] ?? "");
  }
  return { kind: "mset", db, keys, values, onlyIfNone };
}

const shape = {
  arity: -3,
  flags: ["write", "denyoom"],
  group: "string",
  since: "1.0.1",
  complexity: "O(N) in the number of keys",
  arguments: [PAIRS],
} as const;

export const msetSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "mset",
    keySpecs: [keysToEnd(["OW", "update"], 2)],
    tips: ["request_policy:multi_shard", "response_policy:all_succeeded"],
    summary: "Sets several strings at once",
    parse: (args, db) => parsePairs(args, db, false),
  },
  {
    ...shape,
    name: "msetnx",
    keySpecs: [keysToEnd(["OW", "insert"], 2)],
    tips: ["request_policy:multi_shard", "response_policy:agg_min"],
    summary: "Sets several strings at once if none of the keys exists",
    parse: (args, db) => parsePairs(args, db, true),
  },
];
