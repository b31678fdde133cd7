/** Describes one Redis command of a client or a script, with the help of our command table. */
import { findKeys } from "../../commands/command-keys.ts";
import { commandNamed, lookup } from "../../commands/table.ts";
import { libraryOfData } from "../../machine/script/libraries/names.ts";

/** The purposes of commands that do not serve a lock. */
export type Use = "cache" | "queue" | "counters" | "messages" | "data";

export interface Call {
  readonly args: readonly string[];
  /** In lower case. A subcommand is named `parent|sub`. */
  readonly name: string;
  /** The keys, or the channels. */
  readonly keys: readonly string[];
  readonly isWrite: boolean;
  /** True if Paxlock does not have the command. */
  readonly isMissing: boolean;
  /** Null for a command without keys or channels, such as PING or MULTI. */
  readonly use: Use | null;
}

const USES: Readonly<Record<string, Use>> = {
  string: "cache",
  generic: "cache",
  list: "queue",
  pubsub: "messages",
};

const COUNTING = /^(?:incr|decr)/;
const COMMAND_NAME = /^[a-z][\w.|-]{0,39}$/;

export function callOf(args: readonly string[]): Call {
  const command = lookup(args);
  if (command === null) {
    const name = missingName(args);
    const use = name.startsWith("x") ? "queue" : "data";
    return { args, name, keys: [], isWrite: true, isMissing: true, use };
  }
  const { spec, write: isWrite } = command;
  const { name, group } = spec;
  const isMessage = group === "pubsub" && /^[ps]?(?:subscribe|publish)$/.test(name);
  const keys = isMessage ? args.slice(1, 2) : (findKeys(spec, args) ?? []).map(({ key }) => key);
  let use: Use | null = COUNTING.test(name) ? "counters" : (USES[group] ?? "data");
  if (keys.length === 0 || group === "transactions") use = isWrite ? "cache" : null;
  else if (libraryOfData(keys[0] ?? "") !== null) use = "queue";
  return { args, name, keys, isWrite, isMissing: false, use };
}

/** Returns the amount that a command adds to a counter, or 0. */
export function countChange({ name, args: [, , amount = "1"] }: Call): number {
  return COUNTING.test(name) ? (name.startsWith("incr") ? 1 : -1) * Number(amount) : 0;
}

/** The second argument is a part of the name only after a command with subcommands. Otherwise it is a key or a value. */
function missingName([first = "", second = ""]: readonly string[]): string {
  const name = (commandNamed(first)?.subcommands ? `${first}|${second}` : first).toLowerCase();
  return COMMAND_NAME.test(name) ? name : "?";
}
