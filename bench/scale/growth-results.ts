/** The results of the growth benchmark, as a table and as a chart. */
import { rounded, type Table } from "../manual/table.ts";

export const TENANTS = ["growing", "steady"] as const;

export interface Period {
  readonly phase: string;
  readonly seconds: number;
  /** The growing tenant's acquisitions that an overload rejected. */
  readonly rejected: number;
  /** Pairs per second and the p99 of acquisitions, in the order of {@link TENANTS}. */
  readonly tenants: readonly { readonly rate: number; readonly p99Ms: number }[];
}

export interface GrowthReport {
  readonly phases: readonly Period[];
  readonly samples: readonly Period[];
}

export function growthTable(phases: readonly Period[]): Table {
  return {
    head: [
      "phase",
      "duration",
      ...TENANTS.flatMap((name) => [`${name} tenant, pairs/s`, "p99"]),
      "rejected",
    ],
    rows: phases.map(({ phase, seconds, rejected, tenants }) => [
      phase,
      `${Math.round(seconds)} s`,
      ...tenants.flatMap(({ rate, p99Ms }) => [rounded(Math.round(rate)), `${rounded(p99Ms)} ms`]),
      rounded(rejected),
    ]),
  };
}

const [LEFT, WIDTH, HEIGHT] = [60, 680, 140];
const COLOURS = ["#0969da", "#bc4c00"];
const PANELS = [
  { field: "rate", title: "lock/unlock pairs per second", top: 55 },
  { field: "p99Ms", title: "p99 of acquisitions, ms", top: 235 },
] as const;

export function growthSvg({ phases, samples }: GrowthReport): string {
  const endOf = (periods: readonly Period[], count: number): number =>
    periods.slice(0, count).reduce((sum, { seconds }) => sum + seconds, 0);
  const x = (seconds: number): number =>
    Math.round(LEFT + (WIDTH * seconds) / endOf(phases, Infinity));
  const text = (left: number, top: number, words: string, style = ""): string =>
    `<text x="${left}" y="${top}" ${style}>${words}</text>`;
  const marks = phases.flatMap(({ phase }, index) => {
    const seconds = endOf(phases, index);
    return [
      `<path d="M${x(seconds)} 8V380" stroke="#d0d7de"/>`,
      text(x(seconds) + 4, 20, phase),
      text(x(seconds), 394, `${Math.round(seconds)} s`, 'text-anchor="middle"'),
    ];
  });
  const panels = PANELS.flatMap(({ field, title, top }) => {
    const most = Math.max(1, ...samples.flatMap(({ tenants }) => tenants.map((one) => one[field])));
    const unit = 10 ** Math.floor(Math.log10(most));
    const end = unit * Math.ceil(most / unit);
    const y = (value = 0): number => Math.round(top + HEIGHT * (1 - value / end));
    const grid = [0, end / 2, end].flatMap((value) => [
      `<path d="M${LEFT} ${y(value)}h${WIDTH}" stroke="#eaeef2"/>`,
      text(LEFT - 6, y(value) + 4, rounded(value), 'text-anchor="end"'),
    ]);
    const curves = COLOURS.map((colour, tenant) => {
      const points = samples.map(
        ({ tenants, seconds }, index) =>
          `${x(endOf(samples, index) + seconds / 2)},${y(tenants[tenant]?.[field])}`,
      );
      return `<polyline points="${points.join(" ")}" fill="none" stroke="${colour}" stroke-width="2"/>`;
    });
    return [text(LEFT + 4, top - 8, title, 'font-weight="bold"'), ...grid, ...curves];
  });
  return [
    '<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 760 425" font-family="sans-serif" font-size="11">',
    '<rect width="760" height="425" fill="#fff"/>',
    ...marks,
    ...panels,
    ...TENANTS.map((name, index) =>
      text(LEFT + 140 * index, 416, `━ ${name} tenant`, `fill="${COLOURS[index]}"`),
    ),
    "</svg>\n",
  ].join("\n");
}
