/** Reports lost history events in the node's log and in its status [H1]. */
import type { SinkProgress } from "../../base/history-sink.ts";
import type { GroupId, Millis, WallMillis } from "../../base/ids.ts";
import type { HistoryLoss } from "../../admin/status.ts";
import { countOrphaned } from "../../machine/history/progress.ts";
import type { NodeContext } from "../../router/node-context.ts";

/** A full buffer drops events continuously, which must not flood the log. */
const LOG_INTERVAL_MS = 60_000;

interface Counter extends Omit<HistoryLoss, "ageMs"> {
  readonly lostMs: WallMillis;
}

export class LossWatch {
  readonly #context: NodeContext;
  #sinks = new Map<GroupId, readonly SinkProgress[]>();
  /** By source and sink. */
  #counters = new Map<string, Counter>();
  /** The last log line of each sink. */
  readonly #logged = new Map<string, { readonly events: number; readonly atMs: Millis }>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  get losses(): HistoryLoss[] {
    const wallMs = this.#context.clock.wallMs();
    return this.#count().map(({ lostMs, ...loss }) => ({
      ...loss,
      ageMs: Math.max(0, Math.floor(wallMs - lostMs)),
    }));
  }

  /** Call this periodically. */
  run(nowMs: Millis): void {
    this.#logDiscarded();
    const counters = this.#count();
    for (const sink of new Set(counters.map((counter) => counter.sink))) {
      const own = counters.filter((counter) => counter.sink === sink);
      const events = own.reduce((sum, counter) => sum + counter.events, 0);
      const last = this.#logged.get(sink);
      if (last !== undefined && (last.events === events || nowMs < last.atMs + LOG_INTERVAL_MS))
        continue;
      this.#logged.set(sink, { events, atMs: nowMs });
      const lastMs = Math.max(...own.map(({ lostMs }) => lostMs));
      this.#context.onEvent({ kind: "history-loss", sink, events, lastMs });
    }
  }

  #count(): Counter[] {
    const { hosted, clock } = this.#context;
    const next = new Map<string, Counter>();
    const add = (source: string, sink: string, events: number, lostMs?: WallMillis): void => {
      if (events === 0) return;
      const key = `${source} ${sink}`;
      const known = this.#counters.get(key);
      const noticedMs = known?.events === events ? known.lostMs : clock.wallMs();
      next.set(key, { source, sink, events, lostMs: lostMs ?? noticedMs });
    };
    for (const { id, outbox } of hosted) {
      for (const { name, dropped, lostMs } of outbox.sinks)
        add(`group ${id}`, name, dropped, lostMs);
    }
    this.#counters = next;
    return [...next.values()];
  }

  /**
   * Logs how many events were discarded because their sink was removed. A removed sink has no loss counter to show
   * them.
   */
  #logDiscarded(): void {
    const { hosted, onEvent } = this.#context;
    let events = 0;
    for (const {
      id,
      outbox: { sinks, sequence },
    } of hosted) {
      const before = this.#sinks.get(id) ?? sinks;
      if (before !== sinks) events += countOrphaned(before, sinks, sequence);
    }
    this.#sinks = new Map(hosted.map(({ id, outbox }) => [id, outbox.sinks]));
    if (events === 0) return;
    onEvent({
      kind: "history-problem",
      problem: `up to ${events} buffered events were discarded, because their sink was removed`,
    });
  }
}
