/**
 * A blocking pop, such as BLPOP. An element that the group has popped is delivered or put back, and never both.
 *
 * A cancellation only removes the waiter. If it finds none, a status check fetches the reply that the group has stored.
 */
import type { Millis } from "../base/ids.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import * as errors from "../group/error-replies.ts";
import { isUnknown } from "../group/reply-outcome.ts";
import type { RequestState, WaitEnd } from "../machine/locks/find-request.ts";
import type { ElementRequest } from "../machine/locks/pops/elements.ts";
import {
  canPutBack,
  hasElement,
  putBackOperation,
  sizeClassOf,
} from "../machine/locks/pops/elements.ts";
import { giveUpOperation } from "../machine/locks/release.ts";
import type { Operation } from "../machine/operation.ts";
import type { RequestHost, RequestId } from "./group-request.ts";
import { GroupRequest } from "./group-request.ts";
import type { RoutedSink } from "./lane.ts";
import type { Outcome } from "./wait-reply.ts";

export class PopRequest extends GroupRequest {
  readonly #pop: ElementRequest;
  /** True while a withdrawn pop stays in the table, until this node knows whether it has popped an element. */
  #isReclaiming = false;
  /** True once the element has been delivered or put back. */
  #isSettled = false;
  /** Completes the cleanup of {@link #findElement}. */
  #resumeCleanup: (() => void) | null = null;

  constructor(host: RequestHost, id: RequestId, pop: ElementRequest, sink: RoutedSink) {
    super(host, id, pop, sink);
    this.#pop = pop;
  }

  override get isFinished(): boolean {
    return this.isAnswered && !this.#isReclaiming;
  }

  /** An element that is popped meanwhile is put back, except that one moved by BLMOVE is still delivered. */
  override deny(error: ErrorReply): void {
    if (canPutBack(this.#pop)) this.withdraw(error);
    else this.cancel(error);
  }

  /** The node may run for a little longer, and must then put back an element that it learns of. */
  override dismiss(): void {
    if (this.undo === null) this.withdraw(errors.STOPPED_UNKNOWN);
    else super.dismiss();
  }

  expire(): void {
    this.withdraw(errors.POP_UNKNOWN);
  }

  protected replied(reply: Reply): void {
    if (this.isAnswered) this.#putBack(reply, 0);
    else if (isUnknown(reply)) this.commandFailed(reply);
    else this.#deliver(reply);
  }

  ended({ reply, endsMs }: WaitEnd): void {
    if (this.isUndoing) return;
    if (this.isAnswered) {
      this.#endReclaiming();
      this.#putBack(reply, endsMs);
      return;
    }
    this.markQueued();
    this.#deliver(reply);
  }

  lookedUp(found: Exclude<RequestState, "moved">): void {
    if (this.isUndoing) return;
    if (found !== "unknown") {
      this.markFound();
      if (found !== "waiting") this.ended(found);
    } else if (this.missed()) {
      if (this.host.context.routes.hasMoved) this.host.lookUpInAllGroups(this, () => this.#lost());
      else this.#lost();
    }
  }

  /** The element has left its key, so the client receives it even during a cancellation. */
  #deliver(reply: Reply): void {
    this.#isSettled = Array.isArray(reply);
    this.answer({ by: "decision", reply });
  }

  /** Ends a pop whose result no group knows. */
  #lost(): void {
    if (this.isAnswered) this.#endReclaiming();
    else if (this.undo === null) this.answer({ by: "node", error: errors.ELEMENT_LOST });
    else if (!this.isUndoing) this.withdraw(errors.ELEMENT_LOST);
  }

  protected sendCancellation(cause: ErrorReply | null, isGivenUp: boolean): void {
    const done = (outcome: Outcome): void => this.answer({ by: "cancellation", outcome });
    if (this.undo !== null) this.undo.cancel(cause, isGivenUp, done);
    else {
      const { withdrawal } = this;
      this.#removeWaiter(isGivenUp ? giveUpOperation(withdrawal) : withdrawal, () =>
        done("nothing-left"),
      );
    }
  }

  protected sendWithdrawal(): void {
    this.#isReclaiming = true;
    this.host.table.addWait(this, false);
    this.#removeWaiter(this.withdrawal, () => undefined);
  }

  #removeWaiter(operation: Operation, removed: () => void): void {
    const done = (found: Reply): void => {
      if (found === 1) {
        this.#endReclaiming();
        removed();
      } else if (!this.isFinished) this.#findElement();
    };
    this.host.cleanups.send(this.firstGroup, operation, {
      done,
      behind: this.session,
      anchor: this,
    });
  }

  /** A stopping node waits only for its cleanups, so a further withdrawal stays pending until the result is known. */
  #findElement(): void {
    if (this.#resumeCleanup === null) {
      const prepare = (send: () => void): void => void (this.#resumeCleanup = send);
      this.host.cleanups.send(this.firstGroup, this.withdrawal, { anchor: this, prepare });
    }
    this.markQueued();
    this.host.lookUp([this]);
  }

  protected override finished(): void {
    const resume = this.#resumeCleanup;
    this.#resumeCleanup = null;
    resume?.();
  }

  #endReclaiming(): void {
    if (!this.#isReclaiming) return;
    this.#isReclaiming = false;
    this.host.table.removeWait(this);
    this.finished();
  }

  /**
   * Puts back an element that no client has received. This is not idempotent, so it is not retried after an UNKNOWN
   * error. The element may then be lost, as it would be if this node crashed.
   */
  #putBack(reply: Reply, endsMs: Millis): void {
    if (this.undo !== null || this.#isSettled) return;
    const { group } = this;
    const { context, cleanups, deliveries } = this.host;
    if (hasElement(reply)) deliveries.add(this, sizeClassOf(reply) === "large");
    const { nowMs } = context.group(group).summary;
    const operation = putBackOperation(this.#pop, reply, endsMs, { group, nowMs });
    if (operation === null) return;
    this.#isSettled = true;
    this.#endReclaiming();
    cleanups.send(group, operation, { anchor: this, atMostOnce: true });
  }
}
