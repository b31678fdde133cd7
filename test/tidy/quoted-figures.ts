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

const THROUGHPUT = "pairs per second | 15,144 | 33,272 | 5,476 | 1,418 | 2,390 |";
const FAILOVER = "714 ms | not measured | none needed | 1,602 ms | 1,211 ms |";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  ...[
    "| Paxlock, `SET NX PX` | 575 | 2,916 | 15,144 |",
    "| One Redis server | 1,656 | 9,966 | 33,272 |",
    "| Redlock, five Redis servers | 808 | 3,193 | 5,476 |",
    "| etcd, Lock RPC | 297 | 604 | 1,418 |",
    "| ZooKeeper, lock recipe | 360 | 1,057 | 2,390 |",
  ].map((source) => ({ quoted: THROUGHPUT, file: BENCHMARKS, source })),
  ...["| Paxlock | 714 |", "| etcd | 1,602 |", "| ZooKeeper | 1,211 |"].map((source) => ({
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
