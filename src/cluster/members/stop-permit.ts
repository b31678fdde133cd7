/**
 * Runs PAXOS.STATUS BEFORE-STOP, which permits a node to stop only if every group keeps its majority.
 *
 * The node first marks itself as stopping, and only then asks the other nodes for their status. Of several nodes that
 * check at the same time, the last one to set its mark therefore sees all the other marks. A node whose check fails
 * clears its mark, so callers must retry after a random pause.
 *
 * The mark is not replicated. It needs no leader, and it disappears when the node restarts.
 */
import type { Millis } from "../../base/ids.ts";
import { STOP_PERMIT_MS } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import { viewCluster } from "../../commands/paxos/cluster-view.ts";
import { readStatus } from "../../admin/status.ts";
import { stopObstacle } from "../../commands/paxos/stop-check.ts";
import { mustNotStop } from "../../admin/errors.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../admin-request.ts";
import type { Task } from "../task.ts";
import { all } from "../task.ts";

/** A healthy node replies much sooner. */
const REPLY_TIMEOUT_MS: Millis = 1_000;

export class StopPermit {
  readonly #context: NodeContext;
  readonly #ask: AskNode;
  #checks = 0;
  #permittedUntilMs = -Infinity;

  constructor(context: NodeContext, ask: AskNode) {
    this.#context = context;
    this.#ask = ask;
  }

  /** True while other nodes must not count on this node's votes. */
  get isMarked(): boolean {
    const { isStopping, clock } = this.#context;
    return isStopping || this.#checks > 0 || clock.monotonicMs() < this.#permittedUntilMs;
  }

  /** Returns OK if this node may stop, and otherwise TRYAGAIN with the reason. */
  *request(): Task<Reply> {
    this.#checks += 1;
    try {
      const obstacle = yield* this.#findObstacle();
      if (obstacle !== null) return mustNotStop(obstacle);
      this.#permittedUntilMs = this.#context.clock.monotonicMs() + STOP_PERMIT_MS;
      return OK;
    } finally {
      this.#checks -= 1;
    }
  }

  *#findObstacle(): Task<string | null> {
    const { self, members, outbound, scheduler } = this.#context;
    const peers = members
      .map(({ id }) => id)
      .filter((id) => id !== self && outbound.isConnected(id));
    const requests = peers.map((id) => this.#ask(["paxos.status", String(id)]));
    const replies = yield* all(requests, { scheduler, ms: REPLY_TIMEOUT_MS });
    const statuses = replies.map((reply) => readStatus(reply));
    // A node that does not reply may still be working, so it must not count as proof that the majority is already lost.
    const silent = peers.find((_, index) => statuses[index] === null);
    if (silent !== undefined) return `node ${silent} is connected but does not reply`;
    const others = statuses.filter((status) => status !== null);
    const own = this.#context.status();
    if (own.diskDamage !== undefined) {
      return `node ${self} could not start again until it has repaired its data directory (${own.diskDamage})`;
    }
    return stopObstacle(viewCluster(own, others));
  }
}
