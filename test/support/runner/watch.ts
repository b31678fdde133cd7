/** Detects a hung test process: one that records no result within its timeout. */
import { ResultsReader, Tally, type TestRecord } from "../results.ts";

/** Added to a test's timeout, for loading the file and for exiting. */
const graceMs = Number(process.env["PAXLOCK_TEST_GRACE_MS"] ?? 60_000);

export class Watch {
  readonly #reader: ResultsReader;
  readonly #onRecord: (entry: TestRecord) => void;
  #lastMs = performance.now();
  #tally = new Tally();

  constructor(results: string, onRecord: (entry: TestRecord) => void) {
    this.#reader = new ResultsReader(results);
    this.#onRecord = onRecord;
  }

  /** Forwards the records written since the last call. */
  take(): boolean {
    const fresh = this.#reader.take();
    for (const entry of fresh) {
      if (entry.kind === "file") this.#tally = new Tally();
      this.#tally.add(entry);
      this.#onRecord(entry);
    }
    return fresh.length > 0;
  }

  /** Returns the reason to kill the process, or null. */
  check(): string | null {
    const nowMs = performance.now();
    if (this.take()) this.#lastMs = nowMs;
    const { unsettled, timeoutMs } = this.#tally;
    const silentMs = Math.round(nowMs - this.#lastMs);
    const limitMs = graceMs + (unsettled > 0 ? timeoutMs : 0);
    if (silentMs <= limitMs) return null;
    return unsettled > 0
      ? `killed: no test settled for ${silentMs} ms`
      : `killed: did not end within ${silentMs} ms of its last test`;
  }
}
