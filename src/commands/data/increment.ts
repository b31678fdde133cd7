/** INCR, INCRBY, DECR, DECRBY, APPEND: changing a string in place. */
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { KEY, keyAt } from "../spec.ts";

const INT64_MIN = -(2n ** 63n);

const shape = {
  flags: ["write", "denyoom", "fast"],
  keySpecs: [keyAt(1, ["RW", "access", "update"])],
  group: "string",
  since: "1.0.0",
  complexity: "O(1)",
} as const;

function parseBy(args: readonly string[], db: number, sign: 1n | -1n): Parsed {
  const value = parseInteger(args[2] ?? "");
  if (value === null) return errors.NOT_AN_INTEGER;
  const by = BigInt(value);
  // The smallest 64-bit integer cannot be negated.
  if (sign < 0n && by === INT64_MIN) return errors.DECREMENT_OVERFLOW;
  return { kind: "increment", db, key: args[1] ?? "", by: by * sign };
}

export const incrementSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "incr",
    arity: 2,
    summary: "Increments the integer in a key by one",
    arguments: [KEY],
    parse: (args, db) => ({ kind: "increment", db, key: args[1] ?? "", by: 1n }),
  },
  {
    ...shape,
    name: "decr",
    arity: 2,
    summary: "Decrements the integer in a key by one",
    arguments: [KEY],
    parse: (args, db) => ({ kind: "increment", db, key: args[1] ?? "", by: -1n }),
  },
  {
    ...shape,
    name: "incrby",
    arity: 3,
    summary: "Adds an amount to the integer in a key",
    arguments: [KEY, { name: "increment", type: "integer" }],
    parse: (args, db) => parseBy(args, db, 1n),
  },
  {
    ...shape,
    name: "decrby",
    arity: 3,
    summary: "Subtracts an amount from the integer in a key",
    arguments: [KEY, { name: "decrement", type: "integer" }],
    parse: (args, db) => parseBy(args, db, -1n),
  },
  {
    ...shape,
    name: "append",
    arity: 3,
    keySpecs: [keyAt(1, ["RW", "insert"])],
    summary: "Appends to a string, creating the key if it is missing",
    since: "2.0.0",
    arguments: [KEY, { name: "value", type: "string" }],
    parse: (args, db) => ({ kind: "append", db, key: args[1] ?? "", value: args[2] ?? "" }),
  },
];
