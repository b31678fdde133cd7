/** Notices scripts and transactions that risk an election, because a leader sends no heartbeats while it runs one. */
import type { SlowScript } from "../admin/status.ts";
import type { Millis } from "../base/ids.ts";
import { OPERATION_STEPS_MAX } from "../base/limits.ts";

/** Two scripts can run between two heartbeats, so the election timeout must outlast both. */
const SCRIPTS_PER_TIMEOUT = 2;

/** If a script with fewer steps takes long, the process has paused while it ran. */
const STEPS_MIN = OPERATION_STEPS_MAX / 100;

const REMEMBERED_MS: Millis = 3_600_000;

export class SlowScripts {
  readonly #electionTimeoutMs: Millis;
  #tookMs: Millis = 0;
  #atMs: Millis = -Infinity;

  constructor(electionTimeoutMs: Millis) {
    this.#electionTimeoutMs = electionTimeoutMs;
  }

  measured(steps: number, tookMs: Millis, atMs: Millis): void {
    if (steps < STEPS_MIN || SCRIPTS_PER_TIMEOUT * tookMs <= this.#electionTimeoutMs) return;
    this.#tookMs = Math.ceil(tookMs);
    this.#atMs = atMs;
  }

  /** Returns the last hour's latest script that took too long, or null. */
  latest(nowMs: Millis): SlowScript | null {
    if (nowMs - this.#atMs >= REMEMBERED_MS) return null;
    return { tookMs: this.#tookMs, neededMs: SCRIPTS_PER_TIMEOUT * this.#tookMs };
  }
}
