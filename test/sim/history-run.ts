/** The history part of a run: two failing sinks, of which the first node knows only one, and their checker. */
import type { NodeId } from "../../src/base/ids.ts";
import type { Scheduler } from "../../src/base/ports.ts";
import type { Prng } from "../../src/base/prng.ts";
import type { NodeHistory } from "../../src/cluster/history/exporter.ts";
import { Violation } from "./checkers/checker.ts";
import { StoredHistory } from "./checkers/stored-history.ts";
import type { EventQueue } from "./event-queue.ts";
import { MemorySink } from "./memory-sink.ts";
import type { Tally } from "./tally.ts";

/** Covers the exporter's longest pause between retries, several times. */
const DRAIN_MS = 20_000;
/** The time in which the exporter of an idle group notices a failover of the database. */
const PROBE_MS = 60_000;
const LOOK_MS = 50;

export class HistoryRun {
  readonly checker: StoredHistory;
  readonly #events: EventQueue;
  readonly #sinks: ReadonlyMap<string, MemorySink>;
  readonly #bytesMax: number;

  constructor(events: EventQueue, random: Prng) {
    this.#events = events;
    this.#sinks = new Map(
      ["a", "b"].map((name) => [name, new MemorySink(events, random.split(name))]),
    );
    this.#bytesMax = random.chance(1, 3) ? 8_192 : 64 * 1024 * 1024;
    for (const sink of this.#sinks.values()) sink.failsOver = random.chance(1, 2);
    this.checker = new StoredHistory(this.#sinks);
  }

  optionsOf(node: NodeId, scheduler: Scheduler, founders: number): NodeHistory {
    const named = [...this.#sinks].slice(0, node === 1 && founders >= 3 ? 1 : undefined);
    const sinks = new Map(named.map(([name, sink]) => [name, sink.port(scheduler)]));
    return { sinks, keys: "", renewals: true, keepMs: 0, bytesMax: this.#bytesMax };
  }

  heal(): void {
    for (const sink of this.#sinks.values()) sink.isHealed = true;
  }

  /** Waits until the outboxes are empty, and judges the sinks. */
  finish(tally: Tally): void {
    const failsOver = [...this.#sinks.values()].some((sink) => sink.failsOver);
    const endUs = this.#events.nowUs + (DRAIN_MS + (failsOver ? PROBE_MS : 0)) * 1000;
    for (let why = this.checker.unrest(); why !== null; why = this.checker.unrest()) {
      if (this.#events.nowUs >= endUs) throw new Violation(this.checker.name, why);
      this.#events.runUntil(this.#events.nowUs + LOOK_MS * 1000);
    }
    const { stored, lost } = this.checker.judge();
    tally.add("history events", stored);
    tally.add("history events lost", lost);
  }
}
