/** Classifies commands by what a move of their stream does to them. */
import type { Command } from "../../commands/table.ts";
import { ALL, commandNamed } from "../../commands/table.ts";

/**
 * - `plain`: runs again on the next node, where a write finds its receipt.
 * - `setting`: changes the connection's state. It starts only when all earlier commands are answered, so that the state
 *   always belongs to the answered offset.
 * - `unrepeatable`: has no receipt, because it is not one operation in one group. A resent one returns UNKNOWN.
 * - `blocking`: waits on this node, which undoes the wait when the stream leaves. A resent one closes the connection.
 * - `pinning`: like `blocking`, but it ties the connection to this node for good.
 */
export type CommandKind = "plain" | "setting" | "unrepeatable" | "blocking" | "pinning";

const SETTING = new Set([
  ...["auth", "hello", "select", "reset", "multi", "exec", "discard", "watch", "unwatch"],
  ...["subscribe", "psubscribe", "ssubscribe", "unsubscribe", "punsubscribe", "sunsubscribe"],
  ...["client|setname", "client|setinfo", "client|no-evict", "client|no-touch", "client|tracking"],
]);

const PINNING = new Set([
  ...["lock.acquire", "lock.acquireall", "lock.ticket", "lock.session"],
  ...["monitor", "client|reply", "tenant|call"],
]);

const UNREPEATABLE = new Set(["publish", "spublish", "flushall", "flushdb", "script|flush"]);

/** The administrative commands that change nothing. All others are unrepeatable. */
const ADMINISTRATIVE_READS = new Set([
  ...["client|list", "config|get", "slowlog|get", "slowlog|len"],
  ...[
    "acl|dryrun",
    "acl|getuser",
    "acl|list",
    "acl|users",
    "tenant|get",
    "tenant|list",
    "tenant|usage",
  ],
  ...["paxos.groups", "paxos.moves", "paxos.status"],
]);

function classify({ spec: { name, flags } }: Command): CommandKind {
  if (SETTING.has(name)) return "setting";
  if (PINNING.has(name)) return "pinning";
  if (flags.includes("blocking")) return "blocking";
  const isAction = flags.includes("admin") && !ADMINISTRATIVE_READS.has(name);
  return isAction || UNREPEATABLE.has(name) ? "unrepeatable" : "plain";
}

const KINDS = new Map(
  ALL.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]).flatMap(({ name }) => {
    const command = commandNamed(name);
    return command === null ? [] : [[command, classify(command)] as const];
  }),
);

export function kindOf(command: Command | null): CommandKind {
  return command === null ? "plain" : (KINDS.get(command) ?? "plain");
}

/** True if the command can change keys, so that an error must not claim that it had no effect when it may have. */
export function mayWrite({ write, spec: { name } }: Command): boolean {
  return write || name === "eval" || name === "evalsha" || name === "exec";
}

/** True if the command decides as which user, in which database or in which transaction the later ones run. */
export function redirectsCommands(command: Command | null): boolean {
  return ["auth", "hello", "select", "multi"].includes(command?.spec.name ?? "");
}
