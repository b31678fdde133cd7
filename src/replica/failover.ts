/**
 * Moves the requests of local clients between the forward queue and the local log when the leader changes, in order.
 *
 * When this node loses the leadership, requests that it has not proposed go to the next leader. A proposed batch waits
 * until its log index is committed. If the committed entry is that batch, its clients get their replies. Otherwise the
 * batch was not executed, and it goes to the next leader ahead of all later requests.
 */
import type { PeerContext } from "../group/context.ts";
import * as errors from "../group/error-replies.ts";
import type { ForwardPort, ForwardRequest } from "../group/ports.ts";
import { isOriginSink } from "../group/request.ts";
import { Batch } from "./batch.ts";
import type { GroupState } from "./group-state.ts";
import type { Proposals } from "./proposals.ts";
import type { ReadIndexQueue } from "./read-index.ts";

interface Queues {
  readonly proposals: Proposals;
  readonly reads: ReadIndexQueue;
  readonly forwards: ForwardPort;
}

export class Failover {
  readonly #group: GroupState;
  readonly #context: PeerContext;
  readonly #queues: Queues;

  constructor(group: GroupState, context: PeerContext, queues: Queues) {
    this.#group = group;
    this.#context = context;
    this.#queues = queues;
  }

  becomeLeader(): void {
    const { self, boot, load } = this.#context;
    const { proposals, forwards } = this.#queues;
    forwards.held = false;
    forwards.takeOver({
      sent: (request, floor) => {
        const batch = proposals.building(request.sinceTick);
        const { operation, sequence } = request;
        const origin = { node: self, boot, sequence, floor };
        if (request.read) batch.addRead(operation, request);
        else load.add(1, batch.addForwarded(operation, request, origin));
      },
      unsent: ({ operation, read, sink, sinceTick }) => {
        const batch = proposals.building(sinceTick);
        if (read) batch.addRead(operation, sink);
        else load.add(1, batch.add(operation, sink));
      },
    });
    this.retryLost();
  }

  becomeFollower(wasLeader: boolean): void {
    const { proposals, forwards } = this.#queues;
    if (wasLeader) {
      this.#losePendingReads();
      this.#forward(proposals.takeWaiting());
    }
    this.retryLost();
    const { leader } = this.#group;
    forwards.setLeader(leader === this.#context.self ? 0 : leader);
  }

  /**
   * Retries the batches that were not committed at their log index, once the outcome of all other batches is
   * known.
   */
  retryLost(): void {
    const { proposals, forwards } = this.#queues;
    const { isLeader } = this.#group;
    const { hasUndecided } = proposals;
    forwards.held = hasUndecided && !isLeader;
    if (hasUndecided || !proposals.hasLost) return;
    if (isLeader) proposals.proposeLostAgain();
    else this.#forward(proposals.takeLost());
  }

  /**
   * Turns the pending reads into a lost batch, so that they are repeated before the later requests of their clients. A
   * read fails if a later write of its client may have been proposed, because the repeated read could see that write.
   */
  #losePendingReads(): void {
    const { proposals, reads } = this.#queues;
    const batch = new Batch(this.#context.tick);
    for (const { operation, sink, sinceTick, nextIndex } of reads.takeAll()) {
      if (isOriginSink(sink)) sink.refused(errors.NOT_LEADING);
      else if (nextIndex <= proposals.lastIndex && sink.isOvertaken?.() === true)
        sink.resolve(errors.READ_LOST);
      else {
        batch.addRead(sink.fencedRepeat?.(operation) ?? operation, sink);
        batch.sinceTick = Math.min(batch.sinceTick, sinceTick);
      }
    }
    if (batch.reads.length > 0) proposals.retryFirst(batch);
  }

  /** Queues the batches for the next leader. Other nodes resend their requests themselves. */
  #forward(batches: readonly Batch[]): void {
    const requests: ForwardRequest[] = [];
    for (const batch of batches) {
      batch.drain((operation, read, sink) => {
        if (isOriginSink(sink)) sink.refused(errors.NOT_LEADING);
        else requests.push({ operation, read, sink, sinceTick: batch.sinceTick });
      });
    }
    this.#queues.forwards.prepend(requests);
  }
}
