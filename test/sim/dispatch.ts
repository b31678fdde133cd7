/** Hands planned commands to a replica: the counterpart of `server/dispatcher.ts`, without its connection. */
import type { Reply } from "../../src/base/reply.ts";
import { END_OF_CURSOR, parseCursor, planPage } from "../../src/commands/cursor.ts";
import type { EveryGroupPlan, GroupPlan, Plan } from "../../src/commands/plan.ts";
import type { LockListOperation } from "../../src/machine/locks/lock-operation.ts";
import type { Operation, ScanOperation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { isMoved } from "../../src/machine/results.ts";
import type { Replica } from "../../src/replica/replica.ts";
import type { RoutedSink } from "../../src/router/lane.ts";
import { aboutTicket } from "../../src/router/lane.ts";
import { NO_GROUP } from "../../src/router/routes.ts";
import { slotsPort } from "../../src/server/slots-port.ts";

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
  | PageAsk;

/** `isFirst`: no earlier command of the connection waits for its answer. */
export function dispatch(replica: Replica, ask: Ask, sink: RoutedSink, isFirst = true): void {
  switch (ask.kind) {
    case "operation":
      submit(replica, ask.operation, sink, isFirst);
      return;
    case "group":
      sendToGroup(replica, ask, sink);
      return;
    case "every-group": {
      const refusal = isWrite(ask.operation) ? replica.refusalOfAll() : null;
      if (refusal === null) sendToAll(replica, ask, sink);
      else sink.resolve(refusal);
      return;
    }
    case "page": {
      const plan = pagePlan(replica, ask);
      if (plan.kind === "group" || plan.kind === "every-group") dispatch(replica, plan, sink);
      else if (plan.kind === "reply") sink.resolve(plan.reply);
    }
  }
}

function submit(replica: Replica, operation: Operation, sink: RoutedSink, isFirst: boolean): void {
  const { routes, router } = replica.routing;
  const group = routes.groupOfOperation(operation);
  if (isWrite(operation)) {
    router.send(group, operation, "write", sink);
    return;
  }
  const reply = isFirst && group !== NO_GROUP ? replica.tryRead(group, operation) : undefined;
  if (reply !== undefined && !isMoved(reply)) sink.resolve(reply);
  else router.send(group, operation, isFirst ? "read" : "readBehindWrites", sink);
}

function sendToGroup(replica: Replica, plan: GroupPlan, sink: RoutedSink): void {
  const { group, operation, ticket, afterMoves, finish = (reply: Reply) => reply } = plan;
  const { routes, router } = replica.routing;
  if (afterMoves !== undefined && routes.hasMoved) {
    sendToAll(replica, afterMoves(), sink);
    return;
  }
  const way = isWrite(operation) ? "write" : "read";
  const finishing: RoutedSink = {
    context: sink.context,
    isOvertaken: sink.context?.lane?.watchWrites(),
    resolve: (reply) => {
      if (afterMoves !== undefined && isMoved(reply)) sendToAll(replica, afterMoves(), sink);
      else sink.resolve(finish(reply));
    },
  };
  if (ticket === undefined) replica[way](group, operation, finishing);
  else router.send(group, operation, way, aboutTicket(ticket, finishing));
}

function sendToAll(replica: Replica, { operation, merge }: EveryGroupPlan, sink: RoutedSink): void {
  replica.routing.everyGroup.send(operation, {
    isOvertaken: sink.context?.lane?.watchWrites(),
    resolve: (replies) => {
      sink.resolve(merge(replies));
    },
  });
}

function pagePlan(replica: Replica, { operation, cursor }: PageAsk): Plan {
  const groups = replica.groups.length;
  const place = parseCursor(cursor, groups);
  // It names a group that this node has not founded yet.
  if (place === null) return { kind: "reply", reply: END_OF_CURSOR };
  if ("kind" in place) throw new Error(`a page has led to cursor ${cursor}`);
  return planPage(operation, place, { groups, slots: slotsPort(replica) });
}
