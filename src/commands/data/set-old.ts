/** SETNX, SETEX, PSETEX and GETSET, the older equivalents of SET with options. */
import type { Millis } from "../../base/ids.ts";
import type { SetOperation, ValueCondition } from "../../machine/operation.ts";
import { parseExpireTime } from "../arguments.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { KEY, keyAt } from "../spec.ts";

const VALUE = { name: "value", type: "string" } as const;

/** The options in which the four commands differ. Avoid object spread here: it costs a microsecond per command. */
interface Form {
  readonly when: ValueCondition;
  /** 0 for a key that never expires. */
  readonly lease: Millis;
  readonly answer: SetOperation["answer"];
}

const IF_NONE: Form = { when: "nx", lease: 0, answer: "integer" };
const GET_OLD: Form = { when: "always", lease: 0, answer: "old" };

function setOperation(
  db: number,
  [key = "", value = ""]: readonly (string | undefined)[],
  { when, lease, answer }: Form,
): SetOperation {
  const expireMode = lease === 0 ? "none" : "after";
  return { kind: "set", db, key, value, when, compare: "", expireMode, expireMs: lease, answer };
}

function parseLeasedSet(
  args: readonly string[],
  db: number,
  { name, unit }: { readonly name: string; readonly unit: "s" | "ms" },
): Parsed {
  const lease = parseExpireTime(args[2] ?? "", unit, name);
  if (typeof lease !== "number") return lease;
  return setOperation(db, [args[1], args[3]], { when: "always", lease, answer: "status" });
}

const shape = {
  group: "string",
  complexity: "O(1)",
} as const;

export const oldSetSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "setnx",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keySpecs: [keyAt(1, ["OW", "insert"])],
    summary: "Sets a string if the key does not exist",
    since: "1.0.0",
    arguments: [KEY, VALUE],
    parse: (args, db) => setOperation(db, [args[1], args[2]], IF_NONE),
  },
  {
    ...shape,
    name: "setex",
    arity: 4,
    flags: ["write", "denyoom"],
    keySpecs: [keyAt(1, ["OW", "update"])],
    summary: "Sets a string with a lease in seconds",
    since: "2.0.0",
    arguments: [KEY, { name: "seconds", type: "integer" }, VALUE],
    parse: (args, db) => parseLeasedSet(args, db, { name: "setex", unit: "s" }),
  },
  {
    ...shape,
    name: "psetex",
    arity: 4,
    flags: ["write", "denyoom"],
    keySpecs: [keyAt(1, ["OW", "update"])],
    summary: "Sets a string with a lease in milliseconds",
    since: "2.6.0",
    arguments: [KEY, { name: "milliseconds", type: "integer" }, VALUE],
    parse: (args, db) => parseLeasedSet(args, db, { name: "psetex", unit: "ms" }),
  },
  {
    ...shape,
    name: "getset",
    arity: 3,
    flags: ["write", "denyoom", "fast"],
    keySpecs: [keyAt(1, ["RW", "access", "update"])],
    summary: "Sets a string and returns its previous value",
    since: "1.0.0",
    deprecatedSince: "6.2.0",
    replacedBy: "`SET` with the `GET` argument",
    arguments: [KEY, VALUE],
    parse: (args, db) => setOperation(db, [args[1], args[2]], GET_OLD),
  },
];
