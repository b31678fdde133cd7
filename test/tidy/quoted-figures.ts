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

const THROUGHPUT = "pairs per second | 4,790 | 17,038 | 2,671 | 654 | 752 |";
const FAILOVER = "119 ms | not measured | none needed | 2,079 ms | 1,855 ms |";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  ...[
    "| Paxlock, `SET NX PX` | 183 | 670 | 4,790 |",
    "| One Redis server | 731 | 5,674 | 17,038 |",
    "| Redlock, five Redis servers | 314 | 1,482 | 2,671 |",
    "| etcd, Lock RPC | 129 | 254 | 654 |",
    "| ZooKeeper, lock recipe | 147 | 273 | 752 |",
  ].map((source) => ({ quoted: THROUGHPUT, file: BENCHMARKS, source })),
  ...["| Paxlock | 119 |", "| etcd | 2,079 |", "| ZooKeeper | 1,855 |"].map((source) => ({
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
