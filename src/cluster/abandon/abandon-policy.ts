/**
 * Restores the slots of abandoned groups, on the leader of group 0. It repeats `AbandonRound` until one succeeds. The
 * records in the cluster map are the only state, so a new leader continues by itself.
 */
import type { Millis } from "../../base/ids.ts";
import { hasLeader } from "../../group/group.ts";
import { pendingAbandons } from "../../machine/abandon/records.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../admin-request.ts";
import { run } from "../task.ts";
import { AbandonRound } from "./abandon-round.ts";

/** The longest retry delay. Each attempt briefly pauses slot moves, so the delay doubles after each failure. */
const RETRY_MAX_MS: Millis = 5_000;

export class AbandonPolicy {
  readonly #context: NodeContext;
  readonly #ask: AskNode;
  #round: AbandonRound | null = null;
  /** The reason why no attempt to restore the slots is running. */
  #problem = "";
  #retryMs: Millis = 0;
  #retryTick = 0;
  /**
   * The abandon round number in the cluster map after the last failure. A command that changes it ends the retry delay.
   */
  #failedRound = 0;

  constructor(context: NodeContext, ask: AskNode) {
    this.#context = context;
    this.#ask = ask;
  }

  /** The current step, or the reason for waiting. Only the leader of group 0 knows it. */
  get detail(): string {
    return this.#round?.detail ?? this.#problem;
  }

  /** Call this once per tick. */
  tick(): void {
    const { routes, groups, tick, timings } = this.#context;
    if (routes.abandoned.length === 0 || this.#round !== null) return;
    const { map } = routes;
    if (this.#context.group(0).hosted?.leads !== true || pendingAbandons(map).length === 0) {
      this.#problem = "";
      return;
    }
    if (map.recoveryRound !== this.#failedRound) this.#retryMs = 0;
    else if (tick < this.#retryTick) return;
    const leaderless = groups.find((group) => !hasLeader(group));
    if (leaderless !== undefined) {
      this.#problem = `waiting for a leader of group ${leaderless.id}; if it is lost too, abandon it as well`;
      return;
    }
    this.#round = new AbandonRound(this.#context, this.#ask);
    run(this.#round.run(), (problem) => {
      this.#round = null;
      this.#problem = problem ?? "";
      this.#failedRound = routes.map.recoveryRound ?? 0;
      this.#retryMs = Math.min(Math.max(2 * this.#retryMs, timings.tickMs), RETRY_MAX_MS);
      this.#retryTick = this.#context.tick + this.#retryMs / timings.tickMs;
    });
  }
}
