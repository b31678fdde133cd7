/** Rate-limits the transport's log messages, so that a problem that recurs on every retry does not flood the log. */
import type { Millis } from "../base/ids.ts";

/** The destination of log messages, such as a pino logger. */
export interface TransportLog {
  info(line: string): void;
  warn(line: string): void;
}

/** The number of subjects that are tracked. At the limit, the oldest is evicted, so its messages may repeat early. */
const SUBJECTS_MAX = 256;

/** The number of distinct messages that are tracked per subject. */
const LINES_MAX = 8;

export class ProblemLog {
  readonly #log: TransportLog;
  readonly #repeatMs: Millis;
  readonly #nowMs: () => Millis;
  /** When each line was last written, by subject and line. */
  readonly #written = new Map<string, Map<string, Millis>>();

  constructor(log: TransportLog, repeatMs: Millis, nowMs: () => Millis) {
    this.#log = log;
    this.#repeatMs = repeatMs;
    this.#nowMs = nowMs;
  }

  /** Logs a warning, unless the same line was logged for this subject recently. */
  warn(subject: string, line: string): void {
    const nowMs = this.#nowMs();
    let lines = this.#written.get(subject);
    if (lines === undefined) {
      lines = new Map();
      this.#written.set(subject, lines);
      dropOldest(this.#written, SUBJECTS_MAX);
    }
    const writtenMs = lines.get(line);
    if (writtenMs !== undefined && nowMs - writtenMs < this.#repeatMs) return;
    lines.delete(line);
    lines.set(line, nowMs);
    dropOldest(lines, LINES_MAX);
    this.#log.warn(line);
  }

  /** Call this when a subject's problem is resolved, so that its next warning is logged immediately. */
  forget(subject: string): void {
    this.#written.delete(subject);
  }
}

function dropOldest(map: Map<string, unknown>, most: number): void {
  if (map.size <= most) return;
  for (const key of map.keys()) {
    map.delete(key);
    return;
  }
}
