/**
 * Keeps a policy from repeating a write that has no reply yet. A policy sees the same state until its write is applied,
 * so it would otherwise send that write on every run.
 */
import type { Group } from "../group/group.ts";
import type { ReplySink } from "../group/request.ts";
import { IGNORE_REPLY, wrapSink } from "../group/request.ts";
import type { Operation } from "../machine/operation.ts";

interface WriteOptions {
  /** Identifies the writes that must not overlap. @default the group's id */
  readonly key?: number;
  readonly sink?: ReplySink;
}

export class WriteGuard {
  /** By key, the number of writes that have no reply yet. */
  readonly #pending = new Map<number, number>();

  isBusy(key: number): boolean {
    return this.#pending.has(key);
  }

  /** Sends a write, unless one with the same key is pending. A write that is skipped gets no reply. */
  writeIfIdle(group: Group, operation: Operation, options: WriteOptions = {}): void {
    if (!this.isBusy(options.key ?? group.id)) this.write(group, operation, options);
  }

  /** Always sends the write. For several writes that belong together, check {@link isBusy} once and then use this. */
  write(group: Group, operation: Operation, options: WriteOptions = {}): void {
    const { key = group.id, sink = IGNORE_REPLY } = options;
    this.#count(key, 1);
    group.write(
      operation,
      wrapSink(sink, (reply) => {
        this.#count(key, -1);
        sink.resolve(reply);
      }),
    );
  }

  #count(key: number, change: number): void {
    const count = (this.#pending.get(key) ?? 0) + change;
    if (count === 0) this.#pending.delete(key);
    else this.#pending.set(key, count);
  }
}
