/**
 * Records the commands that administer the cluster in the history, once they have succeeded. Changes of users and
 * tenants, and flushes, are recorded by the state machine instead. CONFIG SET may also run inside a transaction, so
 * `server/server-port.ts` records it.
 */
import type { Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import { ADMIN_COMMANDS } from "../../commands/paxos/table.ts";
import type { Plan } from "../../commands/plan.ts";

/** For each command, whether a call with these arguments is recorded. */
const RECORDED = new Map(ADMIN_COMMANDS.map(({ name, isAudited }) => [name, isAudited]));

/** Returns the text to record for a command, or null if it is not recorded. */
export function describeAction(command: string, args: readonly string[]): string | null {
  if (RECORDED.get(command)?.(args) !== true) return null;
  return [command.toUpperCase(), ...args.slice(1)].join(" ");
}

/** Returns a plan that also calls `record` if its reply is not an error. */
export function audited(plan: Plan, record: () => void): Plan {
  const observe = (reply: Reply): Reply => {
    if (!isError(reply)) record();
    return reply;
  };
  if (plan.kind === "reply") observe(plan.reply);
  if (plan.kind === "paxos") return { ...plan, finish: observe };
  if (plan.kind === "alone") return { ...plan, plan: () => audited(plan.plan(), record) };
  if (plan.kind === "steps") return { ...plan, next: (reply) => audited(plan.next(reply), record) };
  if (plan.kind !== "group") return plan;
  const { finish = (reply) => reply } = plan;
  return { ...plan, finish: (reply) => observe(finish(reply)) };
}
