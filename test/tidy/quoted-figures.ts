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

const THROUGHPUT = "pairs per second | 4,400 | 8,588 | 4,031 | 515 | 1,151 |";
const FAILOVER = "97 ms | not measured | none needed | 2,229 ms | 1,381 ms |";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  ...[
    "| Paxlock, `SET NX PX` | 93 | 526 | 4,400 |",
    "| One Redis server | 413 | 2,058 | 8,588 |",
    "| Redlock, five Redis servers | 221 | 1,121 | 4,031 |",
    "| etcd, Lock RPC | 51 | 183 | 515 |",
    "| ZooKeeper, lock recipe | 136 | 394 | 1,151 |",
  ].map((source) => ({ quoted: THROUGHPUT, file: BENCHMARKS, source })),
  ...["| Paxlock | 97 |", "| etcd | 2,229 |", "| ZooKeeper | 1,381 |"].map((source) => ({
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
