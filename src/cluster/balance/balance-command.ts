/** Runs PAXOS.BALANCE on the leader of group 0. */
import * as errors from "../../admin/errors.ts";
import { BALANCE } from "../../admin/replies.ts";
import type { Reply } from "../../base/reply.ts";
import { isError, OK } from "../../base/reply.ts";
import { onBehalfOf } from "../../group/request.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { placementOperation } from "../../machine/moves/map-operations.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AdminRequest } from "../admin-request.ts";
import { isMember, leadOrForward } from "../admin-request.ts";
import type { Task } from "../task.ts";
import { nextTick, write } from "../task.ts";
import type { Balancer } from "./balancer.ts";

/** Turns balancing on or off. Without an argument, returns the status. */
export function* balanceCommand(
  context: NodeContext,
  request: AdminRequest,
  balancer: Balancer,
): Task<Reply> {
  const word = (request.args[1] ?? "").toLowerCase();
  const group = context.group(0);
  for (; ; yield* nextTick()) {
    if (!isMember(context, context.self)) return errors.NO_MEMBER;
    if (group.summary.level < FEATURES.placement) return errors.NO_PLACEMENT;
    if (leadOrForward(context, request) === null) continue;
    if (context.routes.map.placement === undefined) return errors.NO_PLACEMENT;
    if (word !== "") break;
    const status = balancer.status();
    if (status !== null) return BALANCE.encode(status);
  }
  request.isStarted = true;
  const operation = placementOperation({ kind: "balancing", on: word === "on" });
  const reply = yield* write(group, operation, onBehalfOf(request.sink));
  return isError(reply) ? reply : OK;
}
