/**
 * Runs PAXOS.STATUS BEFORE-STOP, which permits a node to stop only if every group keeps its majority.
 *
 * The node first marks itself as stopping, and only then asks the other nodes for their status. Of several nodes that
 * check at the same time, the last one to set its mark therefore sees all the other marks. A node whose check fails
 * clears its mark, so callers must retry after a random pause.
 *
 * The mark is not replicated. It needs no leader and no feature level, and it disappears when the node restarts.
 */
import type { Millis, NodeId } from "../../base/ids.ts";
import { STOP_PERMIT_MS } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import { viewCluster } from "../../commands/paxos/cluster-view.ts";
import type { NodeStatus } from "../../commands/paxos/paxos-status.ts";
import { readStatus } from "../../commands/paxos/paxos-status.ts";
import { stopObstacle } from "../../commands/paxos/stop-check.ts";
import { mustNotStop } from "../../group/error-replies.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../split/survey.ts";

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

  /** Replies with OK if this node may stop, and otherwise with TRYAGAIN and the reason. */
  request(done: (reply: Reply) => void): void {
    this.#checks += 1;
    this.#askPeers((others, silent) => {
      // A silent node may be working, so its silence must not pass for a majority that is lost anyway.
      const obstacle =
        silent === undefined
          ? stopObstacle(viewCluster(this.#context.status(), others))
          : `node ${silent} is connected but does not reply`;
      if (obstacle === null) {
        this.#permittedUntilMs = this.#context.clock.monotonicMs() + STOP_PERMIT_MS;
      }
      this.#checks -= 1;
      done(obstacle === null ? OK : mustNotStop(obstacle));
    });
  }

  #askPeers(done: (statuses: readonly NodeStatus[], silent: NodeId | undefined) => void): void {
    const { self, members, outbound, scheduler } = this.#context;
    const peers = members
      .map(({ id }) => id)
      .filter((id) => id !== self && outbound.isConnected(id));
    const replies = new Map<NodeId, NodeStatus | null>();
    let isDone = false;
    const finish = (): void => {
      if (isDone) return;
      isDone = true;
      cancel();
      const statuses = [...replies.values()].filter((status) => status !== null);
      done(
        statuses,
        peers.find((id) => !replies.get(id)),
      );
    };
    const cancel = scheduler.after(REPLY_TIMEOUT_MS, finish);
    if (peers.length === 0) finish();
    for (const id of peers) {
      this.#ask(["paxos.status", String(id)], {
        resolve: (reply) => {
          if (replies.set(id, readStatus(reply)).size === peers.length) finish();
        },
      });
    }
  }
}
