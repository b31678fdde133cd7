/** A line chart of one value over time, with the latest value or the one under the pointer. */
import type { VNode } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { bytes, clock, compact, count, latency } from "../model/format.ts";

export type Point = readonly [atMs: number, value: number | null, median?: number | null];

interface Props {
  readonly title: string;
  readonly points: readonly Point[];
  readonly format?: (value: number) => string;
  /** Drawn as a dashed line, unless it is 0. */
  readonly limit?: number;
}

const HEIGHT = 130;
const WINDOW_MS_MIN = 60_000;
/** The line is interrupted where samples are further apart than this. */
const GAP_MS = 15_000;
const DECIMAL_STEPS = Array.from({ length: 13 }, (_, power) =>
  [1, 2, 5].map((one) => one * 10 ** power),
).flat();
const TIME_STEPS_MS = [
  ...DECIMAL_STEPS.filter((ms) => ms <= 20_000),
  ...[1, 2, 5, 10, 20, 60, 120, 300].map((minutes) => minutes * 60_000),
];
const BINARY_STEPS = Array.from({ length: 44 }, (_, power) => 2 ** power);

export function Chart({ title, points, format = count, limit = 0 }: Props): VNode {
  const box = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [pointed, setPointed] = useState<Point | null>(null);
  useEffect(() => {
    const element = box.current;
    if (element === null) return undefined;
    const chart = new uPlot(options(element, format, setPointed), [[], [], [], []], element);
    plot.current = chart;
    const resized = new ResizeObserver(() => {
      chart.setSize({ width: element.clientWidth, height: HEIGHT });
    });
    resized.observe(element);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.onchange = () => {
      chart.redraw();
    };
    return () => {
      scheme.onchange = null;
      resized.disconnect();
      chart.destroy();
    };
  }, []);
  useEffect(() => {
    const all = points.flatMap((point, index): Point[] =>
      point[0] - (points[index - 1]?.[0] ?? Infinity) > GAP_MS
        ? [[point[0] - 1, null], point]
        : [point],
    );
    plot.current?.setData([
      all.map(([ms]) => ms),
      all.map(([, value]) => value),
      all.map(() => limit || null),
      all.map(([, , median = null]) => median),
    ]);
  }, [points.at(-1)?.[0], points.length, limit]);

  const [atMs = 0, value = null, median = null] = pointed ?? points.at(-1) ?? [];
  const note = pointed === null ? limit > 0 && `of ${format(limit)}` : `at ${clock(atMs)}`;
  return (
    <figure class="chart">
      <figcaption>
        <div class="muted">{title}</div>
        <b>{value === null ? "–" : format(value)}</b>{" "}
        <span class="muted">
          {median !== null && `median ${format(median)} `}
          {note}
        </span>
      </figcaption>
      <div ref={box} aria-hidden="true" />
    </figure>
  );
}

function options(
  element: HTMLElement,
  format: (value: number) => string,
  point: (at: Point | null) => void,
): uPlot.Options {
  // A canvas cannot use CSS variables, so they are read for each drawing.
  const color = (name: string) => (): string => getComputedStyle(element).getPropertyValue(name);
  const axis = {
    stroke: color("--muted"),
    font: "11px system-ui, sans-serif",
    grid: { stroke: color("--line"), width: 1 },
    ticks: { show: false },
  };
  const isCount = format === count;
  return {
    width: element.clientWidth,
    height: HEIGHT,
    ms: 1,
    padding: [8, 24, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    scales: {
      // For a single sample, uPlot passes a range that it has padded.
      x: {
        range: ({ data: [times] }) => {
          const lastMs = times[times.length - 1] ?? Date.now();
          return [Math.min(times[0] ?? lastMs, lastMs - WINDOW_MS_MIN), lastMs];
        },
      },
      y: { range: (_plot, _least, most) => [0, Math.max(2, 1.15 * (most || 0))] },
    },
    axes: [
      { ...axis, size: 24, space: 70, values: (_plot, ticks) => ticks.map(clock) },
      {
        ...axis,
        size: isCount ? 40 : 58,
        space: 24,
        incrs: format === bytes ? BINARY_STEPS : isCount ? DECIMAL_STEPS : TIME_STEPS_MS,
        values: (_plot, ticks) => ticks.map(isCount ? compact : format),
      },
    ],
    series: [
      {},
      {
        stroke: color("--accent"),
        fill: color("--accent-soft"),
        width: 2,
        // An interval without requests has no latency, and a line cannot show a single value.
        points: { show: format === latency, size: 4, fill: color("--accent") },
      },
      { stroke: color("--critical"), dash: [4, 4], points: { show: false } },
      { stroke: color("--muted"), points: { show: false } },
    ],
    hooks: {
      setCursor: [
        ({ cursor: { idx }, data }) => {
          point(
            typeof idx === "number"
              ? [data[0][idx] ?? 0, data[1]?.[idx] ?? null, data[3]?.[idx] ?? null]
              : null,
          );
        },
      ],
    },
  };
}
