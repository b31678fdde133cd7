/** OBJECT, which reports a value's internal encoding. */
import * as errors from "../error-replies.ts";
import type { CommandSpec, Parsed } from "../spec.ts";
import { CONTAINER, helpSubcommand, keyAt } from "../spec.ts";

const KEY = { name: "key", type: "key", keySpecIndex: 0 } as const;

/** Fails like Redis without an LFU eviction policy: with an error if the key exists, and with nil otherwise. */
function parseFrequency(args: readonly string[], db: number): Parsed {
  return {
    kind: "refused-if-present",
    operation: { kind: "object-refcount", db, key: args[2] ?? "" },
    refusal: errors.NO_ACCESS_FREQUENCY,
  };
}

const HELP_LINES = [
  "ENCODING <key>",
  "    Return the encoding of the value.",
  "FREQ <key>",
  "    Not supported, because access frequency is not tracked.",
  "IDLETIME <key>",
  "    Return the seconds since the key was last written.",
  "REFCOUNT <key>",
  "    Return the reference count of the value.",
];

const shape = {
  arity: 3,
  flags: ["readonly"],
  keySpecs: [keyAt(2, ["RO"])],
  tips: ["nondeterministic_output"],
  group: "generic",
  since: "2.2.3",
  complexity: "O(1)",
  arguments: [KEY],
} as const;

export const objectSpec = {
  ...CONTAINER,
  name: "object",
  group: "generic",
  summary: "Commands that inspect how values are stored",
  since: "2.2.3",
  subcommands: [
    {
      ...shape,
      name: "object|encoding",
      summary: "Returns the encoding of a value",
      parse: (args, db) => ({ kind: "object-encoding", db, key: args[2] ?? "" }),
    },
    {
      ...shape,
      name: "object|freq",
      summary: "Requests the access frequency of a key, which Paxlock does not track",
      since: "4.0.0",
      parse: parseFrequency,
    },
    {
      ...shape,
      name: "object|idletime",
      summary: "Returns the seconds since a key was last written",
      parse: (args, db) => ({ kind: "object-idletime", db, key: args[2] ?? "" }),
    },
    {
      ...shape,
      name: "object|refcount",
      summary: "Returns the reference count of a value",
      parse: (args, db) => ({ kind: "object-refcount", db, key: args[2] ?? "" }),
    },
    {
      ...helpSubcommand("object", HELP_LINES),
      allowed: ["tenant"],
      group: "generic",
      since: "6.2.0",
    },
  ],
} as const satisfies CommandSpec;
