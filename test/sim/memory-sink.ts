/** A history database in memory. Requests are delayed, outages reject them, replies get lost after a commit, and a failover loses the last commits. */
import type { HistoryBatch, HistoryEvent, HistoryPort } from "../../src/base/history-sink.ts";
import type { Scheduler } from "../../src/base/ports.ts";
import type { Prng } from "../../src/base/prng.ts";
import type { EventQueue } from "./event-queue.ts";

const DELAY_US_MAX = 30_000;
const OUTAGE_US_MAX = 1_000_000;

export interface StoredStream {
  readonly start: number;
  cursor: number;
  readonly events: HistoryEvent[];
  readonly gaps: { readonly first: number; readonly last: number }[];
  /** The state before each commit. */
  readonly commits: { readonly cursor: number; readonly events: number; readonly gaps: number }[];
}

export class MemorySink {
  readonly streams = new Map<string, StoredStream>();
  isHealed = false;
  failsOver = false;
  readonly #events: EventQueue;
  readonly #random: Prng;
  #downUntilUs = 0;

  constructor(events: EventQueue, random: Prng) {
    this.#events = events;
    this.#random = random;
  }

  /** A request takes effect even if its process dies meanwhile. */
  port(scheduler: Scheduler): HistoryPort {
    const request = <Result>(act: () => Result, done: (result: Result | string) => void): void => {
      let result: Result | string = "timed out";
      const delayUs = this.#random.below(DELAY_US_MAX);
      this.#events.in(delayUs, () => {
        result = this.#attempt(act);
      });
      // Now and then the caller gives up first, and the request arrives after its successor.
      const isEarly = !this.isHealed && this.#random.chance(1, 20);
      scheduler.after(isEarly ? 0 : 2 + (2 * delayUs) / 1000, () => done(result));
    };
    return {
      cursor: ({ stream, start }, done) =>
        request(() => {
          const known = this.streams.get(stream) ?? {
            start,
            cursor: start,
            events: [],
            gaps: [],
            commits: [],
          };
          this.streams.set(stream, known);
          return known.cursor;
        }, done),
      store: (batch, _secret, done) => request<number | string>(() => this.#store(batch), done),
      expire: (_cluster, _keepMs, done) => request(() => null, done),
    };
  }

  #attempt<Result>(act: () => Result): Result | string {
    if (this.isHealed) return act();
    const { nowUs } = this.#events;
    if (this.#random.chance(1, 15)) this.#downUntilUs = nowUs + this.#random.below(OUTAGE_US_MAX);
    if (nowUs < this.#downUntilUs) return "connection refused";
    if (this.failsOver && this.#random.chance(1, 8)) this.#failOver();
    const result = act();
    return this.#random.chance(1, 10) ? "connection lost" : result;
  }

  #failOver(): void {
    for (const stored of this.streams.values()) {
      const [before] = stored.commits.splice(-1 - this.#random.below(4));
      if (before === undefined) continue;
      stored.cursor = before.cursor;
      stored.events.length = before.events;
      stored.gaps.length = before.gaps;
    }
  }

  #store({ stream, after, events }: HistoryBatch): number | string {
    const stored = this.streams.get(stream);
    if (stored === undefined) return "no cursor";
    if (stored.cursor !== after) return stored.cursor;
    stored.commits.push({ cursor: after, events: stored.events.length, gaps: stored.gaps.length });
    const { sequence = 0, loss } = events[0] ?? {};
    if (sequence > after + 1) stored.gaps.push({ first: after + 1, last: sequence - 1 });
    if (loss !== undefined)
      stored.gaps.push({ first: -sequence, last: (loss.missing ?? 1) - sequence - 1 });
    stored.events.push(...events);
    stored.cursor = events.at(-1)?.sequence ?? after;
    return stored.cursor;
  }
}
