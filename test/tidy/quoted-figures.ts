/** The headline numbers that `README.md` repeats, each with the text that it is taken from. */

export interface QuotedFigure {
  /** Text in `README.md`. */
  readonly quoted: string;
  readonly file: string;
  /** Text in `file`. Line breaks and comment markers count as spaces. */
  readonly source: string;
}

const LIMITS = "src/base/limits.ts";
const BENCHMARKS = "docs/benchmarks.md";

const THROUGHPUT = "pairs per second | 13,974 | see below | see below | 2,458 | 2,754 |";
const REDIS = "7,723, one Redis server 15,099 and Redlock on five servers 3,409";
const FAILOVER = "153 ms | not measured | none needed | 2,385 ms | 2,612 ms |";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  ...[
    "| Paxlock, `SET NX PX` | 271 | 1,279 | 7,723 |",
    "| One Redis server | 1,005 | 7,193 | 15,099 |",
    "| Redlock, five Redis servers | 491 | 1,616 | 3,409 |",
  ].map((source) => ({ quoted: REDIS, file: BENCHMARKS, source })),
  {
    quoted: THROUGHPUT,
    file: BENCHMARKS,
    source: "100 workers | 13,974 (81 µs) | 2,458 (562 µs) | 2,754 (555 µs) |",
  },
  ...["| Paxlock | 153 |", "| etcd | 2,385 |", "| ZooKeeper | 2,612 |"].map((source) => ({
    quoted: FAILOVER,
    file: BENCHMARKS,
    source,
  })),
  { quoted: "three million locks", file: LIMITS, source: "three million locks" },
  { quoted: "up to 1 GB", file: LIMITS, source: "NODE_STATE_BYTES_MAX = 1024 * 1024 * 1024;" },
  { quoted: "Node.js 20.12 or later", file: "package.json", source: '"node": ">=20.12"' },
];

/** Replaces each run of spaces, line breaks and comment markers with one space. */
export function unbroken(text: string): string {
  return text.replace(/\s*\n\s*(\*|\/\/)(?!\/)\s?/g, " ").replace(/\s+/g, " ");
}
