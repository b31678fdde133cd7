/**
 * Copies the outbox of one group to one sink, one batch at a time. The sink's cursor decides where to resume, so it is
 * harmless if another node does the same [H1].
 */
import type { OutboxView, SinkProgress } from "../../base/history-sink.ts";
import type { Millis } from "../../base/ids.ts";
import { HISTORY_BATCH_EVENTS } from "../../base/limits.ts";
import type { Group } from "../../group/group.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { SinkLink } from "./sink-link.ts";

/** How long events wait for a larger batch, which is cheaper for the node and the database. */
const BATCH_MS = 200;

/** The pause between the log entries that trim the outbox. */
const CONFIRM_MS = 500;

const RETRY_MIN_MS = 250;
const RETRY_MAX_MS = 5_000;

export class StreamExport {
  readonly stream: string;
  readonly #context: NodeContext;
  readonly #group: Group;
  readonly #sink: SinkLink;
  /** Null until the sink has been asked, and after a failure. */
  #cursor: number | null = null;
  /** The last cursor that the sink returned. Unlike `#cursor`, it survives a failure. */
  #stored = 0;
  #isBusy = false;
  #isConfirming = false;
  #isClosed = false;
  #isFlushing = false;
  #batchAtMs: Millis = 0;
  #confirmAtMs: Millis = 0;
  #retryAtMs: Millis = 0;
  #retryMs: Millis = RETRY_MIN_MS;

  constructor(context: NodeContext, group: Group, sink: SinkLink, stream: string) {
    this.#context = context;
    this.#group = group;
    this.#sink = sink;
    this.stream = stream;
  }

  close(): void {
    this.#isClosed = true;
    this.#sink.abandoned(this.#group.id);
  }

  /** Stops waiting for larger batches. Returns true if everything is stored and confirmed, or the sink is failing. */
  flush(): boolean {
    this.#isFlushing = true;
    this.run();
    const found = this.#find();
    const isFailing = this.#cursor === null && !this.#isBusy;
    return found === null || isFailing || found.progress.confirmed >= found.outbox.sequence;
  }

  run(): void {
    const found = this.#find();
    if (found === null) return;
    const { outbox, progress } = found;
    const nowMs = this.#context.clock.monotonicMs();
    this.#confirm(outbox, progress, nowMs);
    if (this.#isBusy || nowMs < this.#retryAtMs) return;
    if (this.#cursor === null) this.#resume(progress);
    else this.#store(outbox, this.#cursor, nowMs);
  }

  /** Looks the outbox up each time, because a snapshot replaces it. */
  #find(): { readonly outbox: OutboxView; readonly progress: SinkProgress } | null {
    const outbox = this.#group.hosted?.outbox;
    if (this.#isClosed || outbox?.stream !== this.stream) return null;
    const progress = outbox.sinks.find(({ name }) => name === this.#sink.name);
    return progress === undefined ? null : { outbox, progress };
  }

  #resume({ start, confirmed }: SinkProgress): void {
    this.#isBusy = true;
    this.#sink.port.cursor({ stream: this.stream, start, confirmed }, (result) => {
      this.#received(result, false);
    });
  }

  #store(outbox: OutboxView, cursor: number, nowMs: Millis): void {
    const pending = outbox.sequence - cursor;
    if (pending < 0 && this.#group.hosted?.leads === true) {
      const error = `it has ${-pending} more events of group ${this.#group.id} than the cluster, so it ignores that many new ones; was a data directory restored from a copy?`;
      this.#received(error, true);
      return;
    }
    const isDue = this.#isFlushing || nowMs >= this.#batchAtMs || pending >= HISTORY_BATCH_EVENTS;
    const batch = pending > 0 && isDue ? outbox.read(cursor, HISTORY_BATCH_EVENTS) : null;
    if (batch === null) {
      if (pending <= 0) this.#sink.succeeded(this.#group.id);
      return;
    }
    this.#isBusy = true;
    this.#batchAtMs = nowMs + BATCH_MS;
    const { length } = batch.events;
    const last = batch.events[length - 1]?.sequence;
    this.#sink.port.store(batch, (result) => {
      if (result === last) this.#sink.exported += length;
      this.#received(result, true);
    });
  }

  /** A sink that returns its cursor may still reject every batch, so only `isStore` ends an outage. */
  #received(result: number | string, isStore: boolean): void {
    this.#isBusy = false;
    if (this.#isClosed) return;
    if (typeof result === "string") {
      this.#cursor = null;
      this.#retryAtMs = this.#context.clock.monotonicMs() + this.#retryMs;
      this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MAX_MS);
      this.#sink.failed(this.#group.id, result);
      return;
    }
    this.#cursor = result;
    if (isStore) {
      this.#retryMs = RETRY_MIN_MS;
      this.#sink.succeeded(this.#group.id);
    }
    this.#stored = result;
    this.run();
  }

  /** A confirmation creates no event, so an idle group stops writing after one. */
  #confirm(outbox: OutboxView, { confirmed }: SinkProgress, nowMs: Millis): void {
    const sequence = this.#stored;
    if (sequence <= confirmed || sequence > outbox.sequence || this.#isConfirming) return;
    if (nowMs < this.#confirmAtMs && !this.#isFlushing) return;
    this.#isConfirming = true;
    this.#confirmAtMs = nowMs + CONFIRM_MS;
    this.#group.write(
      { kind: "history-confirm", stream: this.stream, sink: this.#sink.name, sequence },
      {
        resolve: () => {
          this.#isConfirming = false;
        },
      },
    );
  }
}
