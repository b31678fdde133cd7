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

const REDIS = "10,635 pairs per second, one Redis server 23,485 and Redlock on five servers 3,287";
const FAILOVER = "83 ms | not measured | none needed | 1,913 ms | 1,463 ms |";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  ...[
    "| Paxlock, SET NX PX | 436 | 2,431 | 10,635 |",
    "| SET NX PX, 1 Redis, fsync always | 1,635 | 8,467 | 23,485 |",
    "| redlock, 5 Redis, fsync always | 599 | 1,700 | 3,287 |",
  ].map((source) => ({ quoted: REDIS, file: BENCHMARKS, source })),
  ...[
    "without TLS | 12,588 | see below | see below | 2,149 | 2,231 |",
    "as recommended | 6,585 | not measured | not measured | 1,973 |",
  ].map((quoted) => ({
    quoted,
    file: BENCHMARKS,
    source:
      "| simple lock, 100 workers | 12,588 (85 µs, 466 MB) | 2,149 (588 µs, 220 MB) | 2,231 (611 µs, 991 MB) | 6,585 (143 + 26 µs, 549 MB) | 1,973 (664 µs, 203 MB) |",
  })),
  {
    quoted: "reached 2,308 pairs",
    file: BENCHMARKS,
    source: "Redisson lock, 100 workers | | | | 2,308 (",
  },
  {
    quoted: "44 ms at the leader and 43 through a follower; etcd took 42 and 78",
    file: BENCHMARKS,
    source: "| regions, 500 | 30.2 | 43.7; 43.0 | 42.2; 77.6 |",
  },
  ...["| Paxlock | 83 |", "| etcd | 1,913 |", "| ZooKeeper | 1,463 |"].map((source) => ({
    quoted: FAILOVER,
    file: BENCHMARKS,
    source,
  })),
  ...(
    [
      ["0.13.0 (commit 71146a22)", "--loop closed --seconds 2"],
      ["0.13.0 (commit 3a5892ee)", "--system etcd-tls --seconds 2"],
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
