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

const THROUGHPUT = "pairs per second | 11,334 | see below | see below | 2,305 | 2,783 |";
const REDIS = "10,635, one Redis server 23,485 and Redlock on five servers 3,287";
const FAILOVER = "83 ms | not measured | none needed | 1,913 ms | 1,463 ms |";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  ...[
    "| Paxlock, SET NX PX | 436 | 2,431 | 10,635 |",
    "| SET NX PX, 1 Redis, fsync always | 1,635 | 8,467 | 23,485 |",
    "| redlock, 5 Redis, fsync always | 599 | 1,700 | 3,287 |",
  ].map((source) => ({ quoted: REDIS, file: BENCHMARKS, source })),
  {
    quoted: THROUGHPUT,
    file: BENCHMARKS,
    source:
      "100 workers | 11,334 (99 µs, 488 MB) | 2,305 (615 µs, 285 MB) | 2,783 (552 µs, 998 MB) |",
  },
  ...["| Paxlock | 83 |", "| etcd | 1,913 |", "| ZooKeeper | 1,463 |"].map((source) => ({
    quoted: FAILOVER,
    file: BENCHMARKS,
    source,
  })),
  ...(
    [
      ["0.12.0 (commit 5aeae5d7)", "--loop closed --seconds 2"],
      ["0.9.0 (commit 779f1274)", "--system etcd --seconds 2"],
      ["0.12.0 (commit a5c3581f)", "--part failover"],
    ] as const
  ).map(([quoted, command]) => ({
    quoted,
    file: BENCHMARKS,
    source: `${command}\`, Paxlock ${quoted}`,
  })),
  { quoted: "three million locks", file: LIMITS, source: "three million locks" },
  { quoted: "up to 1 GB", file: LIMITS, source: "NODE_STATE_BYTES_MAX = 1024 * 1024 * 1024;" },
  { quoted: "Node.js 20.12 or later", file: "package.json", source: '"node": ">=20.12"' },
];

/** Replaces each run of spaces, line breaks and comment markers with one space. */
export function unbroken(text: string): string {
  return text.replace(/\s*\n\s*(\*|\/\/)(?!\/)\s?/g, " ").replace(/\s+/g, " ");
}
