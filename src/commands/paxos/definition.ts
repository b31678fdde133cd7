/** The definition of an administrative command. `src/README.md` has an example. */
import type { NodeId } from "../../base/ids.ts";
import { NODE_ID_MAX } from "../../base/limits.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import type { Task } from "../../base/scheduling/task.ts";
import { parseInteger } from "../arguments.ts";
import * as errors from "../error-replies.ts";
import type { CommandMetadata } from "../metadata.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import type { ServerPort } from "../server-port.ts";
import type { CommandSpec, Planned } from "../spec.ts";
import type { SwitchKind } from "../traits.ts";
import type { AdminPort } from "./admin-port.ts";

/** Returned instead of a reply, to route and run the command again on the next tick. */
export const RETRY = Symbol("retry");

export type Outcome = Reply | typeof RETRY;

/** The part of a definition that `cluster/admin.ts` executes. */
export interface AdminHandler<Input = unknown, Port = AdminPort> {
  /** In lower case. */
  readonly name: string;
  /** Nodes forward the arguments unparsed, so each node parses them. `args[0]` is the command name. */
  parse(args: readonly string[]): Input | ErrorReply;
  /**
   * The node that calls {@link run}. By default, this is the node that has received the command.
   *
   * - `leader` is the leader of group 0. After a failover the command runs again, so it must be idempotent.
   * - A function selects one node. The command fails if the link to that node breaks.
   */
  readonly runsOn?: "leader" | ((input: Input, self: NodeId) => NodeId);
  /** Runs on each node before that node forwards or runs the command. An error ends the command. */
  check?(node: Port, input: Input): ErrorReply | null;
  run(node: Port, input: Input): Task<Outcome>;
  /** True if the call changes nothing, so that a timeout is not reported as an unknown outcome. */
  isQuery?(input: Input): boolean;
  /** Replaces the reply to a forwarded command. `mayHaveRun` is true if an earlier attempt may have taken effect. */
  afterForwarding?(reply: Reply, mayHaveRun: boolean): Outcome;
}

/** An entry of the table. A command without a handler is executed by its `plan`, like a data command. */
export type AdminSpec = CommandSpec & {
  /** True if a successful call is recorded in the history. */
  readonly isAudited: (args: readonly string[]) => boolean;
  readonly handler?: AdminHandler;
};

export const ADMIN_METADATA = {
  flags: ["admin", "noscript", "loading", "stale"],
  tips: ["nondeterministic_output"],
  group: "paxos",
} as const;

interface Definition<Input>
  extends
    AdminHandler<Input>,
    Omit<CommandMetadata, keyof typeof ADMIN_METADATA | "subcommands">,
    Pick<AdminSpec, "level" | "allowed" | "isAudited">,
    Pick<Planned, "onSwitch"> {
  /** Runs first, and only on the client's node. A plan that it returns replaces the command. */
  readonly intercept?: (args: readonly string[], server: ServerPort) => Plan | null;
}

export function adminCommand<Input>(definition: Definition<Input>): AdminSpec {
  // In a CommandSpec, `parse` and `run` would define a data command.
  const { parse, run: _, intercept, ...metadata } = definition;
  const dispatch = (args: readonly string[]): Plan => {
    const input = parse(args);
    return isInvalid(input) ? answer(input) : { kind: "paxos", args };
  };
  return {
    ...ADMIN_METADATA,
    ...metadata,
    onSwitch: definition.onSwitch,
    handler: definition as AdminHandler,
    plan: (args, _session, server) => intercept?.(args, server) ?? dispatch(args),
  };
}

/** True if the result of a `parse` function is an error. */
export function isInvalid(input: unknown): input is ErrorReply {
  return isError(input as Reply);
}

export const NODE_ID = { name: "node-id", type: "integer" } as const;

export function parseNodeId(text: string): NodeId | ErrorReply {
  const id = parseInteger(text);
  return id === null || id < 1 || id > NODE_ID_MAX ? errors.notANodeId(text) : Number(id);
}

export function hasArguments(args: readonly string[]): boolean {
  return args.length > 1;
}

/** For a command that only reports if it has no arguments. */
export function tiedWithArguments(args: readonly string[]): SwitchKind {
  return hasArguments(args) ? "tied" : "plain";
}
