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

const THROUGHPUT = "pairs per second | 7,731 | 19,005 | 2,359 | 690 | 962 |";
const FAILOVER = "97 ms | not measured | none needed | 2,302 ms | 1,551 ms |";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  ...[
    "| Paxlock, `SET NX PX` | 344 | 1,457 | 7,731 |",
    "| One Redis server | 1,212 | 6,816 | 19,005 |",
    "| Redlock, five Redis servers | 559 | 1,864 | 2,359 |",
    "| etcd, Lock RPC | 167 | 326 | 690 |",
    "| ZooKeeper, lock recipe | 111 | 285 | 962 |",
  ].map((source) => ({ quoted: THROUGHPUT, file: BENCHMARKS, source })),
  ...["| Paxlock | 97 |", "| etcd | 2,302 |", "| ZooKeeper | 1,551 |"].map((source) => ({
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
