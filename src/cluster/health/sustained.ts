/** A condition that changes slowly: it turns on or off only when the evidence has prevailed for a whole period. */
import type { Millis } from "../../base/ids.ts";

export class Sustained {
  #isOn = false;
  #balanceMs: Millis = 0;
  readonly #periodMs: Millis;

  constructor(periodMs: Millis) {
    this.#periodMs = periodMs;
  }

  get isOn(): boolean {
    return this.#isOn;
  }

  /** Adds a sample that covers `ms`, and returns the new state. */
  add(isSo: boolean, ms: Millis): boolean {
    this.#balanceMs = Math.max(0, Math.min(this.#periodMs, this.#balanceMs + (isSo ? ms : -ms)));
    if (this.#balanceMs === (isSo ? this.#periodMs : 0)) this.#isOn = isSo;
    return this.#isOn;
  }
}
