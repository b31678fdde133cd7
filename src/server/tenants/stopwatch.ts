/** Measures the CPU time of synchronous work, at nearly the cost of reading the monotonic clock. */
import type { Millis } from "../../base/ids.ts";
import type { Clock } from "../../base/ports.ts";

/** Reading the CPU time needs a system call, so it is done at most this often. */
const SAMPLE_MS: Millis = 1;

export class Stopwatch {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #cpuMs: () => Millis;
  /** The time that the process did not run, plus that of finished measurements. */
  #excludedMs = 0;
  #readAtMs = 0;
  #sampledAtMs = 0;
  #sampledCpuMs = 0;

  /** `cpuMs` returns the CPU time of the process. It keeps a pause or a busy machine from counting as work. */
  constructor(clock: Pick<Clock, "monotonicMs">, cpuMs: () => Millis) {
    this.#clock = clock;
    this.#cpuMs = cpuMs;
  }

  /** Returns a mark for {@link stop}. The difference between two marks is the unmeasured work between them. */
  mark(): Millis {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#sampledAtMs >= SAMPLE_MS) {
      const cpuMs = this.#cpuMs();
      const idleMs = nowMs - this.#sampledAtMs - (cpuMs - this.#sampledCpuMs);
      this.#excludedMs += Math.max(0, Math.min(idleMs, nowMs - this.#readAtMs));
      this.#sampledAtMs = nowMs;
      this.#sampledCpuMs = cpuMs;
    }
    this.#readAtMs = nowMs;
    return nowMs - this.#excludedMs;
  }

  /** Returns the time since `mark`. An enclosing measurement does not count this time again. */
  stop(mark: Millis): Millis {
    const elapsedMs = this.mark() - mark;
    this.#excludedMs += elapsedMs;
    return elapsedMs;
  }
}
