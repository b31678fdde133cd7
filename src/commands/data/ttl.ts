/** TTL, PTTL, EXPIRETIME and PEXPIRETIME. They return -1 for a key without expiry and -2 for a missing key. */
import type { CommandSpec } from "../spec.ts";
import { KEY, keyAt } from "../spec.ts";

const shape = {
  arity: 2,
  flags: ["readonly", "fast"],
  keySpecs: [keyAt(1, ["RO", "access"])],
  group: "generic",
  complexity: "O(1)",
  arguments: [KEY],
} as const;

export const ttlSpecs: readonly CommandSpec[] = [
  {
    ...shape,
    name: "ttl",
    tips: ["nondeterministic_output"],
    summary: "Returns the remaining TTL of a key in seconds",
    since: "1.0.0",
    history: [["2.8.0", "The answer -2."]],
    parse: (args, db) => ({ kind: "ttl", db, key: args[1] ?? "", unit: "s", absolute: false }),
  },
  {
    ...shape,
    name: "pttl",
    tips: ["nondeterministic_output"],
    summary: "Returns the remaining TTL of a key in milliseconds",
    since: "2.6.0",
    history: [["2.8.0", "The answer -2."]],
    parse: (args, db) => ({ kind: "ttl", db, key: args[1] ?? "", unit: "ms", absolute: false }),
  },
  {
    ...shape,
    name: "expiretime",
    summary: "Returns the expiry of a key as a Unix time in seconds",
    since: "7.0.0",
    parse: (args, db) => ({ kind: "ttl", db, key: args[1] ?? "", unit: "s", absolute: true }),
  },
  {
    ...shape,
    name: "pexpiretime",
    summary: "Returns the expiry of a key as a Unix time in milliseconds",
    since: "7.0.0",
    parse: (args, db) => ({ kind: "ttl", db, key: args[1] ?? "", unit: "ms", absolute: true }),
  },
];
