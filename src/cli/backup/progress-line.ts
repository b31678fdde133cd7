/** Shows the progress of a backup on standard error, because standard output may carry the backup itself. */
import type { Progress } from "./download.ts";

/** A terminal rewrites one line. A log gets a new line each time, so it is updated less often. */
const INTERVAL_MS = { terminal: 100, log: 2_000 } as const;

export class ProgressLine {
  readonly #isTerminal = process.stderr.isTTY;
  #shownMs = performance.now();
  #isOnScreen = false;

  show({ rows, totalRows, bytes }: Progress): void {
    const nowMs = performance.now();
    if (nowMs - this.#shownMs < INTERVAL_MS[this.#isTerminal ? "terminal" : "log"]) return;
    this.#shownMs = nowMs;
    const percent = Math.floor((100 * rows) / Math.max(totalRows, 1));
    const text = `Backing up: ${percent}% (${sizeText(bytes)})`;
    process.stderr.write(this.#isTerminal ? `\r${text}\u001B[K` : `${text}\n`);
    this.#isOnScreen = this.#isTerminal;
  }

  clear(): void {
    if (this.#isOnScreen) process.stderr.write("\r\u001B[K");
    this.#isOnScreen = false;
  }
}

export function sizeText(bytes: number): string {
  if (bytes < 1e3) return `${bytes} bytes`;
  return bytes < 1e6 ? `${(bytes / 1e3).toFixed(1)} kB` : `${(bytes / 1e6).toFixed(1)} MB`;
}
