/** Keeps track of the damaged files of an open data directory, from their discovery to their repair. */
import { setTimeout as sleep } from "node:timers/promises";
import { errorMessage } from "../base/error-message.ts";
import type { GroupId } from "../base/ids.ts";
import type { Rewritten, StorageDamage } from "../base/ports.ts";
import { type StorageOptions, VERIFY_PAUSE_MS } from "./folder.ts";
import { DATA_FILE } from "./format.ts";
import { segmentName } from "./log-segment.ts";
import { LogVerifier } from "./log-verifier.ts";
import type { LogWriter } from "./log-writer.ts";
import type { SegmentFiles } from "./segment-files.ts";
import type { StateNotice } from "./thread-protocol.ts";

/** The pause between two reads of the log. */
const STEP_PAUSE_MS = 50;

interface WatchedLog {
  readonly writer: LogWriter;
  readonly files: SegmentFiles;
  /** Starts deleting the obsolete segments. */
  trim(): void;
}

export class DamageWatch {
  /** The number of times that a file was found damaged since the start. */
  found = 0;
  readonly #options: StorageOptions;
  readonly #log: WatchedLog;
  readonly #closed = new AbortController();
  /** The reason for each damaged file, by file name. */
  readonly #reasons = new Map<string, string>();
  /** The damaged segments that are still part of the log. */
  readonly #segments = new Set<number>();
  #rewrite: Pick<StorageDamage, "id" | "groups"> = { id: 0, groups: [] };

  /** Starts to verify the log. The state thread verifies the state file. */
  constructor(options: StorageOptions, log: WatchedLog) {
    this.#options = options;
    this.#log = log;
    void this.#watchLog();
  }

  get damage(): StorageDamage | null {
    if (this.#reasons.size === 0) return null;
    const reason = [...this.#reasons].map(([name, text]) => `${name}: ${text}`).join("; ");
    return { ...this.#rewrite, reason, needsCommit: this.#log.writer.needsDamagedSegment };
  }

  get isLogDamaged(): boolean {
    return this.#segments.size > 0;
  }

  heard(notice: StateNotice): void {
    if (notice.kind === "failed") {
      this.#options.onReport?.("warn", `cannot compact ${DATA_FILE}: ${notice.reason}`);
    } else if (notice.kind === "damaged") {
      this.#rewrite = { id: notice.id, groups: notice.groups };
      this.#damaged(DATA_FILE, notice.reason);
    } else {
      this.#rewrite = { id: 0, groups: [] };
      this.#repaired(DATA_FILE);
    }
  }

  /** Call this when the checkpoint that completes a rewrite is durable. */
  rewritten(group: GroupId, { damage }: Rewritten): void {
    const { id, groups } = this.#rewrite;
    if (id === damage) this.#rewrite = { id, groups: groups.filter((other) => other !== group) };
  }

  /** Call this when the log durably starts at `firstSegment`. */
  trimmed(firstSegment: number): void {
    for (const segment of this.#segments) {
      if (segment >= firstSegment) continue;
      this.#segments.delete(segment);
      this.#repaired(segmentName(segment));
    }
  }

  close(): void {
    this.#closed.abort();
  }

  async #watchLog(): Promise<void> {
    const { directory, verifyPauseMs = VERIFY_PAUSE_MS, onReport } = this.#options;
    const { signal } = this.#closed;
    const pause = (ms: number): Promise<void> => sleep(ms, undefined, { signal, ref: false });
    const verifier = new LogVerifier(directory, () =>
      pause(Math.min(STEP_PAUSE_MS, verifyPauseMs)),
    );
    for (;;) {
      try {
        await pause(verifyPauseMs);
        const { head, segments } = this.#log.writer;
        // One more segment may be preallocated.
        for (let step = 0; step <= segments; step += 1)
          await this.#verify(verifier, head.firstSegment + step);
      } catch (thrown) {
        if (signal.aborted) return;
        onReport?.("warn", `cannot verify the log: ${errorMessage(thrown as Error)}`);
      }
    }
  }

  async #verify(verifier: LogVerifier, segment: number): Promise<void> {
    const { writer, files } = this.#log;
    const expected = writer.expected(segment);
    const reason = expected === null ? null : await verifier.verify(expected);
    this.#closed.signal.throwIfAborted();
    if (reason === null || segment < writer.head.firstSegment) return;
    this.#damaged(segmentName(segment), reason);
    if (files.prepareAgain(segment)) {
      await files.settled();
      if (files.isReady(segment)) return this.#repaired(segmentName(segment));
    }
    this.#segments.add(segment);
    writer.evacuate(segment);
    this.#log.trim();
  }

  #damaged(name: string, reason: string): void {
    const isNew = !this.#reasons.has(name);
    this.#reasons.set(name, reason);
    if (!isNew) return;
    this.found += 1;
    this.#options.onReport?.(
      "error",
      `${name} is damaged: ${reason}. The node is rewriting it from memory, and cannot be restarted until then. Check the disk`,
    );
  }

  #repaired(name: string): void {
    if (this.#reasons.delete(name))
      this.#options.onReport?.("info", `the damage in ${name} is repaired`);
  }
}
