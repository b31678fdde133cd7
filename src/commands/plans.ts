/** Small plans and mergers that several commands use. */
import type { Reply } from "../base/reply.ts";
import { isError, OK } from "../base/reply.ts";
import { isWrite } from "../machine/operations/table.ts";
import type { ScriptCommand } from "../machine/script/port.ts";
import * as errors from "./error-replies.ts";
import type { Plan } from "./plan.ts";

/** The answer to a script that calls what only a connection can. */
export const NOT_ALLOWED_IN_SCRIPT: ScriptCommand = {
  kind: "reply",
  reply: errors.NOT_FROM_SCRIPT,
};

/** Answers at once. */
export function answer(reply: Reply): Plan {
  return { kind: "reply", reply };
}

/** The first error of all groups, or null. */
export function firstError(replies: readonly Reply[]): Reply {
  for (const reply of replies) if (isError(reply)) return reply;
  return null;
}

/**
 * OK when every group has done it. The error of one group says what is so in that group only, so it is
 * the answer only where no group has done anything.
 */
export function mergeOk(replies: readonly Reply[]): Reply {
  const failed = replies.find(isError);
  if (failed === undefined) return OK;
  if (replies.every(isError)) return failed;
  const done = replies.filter((reply) => !isError(reply)).length;
  return errors.partlyDone(done, replies.length, failed);
}

/** The sum of the integers that the groups answered. */
export function mergeSum(replies: readonly Reply[]): Reply {
  let sum = 0;
  for (const reply of replies) if (typeof reply === "number") sum += reply;
  return firstError(replies) ?? sum;
}

/** A plan for all groups as a script of the only group runs it. */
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

/** Answers a HELP subcommand: a headline, the given lines, and HELP itself, as status replies. */
export function help(command: string, lines: readonly string[]): Plan {
  const text = [
    `${command} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`,
    ...lines,
    "HELP",
    "    Prints this help.",
  ];
  return answer(text.map((line) => ({ kind: "status", text: line })));
}
