/** Helpers for building command plans and for merging the replies of several groups. */
import type { Reply } from "../base/reply.ts";
import { isError, OK } from "../base/reply.ts";
import { isWrite } from "../machine/operations/table.ts";
import type { EvalOperation } from "../machine/operation.ts";
import { evalOperation } from "../machine/operation.ts";
import type { ScriptCommand } from "../machine/script/port.ts";
import * as errors from "./error-replies.ts";
import type { Plan, ScriptPlan } from "./plan.ts";

/** The result when a script calls a command that needs a client connection. */
export const NOT_ALLOWED_IN_SCRIPT: ScriptCommand = {
  kind: "reply",
  reply: errors.NOT_FROM_SCRIPT,
};

/** Returns a plan that replies immediately. */
export function answer(reply: Reply): Plan {
  return { kind: "reply", reply };
}

export function scriptOperation(plan: ScriptPlan, db: number, body: string | null): EvalOperation {
  const { sha, keys, args, readOnly, access } = plan;
  return evalOperation({ db, sha, body, keys, args, readOnly, access });
}

/** Returns the first error among the groups' replies, or null. */
export function firstError(replies: readonly Reply[]): Reply {
  for (const reply of replies) if (isError(reply)) return reply;
  return null;
}

/** Returns OK if every group succeeded, or a group's own error if all failed. A mixed outcome has a separate error. */
export function mergeOk(replies: readonly Reply[]): Reply {
  const failed = replies.find(isError);
  if (failed === undefined) return OK;
  if (replies.every(isError)) return failed;
  const done = replies.filter((reply) => !isError(reply)).length;
  return errors.partlyDone(done, replies.length, failed);
}

/** Adds up the groups' integer replies, unless one is an error. */
export function mergeSum(replies: readonly Reply[]): Reply {
  let sum = 0;
  for (const reply of replies) if (typeof reply === "number") sum += reply;
  return firstError(replies) ?? sum;
}

/** Converts a plan for use in a script or transaction, which runs entirely in one group. */
export function inScript(plan: Plan): ScriptCommand {
  switch (plan.kind) {
    case "reply":
    case "publish":
      return plan;
    case "every-group":
      return {
        kind: "operation",
        operation: plan.operation,
        write: isWrite(plan.operation),
        finish: (reply) => plan.merge([reply]),
      };
    case "group":
    case "operation":
      return { ...plan, kind: "operation", write: isWrite(plan.operation) };
    case "steps":
    case "script":
    case "alone":
    case "local-read":
    case "external":
    case "silent":
    case "close":
    case "shutdown":
    case "subscription":
    case "subscriptions":
    case "nodes":
    case "paxos":
    case "lock-wait":
    case "element-wait":
    case "lock-watch":
    case "lock-ticket":
    case "lock-session":
    case "lock-deadlocks":
      return NOT_ALLOWED_IN_SCRIPT;
  }
}

/** Replies to a HELP subcommand in Redis's format: a headline, the given lines, and an entry for HELP itself. */
export function help(command: string, lines: readonly string[]): Plan {
  const text = [
    `${command} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
    ...lines,
    "HELP",
    "    Prints this help.",
  ];
  return answer(text.map((line) => ({ kind: "status", text: line })));
}
