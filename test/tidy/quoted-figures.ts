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

const THROUGHPUT = "pairs per second | 17,357 | see below | see below | 2,881 | 3,104 |";
const REDIS = "10,613, one Redis server 27,708 and Redlock on five servers 3,395";
const FAILOVER = "69 ms | not measured | none needed | 1,574 ms | 1,199 ms |";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  ...[
    "| Paxlock, SET NX PX | 478 | 2,427 | 10,613 |",
    "| SET NX PX, 1 Redis, fsync always | 1,367 | 7,191 | 27,708 |",
    "| redlock, 5 Redis, fsync always | 506 | 1,869 | 3,395 |",
  ].map((source) => ({ quoted: REDIS, file: BENCHMARKS, source })),
  {
    quoted: THROUGHPUT,
    file: BENCHMARKS,
    source:
      "100 workers | 17,357 (67 µs, 472 MB) | 2,881 (455 µs, 294 MB) | 3,104 (452 µs, 1,003 MB) |",
  },
  ...["| Paxlock | 69 |", "| etcd | 1,574 |", "| ZooKeeper | 1,199 |"].map((source) => ({
    quoted: FAILOVER,
    file: BENCHMARKS,
    source,
  })),
  ...(
    [
      ["0.9.0 (commit f6af9f41)", "--loop closed --seconds 2"],
      ["0.9.0 (commit 779f1274)", "--system etcd --seconds 2"],
      ["0.10.1 (commit 93e75383)", "--part failover"],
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
