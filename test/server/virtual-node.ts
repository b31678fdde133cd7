/** Virtual time for the tests of the fair queue. It passes only when a test works or waits. */
export class VirtualNode {
  #nowMs = 0;
  #cpuMs = 0;
  #timers: { readonly atMs: number; readonly run: () => void }[] = [];
  readonly clock = { monotonicMs: (): number => this.#nowMs };
  readonly cpuMs = (): number => this.#cpuMs;
  readonly scheduler = {
    after: (ms: number, run: () => void): (() => void) => {
      const timer = { atMs: this.#nowMs + ms, run };
      this.#timers.push(timer);
      return () => {
        this.#timers = this.#timers.filter((other) => other !== timer);
      };
    },
    defer: (run: () => void): void => void this.scheduler.after(0, run),
  };

  work(ms: number): void {
    this.#nowMs += ms;
    this.#cpuMs += ms;
  }

  /** Runs an event loop iteration after each idle millisecond. */
  wait(ms: number): void {
    for (const endMs = this.#nowMs + ms; this.#nowMs < endMs;) {
      this.#nowMs += 1;
      const due = this.#timers.filter(({ atMs }) => atMs <= this.#nowMs);
      this.#timers = this.#timers.filter(({ atMs }) => atMs > this.#nowMs);
      for (const { run } of due) run();
    }
  }
}
