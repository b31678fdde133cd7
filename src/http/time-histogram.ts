/**
 * A latency histogram that is cheap enough to update for every command.
 *
 * The histogram in `prom-client` builds a string from its labels on every update, which takes as long as
 * granting a lock. This class is exported through `prom-client` like a built-in metric.
 */
import type { MetricObjectWithValues, MetricValueWithName, Registry } from "prom-client";
import type { TotalDurations } from "../statistics/durations.ts";

/** One series of a histogram. */
export class Times {
  /** One count per bucket, followed by the count above the highest bucket. */
  readonly counts: number[];
  readonly #bounds: readonly number[];
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.#bounds = bounds;
    this.counts = [...bounds, Infinity].map(() => 0);
  }

  add(seconds: number): void {
    const bounds = this.#bounds;
    let index = 0;
    while (index < bounds.length && seconds > (bounds[index] ?? 0)) index += 1;
    this.counts[index] = (this.counts[index] ?? 0) + 1;
    this.sum += seconds;
  }

  /** Replaces the counts with those of the lock statistics, if there are any. */
  copy(durations: TotalDurations | undefined): void {
    let below = 0;
    for (const [index, seconds] of [...this.#bounds, Infinity].entries()) {
      const upTo = durations?.countUpTo(1_000 * seconds) ?? 0;
      this.counts[index] = upTo - below;
      below = upTo;
    }
    this.sum = (durations?.sumMs ?? 0) / 1_000;
  }
}

export class TimeHistogram {
  readonly name: string;
  readonly #help: string;
  readonly #bounds: readonly number[];
  readonly #label: string | null;
  readonly #collect: (() => void) | undefined;
  readonly #times = new Map<string, Times>();

  /**
   * With a `label`, each label value has its own series. `bounds` are the buckets' upper limits in
   * seconds, in ascending order.
   */
  constructor(
    registry: Registry,
    about: {
      readonly name: string;
      readonly help: string;
      readonly bounds: readonly number[];
      readonly label?: string;
      /** Runs before each export. */
      readonly collect?: () => void;
    },
  ) {
    this.name = about.name;
    this.#help = about.help;
    this.#bounds = about.bounds;
    this.#label = about.label ?? null;
    this.#collect = about.collect;
    // The registry uses only a metric's name and its `get` method.
    registry.registerMetric(this as unknown as Parameters<Registry["registerMetric"]>[0]);
  }

  /** Returns the series for a label value. Callers should cache it. */
  of(value = ""): Times {
    let times = this.#times.get(value);
    if (times === undefined) {
      times = new Times(this.#bounds);
      this.#times.set(value, times);
    }
    return times;
  }

  async get(): Promise<MetricObjectWithValues<MetricValueWithName<string>>> {
    this.#collect?.();
    const values = [...this.#times].flatMap(([value, times]) => this.#print(value, times));
    const { name } = this;
    return { name, help: this.#help, type: "histogram", aggregator: "sum", values } as never;
  }

  #print(value: string, { counts, sum }: Times): MetricValueWithName<string>[] {
    const labels = this.#label === null ? {} : { [this.#label]: value };
    let below = 0;
    const buckets = counts.map((count, index) => {
      below += count;
      const le = this.#bounds[index] ?? "+Inf";
      return { metricName: `${this.name}_bucket`, labels: { le, ...labels }, value: below };
    });
    return [
      ...buckets,
      { metricName: `${this.name}_sum`, labels, value: sum },
      { metricName: `${this.name}_count`, labels, value: below },
    ];
  }
}
