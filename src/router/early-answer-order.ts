/**
 * Decides whether a follower may answer a forwarded write from its own log, ahead of earlier requests.
 *
 * An early answer may pass only the reads of other connections. They are concurrent with the write, so either reply may
 * come first. Behind a read of its own connection, a grant would age unnoticed in the reply queue. Of the node's own
 * reads it passes only {@link READ_VERSION}, which says nothing about any request. A node with agents sends that read
 * many times per second.
 */
import type { SequenceMap } from "../base/collections/sequence-map.ts";
import type { Operation } from "../machine/operation.ts";
import type { ClientContext, Lane } from "./lane.ts";
import { READ_VERSION } from "./lock-version.ts";

export interface OrderedRequest {
  readonly sequence: number;
  readonly read: boolean;
  readonly operation: Operation;
  readonly context: ClientContext | undefined;
  /** The connection of a read that early answers may pass. Only {@link EarlyAnswerOrder} sets it. */
  passedLane: Lane | null;
}

export class EarlyAnswerOrder {
  readonly #unanswered: Pick<SequenceMap<OrderedRequest>, "get">;
  /** Every unanswered request below this sequence number is a read that may be passed. */
  #passedBelow = 1;
  /** The number of such reads for each connection. */
  readonly #passedReads = new WeakMap<Lane, number>();

  constructor(unanswered: Pick<SequenceMap<OrderedRequest>, "get">) {
    this.#unanswered = unanswered;
  }

  /** `floor` is the lowest sequence number without a reply. */
  mayAnswer(write: OrderedRequest, floor: number): boolean {
    if (write.sequence === floor) return true;
    this.#passedBelow = Math.max(this.#passedBelow, floor);
    for (; this.#passedBelow < write.sequence; this.#passedBelow += 1) {
      const earlier = this.#unanswered.get(this.#passedBelow);
      if (earlier === undefined || earlier.operation === READ_VERSION) continue;
      const reader = earlier.context?.lane;
      if (!earlier.read || reader === undefined) return false;
      earlier.passedLane = reader;
      this.#countPassedReads(reader, 1);
    }
    const writer = write.context?.lane;
    return writer !== undefined && (this.#passedReads.get(writer) ?? 0) === 0;
  }

  /** Call this once for each request that gets its reply. */
  answered({ passedLane }: OrderedRequest): void {
    if (passedLane !== null) this.#countPassedReads(passedLane, -1);
  }

  #countPassedReads(lane: Lane, change: 1 | -1): void {
    this.#passedReads.set(lane, (this.#passedReads.get(lane) ?? 0) + change);
  }
}
