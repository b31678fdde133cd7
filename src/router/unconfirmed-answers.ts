/**
 * Tracks the early answers of one forward queue until the leader's own reply arrives. Before then, other nodes may not
 * have published the messages of that write, so a PUBLISH of the same connection would overtake them.
 */
import type { ClientContext, Lane } from "./lane.ts";

interface Answer {
  readonly sequence: number;
  readonly tick: number;
}

export class UnconfirmedAnswers {
  /** The latest early answer of each connection, oldest first. */
  readonly #answers = new Map<Lane, Answer>();

  get size(): number {
    return this.#answers.size;
  }

  add(context: ClientContext | undefined, answer: Answer): void {
    const lane = context?.lane;
    if (lane === undefined) return;
    if (!this.#answers.delete(lane)) lane.unconfirmedGroups += 1;
    this.#answers.set(lane, answer);
  }

  /** Ends the wait for the answers up to a sequence number or a tick. */
  releaseThrough(field: keyof Answer, last: number): void {
    for (const [lane, answer] of this.#answers) {
      if (answer[field] > last) return;
      this.#answers.delete(lane);
      lane.unconfirmedGroups -= 1;
      if (lane.unconfirmedGroups > 0) continue;
      const { onConfirmed } = lane;
      lane.onConfirmed = null;
      onConfirmed?.();
    }
  }
}
