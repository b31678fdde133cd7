/** COMMAND, which describes the command table to client libraries and to redis-cli. */
import { PATTERN_BYTES_MAX } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { NIL_ARRAY, status } from "../../base/reply.ts";
import { matchesGlob } from "../../machine/keyspace/glob.ts";
import { isWord } from "../arguments.ts";
import { categoriesOf, docsReply, infoReply } from "./command-info.ts";
import { findKeys } from "../command-keys.ts";
import * as errors from "../error-replies.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { CommandSpec } from "../spec.ts";
import { helpSubcommand, oneOf } from "../spec.ts";

/** Access to the command table for commands that are themselves in it, and so cannot import it. */
export interface Catalog {
  all(): readonly CommandSpec[];
  /** Finds a command by name, ignoring case. Use `parent|sub` for a subcommand. */
  named(name: string): CommandSpec | null;
  /** Finds the command or subcommand that the arguments call. */
  called(args: readonly string[]): CommandSpec | null;
  hasArity(spec: CommandSpec, length: number): boolean;
}

/** Replies are cached, because one request may name the same command a million times. */
const INFO_REPLIES = new Map<CommandSpec, Reply>();
const DOCS_REPLIES = new Map<CommandSpec, Reply>();

function infoOf(spec: CommandSpec): Reply {
  return once(INFO_REPLIES, spec, infoReply);
}

function docsOf(spec: CommandSpec): Reply {
  return once(DOCS_REPLIES, spec, docsReply);
}

function once(
  made: Map<CommandSpec, Reply>,
  spec: CommandSpec,
  make: (spec: CommandSpec) => Reply,
): Reply {
  let reply = made.get(spec);
  if (reply === undefined) {
    reply = make(spec);
    made.set(spec, reply);
  }
  return reply;
}

function planInfo(args: readonly string[], catalog: Catalog): Plan {
  if (args.length <= 2) return answer(catalog.all().map(infoOf));
  return answer(
    args.slice(2).map((name) => {
      const spec = catalog.named(name);
      return spec === null ? NIL_ARRAY : infoOf(spec);
    }),
  );
}

function planDocs(args: readonly string[], catalog: Catalog): Plan {
  const entries: [Reply, Reply][] = [];
  if (args.length === 2) {
    for (const spec of catalog.all()) entries.push([spec.name, docsOf(spec)]);
  } else {
    for (const name of args.slice(2)) {
      const spec = catalog.named(name);
      if (spec !== null) entries.push([spec.name, docsOf(spec)]);
    }
  }
  return answer({ kind: "map", entries });
}

/** Lists each command, followed by its subcommands. */
function planList(args: readonly string[], catalog: Catalog): Plan {
  const filter = filterOf(args);
  if (filter === null) return answer(errors.SYNTAX_ERROR);
  const bytes = args[4]?.length ?? 0;
  if (bytes > PATTERN_BYTES_MAX) {
    return answer(errors.overLimit("a pattern", bytes, PATTERN_BYTES_MAX));
  }
  const names: string[] = [];
  for (const spec of catalog.all()) {
    if (filter(spec)) names.push(spec.name);
    for (const sub of spec.subcommands ?? []) if (filter(sub)) names.push(sub.name);
  }
  return answer(names);
}

function filterOf(args: readonly string[]): ((spec: CommandSpec) => boolean) | null {
  if (args.length === 2) return () => true;
  const [, , word = "", by = "", value = ""] = args;
  if (args.length !== 5 || !isWord(word, "filterby")) return null;
  const lower = value.toLowerCase();
  if (isWord(by, "aclcat")) return (spec) => categoriesOf(spec).includes(lower);
  if (isWord(by, "pattern")) return ({ name }) => matchesGlob(lower, name);
  // Paxlock has no modules, so that filter matches nothing.
  return isWord(by, "module") ? () => false : null;
}

function planKeys(args: readonly string[], catalog: Catalog, withFlags: boolean): Plan {
  const call = args.slice(2);
  const spec = catalog.called(call);
  if (spec === null) return answer(errors.INVALID_COMMAND);
  if (
    spec.keySpecs === undefined ||
    spec.keySpecs.every(({ flags }) => flags.includes("not_key"))
  ) {
    return answer(errors.COMMAND_WITHOUT_KEYS);
  }
  if (!catalog.hasArity(spec, call.length)) return answer(errors.COMMAND_WRONG_ARITY);
  const found = findKeys(spec, call);
  if (found === null) {
    // A call without keys is valid for scripts (`no_mandatory_keys`), but is an error for other commands.
    const isFree = spec.flags.includes("no_mandatory_keys");
    return answer(isFree ? [] : errors.COMMAND_WRONG_ARGUMENTS);
  }
  return answer(
    withFlags
      ? found.map(({ key, flags }) => [key, { kind: "set", items: flags.map(status) }])
      : found.map(({ key }) => key),
  );
}

const HELP_LINES = [
  "(no subcommand)",
  "    Return details of all commands.",
  "COUNT",
  "    Count the commands.",
  "DOCS [<command-name> ...]",
  "    Return the documentation of the given commands, or of all.",
  "GETKEYS <full-command>",
  "    Return the keys of a full command.",
  "GETKEYSANDFLAGS <full-command>",
  "    Return the keys of a full command and what it does with them.",
  "INFO [<command-name> ...]",
  "    Return details of the given commands, or of all commands.",
  "LIST [FILTERBY (MODULE <name>|ACLCAT <category>|PATTERN <pattern>)]",
  "    Return the names of commands.",
];

const shape = {
  flags: ["loading", "stale"],
  categories: ["connection"],
  group: "server",
} as const;

const NAMES = { name: "command-name", type: "string", optional: true, multiple: true } as const;

const FULL_COMMAND = [
  { name: "command", type: "string" },
  { name: "arg", type: "string", optional: true, multiple: true },
] as const;

/** Returns the definition of COMMAND for the given command table. */
export function commandSpec(catalog: Catalog): CommandSpec {
  return {
    ...shape,
    name: "command",
    arity: -1,
    onSwitch: "plain",
    allowed: ["sentinel", "no-majority", "evacuation"],
    tips: ["nondeterministic_output_order"],
    summary: "Describes all commands",
    since: "2.8.13",
    complexity: "O(N) in the number of commands",
    plan: (args) => planInfo(args, catalog),
    subcommands: [
      {
        ...shape,
        name: "command|count",
        arity: 2,
        onSwitch: "plain",
        allowed: ["tenant"],
        summary: "Counts the commands",
        since: "2.8.13",
        complexity: "O(1)",
        plan: () => answer(catalog.all().length),
      },
      {
        ...shape,
        name: "command|docs",
        arity: -2,
        onSwitch: "plain",
        allowed: ["tenant", "no-majority"],
        tips: ["nondeterministic_output_order"],
        summary: "Returns the documentation of commands",
        since: "7.0.0",
        complexity: "O(N) in the number of commands asked for",
        arguments: [NAMES],
        plan: (args) => planDocs(args, catalog),
      },
      {
        ...shape,
        name: "command|getkeys",
        arity: -4,
        onSwitch: "plain",
        allowed: ["tenant"],
        summary: "Returns the keys of a full command",
        since: "2.8.13",
        complexity: "O(N) in the number of arguments",
        arguments: FULL_COMMAND,
        plan: (args) => planKeys(args, catalog, false),
      },
      {
        ...shape,
        name: "command|getkeysandflags",
        arity: -4,
        onSwitch: "plain",
        allowed: ["tenant"],
        summary: "Returns the keys of a full command with their access flags",
        since: "7.0.0",
        complexity: "O(N) in the number of arguments",
        arguments: FULL_COMMAND,
        plan: (args) => planKeys(args, catalog, true),
      },
      { ...shape, ...helpSubcommand("command", HELP_LINES), allowed: ["tenant"], since: "5.0.0" },
      {
        ...shape,
        name: "command|info",
        arity: -2,
        onSwitch: "plain",
        allowed: ["tenant"],
        tips: ["nondeterministic_output_order"],
        summary: "Describes the given commands",
        since: "2.8.13",
        complexity: "O(N) in the number of commands asked for",
        history: [["7.0.0", "All commands where none is named."]],
        arguments: [NAMES],
        plan: (args) => planInfo(args, catalog),
      },
      {
        ...shape,
        name: "command|list",
        arity: -2,
        onSwitch: "plain",
        allowed: ["tenant"],
        tips: ["nondeterministic_output_order"],
        summary: "Returns the names of commands",
        since: "7.0.0",
        complexity: "O(N) in the number of commands",
        arguments: [
          oneOf(
            "filterby",
            [
              { name: "module-name", type: "string", token: "MODULE" },
              { name: "category", type: "string", token: "ACLCAT" },
              { name: "pattern", type: "pattern", token: "PATTERN" },
            ],
            { token: "FILTERBY", optional: true },
          ),
        ],
        plan: (args) => planList(args, catalog),
      },
    ],
  };
}
