/** Executes the plans that name their groups. This needs no client connection, so the simulator uses it too. */
import { assert } from "../base/assert.ts";
import type { Reply } from "../base/reply.ts";
import type { EveryGroupPlan, GroupPlan, StepsPlan } from "../commands/plan.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { GroupsSink } from "../group/request.ts";
import { onBehalfOf } from "../group/request.ts";
import { RESEND_UNKNOWN } from "../machine/error-replies.ts";
import type { Operation } from "../machine/operation.ts";
import { isWrite } from "../machine/operations/table.ts";
import { isMoved } from "../machine/replies/results.ts";
import type { RoutedSink, SendMethod } from "../router/lane.ts";
import { aboutTicket } from "../router/lane.ts";
import { isResent } from "../router/resends.ts";

export function sendToGroup(
  node: NodeCore,
  plan: GroupPlan,
  way: SendMethod,
  sink: RoutedSink,
): void {
  const { group, operation, ticket, afterMoves, finish = (reply: Reply) => reply } = plan;
  if (ticket === undefined && rejectsResend(operation, sink)) return;
  const finishing: RoutedSink = {
    context: sink.context,
    isOvertaken: sink.context?.lane?.watchWrites(),
    resolve: (reply) => {
      if (afterMoves !== undefined && isMoved(reply)) sendToAll(node, afterMoves(), sink);
      else sink.resolve(finish(reply));
    },
  };
  if (ticket === undefined) node.group(group)[way](operation, finishing);
  else node.router.send(group, operation, way, aboutTicket(ticket, finishing));
}

export function sendToAll(node: NodeCore, plan: EveryGroupPlan, sink: RoutedSink): void {
  if (rejectsResend(plan.operation, sink)) return;
  const { everyGroup } = node;
  const merging: GroupsSink = {
    context: sink.context,
    isOvertaken: sink.context?.lane?.watchWrites(),
    resolve: (replies) => {
      sink.resolve(plan.merge(replies));
    },
  };
  if (plan.prepare === undefined) everyGroup.send(plan.operation, merging);
  else plan.prepare((operation) => everyGroup.send(operation, merging));
}

export function runSteps(node: NodeCore, { first, next }: StepsPlan, sink: RoutedSink): void {
  if (rejectsResend(first.operation, sink)) return;
  const step: RoutedSink = {
    context: onBehalfOf(sink),
    resolve: (reply) => {
      const plan = next(reply);
      if (plan.kind === "steps") {
        runSteps(node, plan, sink);
        return;
      }
      assert(plan.kind === "reply", "the last step returns a reply");
      sink.resolve(plan.reply);
    },
  };
  if (first.kind === "every-group") sendToAll(node, first, step);
  else sendToGroup(node, first, isWrite(first.operation) ? "write" : "readBehindWrites", step);
}

/** A write that is not routed by its keys may have run without a receipt. Only SCRIPT LOAD is safe to repeat. */
function rejectsResend(operation: Operation, sink: RoutedSink): boolean {
  if (!isResent(sink.context) || !isWrite(operation)) return false;
  if (operation.kind === "script-load") return false;
  sink.resolve(RESEND_UNKNOWN);
  return true;
}
