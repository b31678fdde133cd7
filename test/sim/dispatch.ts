/** Passes planned commands to a replica: the counterpart of `server/dispatcher.ts`, without a connection. */
import { END_OF_CURSOR, parseCursor, planPage } from "../../src/commands/cursor.ts";
import type { EveryGroupPlan, GroupPlan, Plan, StepsPlan } from "../../src/commands/plan.ts";
import type { LockListOperation } from "../../src/machine/locks/lock-operation.ts";
import type { Operation, ScanOperation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { isMoved } from "../../src/machine/replies/results.ts";
import type { NodeCore } from "../../src/core/node-core.ts";
import type { RoutedSink } from "../../src/router/lane.ts";
import { NO_GROUP } from "../../src/router/routes.ts";
import { runSteps, sendToAll, sendToGroup } from "../../src/server/group-plans.ts";
import { slotsPort } from "../../src/server/discovery/slots-port.ts";

/** One step of SCAN or LOCK.LIST: its plan depends on the node that is asked. */
interface PageAsk {
  readonly kind: "page";
  readonly operation: ScanOperation | LockListOperation;
  readonly cursor: string;
}

export type Ask =
  | { readonly kind: "operation"; readonly operation: Operation }
  | GroupPlan
  | EveryGroupPlan
  | StepsPlan
  | PageAsk;

/** `isFirst`: no earlier command of the connection waits for its answer. */
export function dispatch(core: NodeCore, ask: Ask, sink: RoutedSink, isFirst = true): void {
  switch (ask.kind) {
    case "operation":
      submit(core, ask.operation, sink, isFirst);
      return;
    case "group":
      submitToGroup(core, ask, sink);
      return;
    case "every-group": {
      const refusal = isWrite(ask.operation) ? core.refusalOfAll() : null;
      if (refusal === null) sendToAll(core, ask, sink);
      else sink.resolve(refusal);
      return;
    }
    case "steps":
      runSteps(core, ask, sink);
      return;
    case "page": {
      const plan = pagePlan(core, ask);
      if (plan.kind === "group" || plan.kind === "every-group") dispatch(core, plan, sink);
      else if (plan.kind === "reply") sink.resolve(plan.reply);
    }
  }
}

function submit(core: NodeCore, operation: Operation, sink: RoutedSink, isFirst: boolean): void {
  const { routes, router } = core;
  const group = routes.groupOfOperation(operation);
  if (isWrite(operation)) {
    router.send(group, operation, "write", sink);
    return;
  }
  const reply = isFirst && group !== NO_GROUP ? core.group(group).tryRead(operation) : undefined;
  if (reply !== undefined && !isMoved(reply)) sink.resolve(reply);
  else router.send(group, operation, isFirst ? "read" : "readBehindWrites", sink);
}

function submitToGroup(core: NodeCore, plan: GroupPlan, sink: RoutedSink): void {
  if (plan.afterMoves !== undefined && core.routes.hasMoved) {
    sendToAll(core, plan.afterMoves(), sink);
  } else sendToGroup(core, plan, isWrite(plan.operation) ? "write" : "read", sink);
}

function pagePlan(core: NodeCore, { operation, cursor }: PageAsk): Plan {
  const groups = core.groupCount;
  const place = parseCursor(cursor, groups);
  // The cursor names a group that this node has not created yet.
  if (place === null) return { kind: "reply", reply: END_OF_CURSOR };
  if ("kind" in place) throw new Error(`a page has led to cursor ${cursor}`);
  return planPage(operation, place, { groups, slots: slotsPort(core) });
}
