/**
 * Exports histograms to Prometheus.
 *
 * The histogram in `prom-client` builds a string from its labels on every update, which takes as long as
 * granting a lock. This class is exported through `prom-client` like a built-in metric.
 */
import type { MetricObjectWithValues, MetricValueWithName, Registry } from "prom-client";
import { bucketsUpTo, Histogram } from "../base/histogram.ts";

export class TimeHistogram {
  readonly name: string;
  readonly #help: string;
  readonly #bounds: readonly number[];
  readonly #label: string | null;
  readonly #series: (() => Histogram | undefined) | undefined;
  readonly #times = new Map<string, Histogram>();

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
      /** Returns the only series, if another component records it in milliseconds. */
      readonly series?: () => Histogram | undefined;
    },
  ) {
    this.name = about.name;
    this.#help = about.help;
    this.#bounds = about.bounds;
    this.#label = about.label ?? null;
    this.#series = about.series;
    // The registry uses only a metric's name and its `get` method.
    registry.registerMetric(this as unknown as Parameters<Registry["registerMetric"]>[0]);
  }

  /** Returns the series for a label value, which takes seconds. Callers should cache it. */
  of(value = ""): Histogram {
    let times = this.#times.get(value);
    if (times === undefined) {
      times = new Histogram(bucketsUpTo(this.#bounds));
      this.#times.set(value, times);
    }
    return times;
  }

  async get(): Promise<MetricObjectWithValues<MetricValueWithName<string>>> {
    if (this.#series !== undefined) this.#times.set("", this.#series() ?? this.of());
    const values = [...this.#times].flatMap(([value, times]) => this.#print(value, times));
    const { name } = this;
    return { name, help: this.#help, type: "histogram", aggregator: "sum", values } as never;
  }

  #print(value: string, times: Histogram): MetricValueWithName<string>[] {
    const labels = this.#label === null ? {} : { [this.#label]: value };
    const perSecond = this.#series === undefined ? 1 : 1_000;
    const buckets = [...this.#bounds, Infinity].map((seconds) => ({
      metricName: `${this.name}_bucket`,
      labels: { le: seconds === Infinity ? "+Inf" : seconds, ...labels },
      value: times.countUpTo(perSecond * seconds),
    }));
    return [
      ...buckets,
      { metricName: `${this.name}_sum`, labels, value: times.sum / perSecond },
      { metricName: `${this.name}_count`, labels, value: times.count },
    ];
  }
}
