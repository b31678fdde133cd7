/** The definition of a command, and shorthands for writing its metadata. */
import type { ErrorReply, Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { Keyspace } from "../machine/keyspace/keyspace.ts";
import type { Operation } from "../machine/operation.ts";
import type { ScriptCommand } from "../machine/script/port.ts";
import type { ArgumentSpec, CommandMetadata, KeySpec } from "./metadata.ts";
import type { Plan } from "./plan.ts";
import { help } from "./plans.ts";
import type { ServerPort } from "./server-port.ts";
import type { Session } from "./session.ts";
import type { SwitchKind, Restriction, Trait } from "./traits.ts";

/**
 * A command or subcommand: its metadata and its handlers. A handler is called only if the arity is correct. `args[0]`
 * is the command name as the client sent it, and `args[1]` is the name of a subcommand.
 */
export type CommandSpec = Definition & (Planned | Unplanned);

interface Definition extends CommandMetadata {
  readonly subcommands?: readonly CommandSpec[];
  readonly allowed?: readonly Restriction[];
  readonly traits?: readonly Trait[];
  /**
   * Validates and executes a data command that is logged verbatim. A write runs on every replica when its log entry is
   * applied; a read runs only on the node that serves it.
   */
  readonly run?: (keyspace: Keyspace, args: readonly string[], db: number) => Reply;
  /** Parses a data command that has its own kind of operation. */
  readonly parse?: (args: readonly string[], db: number, inScript?: boolean) => Parsed;
  /** Set if the reply lists holders or waiters, whose owners may be values; see `lock/hidden-values.ts`. */
  readonly showsOwners?: true;
  /** Handles a call from a script, for commands that have neither `run` nor `parse`. */
  readonly script?: (args: readonly string[], db: number, level: number) => ScriptCommand;
  /**
   * The feature level from which the command may appear in the log and in scripts, see `feature-level.ts`. A new
   * command needs one only if it writes with `run`, or if scripts can call it.
   */
  readonly level?: number;
  /** For a command with `run`: true if the call may renew a lease, so that a tenant's RATE must not refuse it. */
  readonly renews?: (args: readonly string[]) => boolean;
}

export interface Planned {
  /** Plans a command that needs the session, the server or several groups. It takes precedence over `run` and `parse`. */
  readonly plan: (args: readonly string[], session: Session, server: ServerPort) => Plan;
  /** A function is called only if the arity is correct. */
  readonly onSwitch: SwitchKind | ((args: readonly string[]) => SwitchKind);
}

/** A command without a plan is one operation on keys of the caller's database: it is `plain`, and tenants may run it. */
interface Unplanned {
  readonly plan?: undefined;
  readonly onSwitch?: undefined;
}

export type Parsed = Operation | ErrorReply | RefusedIfPresent;

/**
 * An argument error that is reported only if the key exists, because Redis validates some options after the key lookup.
 * If `operation` returns nil, 0 or an error, that result is the reply; otherwise the reply is `refusal`.
 */
export interface RefusedIfPresent {
  readonly kind: "refused-if-present";
  readonly operation: Operation;
  readonly refusal: ErrorReply;
}

/** Returns the function that converts the operation's result into the reply. */
export function refusing({ refusal }: RefusedIfPresent): (reply: Reply) => Reply {
  return (reply) => (reply === null || reply === 0 || isError(reply) ? reply : refusal);
}

/** The metadata of a command that only contains subcommands, such as CONFIG. */
export const CONTAINER = {
  arity: -2,
  flags: [],
  categories: [],
  complexity: "Depends on subcommand.",
} as const;

/** The definition of a HELP subcommand, apart from its `group` and `since`. */
export function helpSubcommand(
  parent: string,
  lines: readonly string[],
): Omit<Definition, "group" | "since"> & Planned {
  return {
    name: `${parent}|help`,
    arity: 2,
    onSwitch: "plain",
    flags: ["loading", "stale"],
    summary: "Prints the subcommands",
    complexity: "O(1)",
    plan: () => help(parent.toUpperCase(), lines),
  };
}

/** A single key at argument index `begin`. */
export function keyAt(begin: number, flags: readonly string[], notes?: string): KeySpec {
  const find = { kind: "range", last: 0, step: 1 } as const;
  return notes === undefined ? { flags, begin, find } : { flags, begin, find, notes };
}

/** Every `step`th argument is a key, starting with the first. */
export function keysToEnd(flags: readonly string[], step = 1): KeySpec {
  return { flags, begin: 1, find: { kind: "range", last: -1, step } };
}

/** A key count at argument index `begin`, followed by that many keys. */
export function countedKeys(begin: number, flags: readonly string[], notes?: string): KeySpec {
  const find = { kind: "keynum" } as const;
  return notes === undefined ? { flags, begin, find } : { flags, begin, find, notes };
}

/** A key argument that belongs to the first key specification. */
export const KEY: ArgumentSpec = { name: "key", type: "key", keySpecIndex: 0 };

/** One or more keys. */
export const KEYS: ArgumentSpec = { name: "key", type: "key", keySpecIndex: 0, multiple: true };

/** The first two arguments of commands such as COPY and LMOVE. */
export const SOURCE_AND_DESTINATION: readonly ArgumentSpec[] = [
  { name: "source", type: "key", keySpecIndex: 0 },
  { name: "destination", type: "key", keySpecIndex: 1 },
];

/** A keyword argument without a value, such as NX. */
export function token(word: string, more: Partial<ArgumentSpec> = {}): ArgumentSpec {
  return { name: word.toLowerCase(), type: "pure-token", token: word, ...more };
}

/** A choice between mutually exclusive arguments. */
export function oneOf(
  name: string,
  forms: readonly ArgumentSpec[],
  more: Partial<ArgumentSpec> = {},
): ArgumentSpec {
  return { name, type: "oneof", ...more, arguments: forms };
}
