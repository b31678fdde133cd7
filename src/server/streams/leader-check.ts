/** Measures whether this node reaches its leaders, with reads that take the same path as those of clients. */
import { gather } from "../../base/scheduling/gather.ts";
import type { Millis } from "../../base/ids.ts";
import { isError } from "../../base/reply.ts";
import type { NodeCore } from "../../core/node-core.ts";
import type { Group } from "../../group/group.ts";
import { READ_VERSION } from "../../router/lock-version.ts";

/** The shortest intervals between checks, whatever the number of agents. */
const INTERVAL_MS = { urgent: 40, idle: 900 };

/** A check that has not ended by then is repeated, because its read may be waiting for a retry. */
const REPEAT_MS: Millis = 200;

export class LeaderCheck {
  readonly #core: NodeCore;
  #startedAtMs: Millis = -Infinity;
  /** When the first check since the last successful one started. */
  #waitingSinceMs: Millis | null = null;
  #open = 0;

  constructor(core: NodeCore) {
    this.#core = core;
  }

  /** Starts a check if one is due, and returns how long the leaders have left the checks unanswered. */
  stalledMs(isUrgent: boolean): Millis {
    const nowMs = this.#core.clock.monotonicMs();
    // A failed check says nothing about the time in which no check ran.
    if (this.#open === 0 && nowMs - this.#startedAtMs > 2 * INTERVAL_MS.idle)
      this.#waitingSinceMs = null;
    const intervalMs =
      this.#open > 0 ? REPEAT_MS * this.#open : INTERVAL_MS[isUrgent ? "urgent" : "idle"];
    if (nowMs - this.#startedAtMs >= intervalMs) this.#start(nowMs);
    return Math.floor(nowMs - (this.#waitingSinceMs ?? nowMs));
  }

  #start(nowMs: Millis): void {
    const { groups, outages } = this.#core;
    const failed = outages.failedGroups();
    this.#startedAtMs = nowMs;
    this.#waitingSinceMs ??= nowMs;
    this.#open += 1;
    gather<Group, boolean>(
      // No other node could serve a group that is down everywhere. No client waits for a new group's first election.
      groups.filter(({ id, summary }) => !failed.has(id) && (id === 0 || summary.slots.size > 0)),
      (group, done) => group.read(READ_VERSION, { resolve: (reply) => done(!isError(reply)) }),
      (results) => {
        this.#open -= 1;
        if (results.every(Boolean)) this.#waitingSinceMs = null;
      },
    );
  }
}
