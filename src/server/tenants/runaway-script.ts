/** Remembers a tenant's last script that ran into a limit. If its next call fails too, it is probably stuck in a loop. */
import type { Millis } from "../../base/ids.ts";

export class RunawayScript {
  #sha = "";
  #untilMs = -Infinity;
  #hasFailedAgain = false;

  /** `restMs` is 0 unless this call ran away. */
  failed(sha: string, nowMs: Millis, restMs: Millis): void {
    if (sha !== this.#sha && restMs === 0) return;
    this.#hasFailedAgain = sha === this.#sha;
    this.#sha = sha;
    if (restMs > 0) this.#untilMs = nowMs + restMs;
  }

  succeeded(sha: string): void {
    if (sha === this.#sha) this.#sha = "";
  }

  restMs(sha: string, nowMs: Millis): Millis {
    return sha === this.#sha && this.#hasFailedAgain ? Math.max(0, this.#untilMs - nowMs) : 0;
  }
}
