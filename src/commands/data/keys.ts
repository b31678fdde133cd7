/** EXISTS, TYPE, TOUCH, RENAME, RENAMENX and COPY, which work on keys of any type. */
import { isWord, parseDatabase } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { KEY, keyAt, KEYS, keysToEnd, SOURCE_AND_DESTINATION, token } from "../spec.ts";

const counting = {
  arity: -2,
  flags: ["readonly", "fast"],
  keySpecs: [keysToEnd(["RO"])],
  tips: ["request_policy:multi_shard", "response_policy:agg_sum"],
  group: "generic",
  complexity: "O(N) in the number of keys",
  arguments: [KEYS],
} as const;

const renaming = {
  arity: 3,
  group: "generic",
  since: "1.0.0",
  complexity: "O(1)",
  arguments: [KEY, { name: "newkey", type: "key", keySpecIndex: 1 }],
} as const;

function parseRename(args: readonly string[], db: number, onlyIfNone: boolean): Parsed {
  return { kind: "rename", db, key: args[1] ?? "", newKey: args[2] ?? "", onlyIfNone };
}

function parseCopy(args: readonly string[], db: number): Parsed {
  const key = args[1] ?? "";
  const newKey = args[2] ?? "";
  let newDb = db;
  let replace = false;
  for (let index = 3; index < args.length; index += 1) {
    const option = args[index] ?? "";
    if (isWord(option, "replace")) {
      replace = true;
    } else if (isWord(option, "db") && index + 1 < args.length) {
      const parsed = parseDatabase(args[index + 1] ?? "", db);
      if (typeof parsed !== "number") return parsed;
      newDb = parsed;
      index += 1;
    } else {
      return errors.SYNTAX_ERROR;
    }
  }
  if (newDb === db && newKey === key) return errors.SAME_OBJECT;
  return { kind: "copy", db, key, newDb, newKey, replace };
}

export const genericKeySpecs: readonly CommandSpec[] = [
  {
    ...counting,
    name: "exists",
    summary: "Counts how many of the keys exist. A repeated key counts each time",
    since: "1.0.0",
    history: [["3.0.3", "Takes several keys."]],
    parse: (args, db) => ({ kind: "exists", db, keys: args.slice(1) }),
  },
  {
    ...counting,
    name: "touch",
    summary: "Counts how many of the keys exist",
    since: "3.2.1",
    parse: (args, db) => ({ kind: "touch", db, keys: args.slice(1) }),
  },
  {
    name: "type",
    arity: 2,
    flags: ["readonly", "fast"],
    keySpecs: [keyAt(1, ["RO"])],
    group: "generic",
    summary: "Returns the data type of a key",
    since: "1.0.0",
    complexity: "O(1)",
    arguments: [KEY],
    parse: (args, db) => ({ kind: "type", db, key: args[1] ?? "" }),
  },
  {
    ...renaming,
    name: "rename",
    flags: ["write"],
    keySpecs: [keyAt(1, ["RW", "access", "delete"]), keyAt(2, ["OW", "update"])],
    summary: "Renames a key, replacing any key with the new name",
    parse: (args, db) => parseRename(args, db, false),
  },
  {
    ...renaming,
    name: "renamenx",
    flags: ["write", "fast"],
    keySpecs: [keyAt(1, ["RW", "access", "delete"]), keyAt(2, ["OW", "insert"])],
    summary: "Renames a key unless the new name exists",
    history: [["3.2.0", "No error where both names are the same."]],
    parse: (args, db) => parseRename(args, db, true),
  },
  {
    name: "copy",
    arity: -3,
    flags: ["write", "denyoom"],
    keySpecs: [keyAt(1, ["RO", "access"]), keyAt(2, ["OW", "update"])],
    group: "generic",
    summary: "Copies a key",
    since: "6.2.0",
    complexity: "O(1)",
    arguments: [
      ...SOURCE_AND_DESTINATION,
      { name: "destination-db", type: "integer", token: "DB", optional: true },
      token("REPLACE", { optional: true }),
    ],
    parse: parseCopy,
  },
];
