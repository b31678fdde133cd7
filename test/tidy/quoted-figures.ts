/**
 * Figures that our documents quote from code, comments, tests and one another, each with the words
 * around it on both sides. When one side changes, the test that reads this list says so.
 */

export interface QuotedFigure {
  /** The document. */
  readonly page: string;
  /** As it stands there. */
  readonly quoted: string;
  readonly file: string;
  /** As it stands in the file; line ends and comment stars count as spaces. */
  readonly source: string;
}

const CRASH = "test/crash/crash.e2e.ts";
const LIMITS = "src/base/limits.ts";
const SIMULATION = "test/paxos/simulation.long.ts";
const README = "README.md";
const BENCH = "bench/README.md";
const TESTS = "test/README.md";
const DESIGN = "src/README.md";
const OPERATIONS = "src/cli/README.md";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  {
    page: README,
    quoted: "33,272 of a single Redis that syncs",
    file: BENCH,
    source: "¹ | 1,656 (1,609–2,083) | 9,966 (8,446–10,241) | 33,272 (",
  },
  {
    page: README,
    quoted: "15,144 locks taken",
    file: BENCH,
    source: "| Paxlock, SET NX PX | 575 (501–615) | 2,916 (2,501–2,976) | 15,144 (",
  },
  {
    page: README,
    quoted: "beside 1,224 of etcd",
    file: BENCH,
    source: "| etcd, lease + transaction | 261 (249–297) | 544 (502–618) | 1,224 (",
  },
  {
    page: README,
    quoted: "2,390 of ZooKeeper",
    file: BENCH,
    source: "| ZooKeeper, recipe | 360 (227–481) | 1,057 (479–1,063) | 2,390 (",
  },
  {
    page: README,
    quoted: "714 ms without one",
    file: BENCH,
    source: "| Paxlock | 714 (579–764) |",
  },
  { page: README, quoted: "three million locks", file: LIMITS, source: "three million locks" },
  {
    page: README,
    quoted: "at most 1 GB a node",
    file: LIMITS,
    source: "NODE_STATE_BYTES_MAX = 1024 * 1024 * 1024;",
  },
  {
    page: README,
    quoted: "With Node 20.12 or later",
    file: "package.json",
    source: '"node": ">=20.12"',
  },
  {
    page: TESTS,
    quoted: "40,000 entries",
    file: "test/machine/machine.twin.long.ts",
    source: 'process.env["MACHINE_TWIN_ENTRIES"] ?? 40_000',
  },
  {
    page: TESTS,
    quoted: "50 rounds, 24",
    file: CRASH,
    source: 'process.env["CRASH_ROUNDS"] ?? 50',
  },
  { page: TESTS, quoted: "24 connections", file: CRASH, source: "const WORKERS = 24;" },
  { page: TESTS, quoted: "`CRASH_SEED`", file: CRASH, source: 'process.env["CRASH_SEED"]' },
  {
    page: TESTS,
    quoted: "25 rounds on the storage alone",
    file: "test/storage/folder-storage.e2e.ts",
    source: "const ROUNDS = 25;",
  },
  {
    page: TESTS,
    quoted: "1,200 and 400 seeds",
    file: SIMULATION,
    source: "nodes: 3, seeds: 1_200",
  },
  { page: TESTS, quoted: "1,200 and 400 seeds", file: SIMULATION, source: "nodes: 5, seeds: 400" },
  {
    page: TESTS,
    quoted: "700 and 300 with members",
    file: SIMULATION,
    source: "changing: true, seeds: 700",
  },
  {
    page: TESTS,
    quoted: "700 and 300 with members",
    file: SIMULATION,
    source: "growing: true, seeds: 300",
  },
  {
    page: README,
    quoted: "some 10 ms after its end",
    file: LIMITS,
    source: "EXPIRY_INTERVAL_MS = 10;",
  },
  { page: DESIGN, quoted: "every 500 ms", file: LIMITS, source: "STORAGE_RETRY_MS = 500;" },
  { page: DESIGN, quoted: "after 5 seconds", file: LIMITS, source: "STORAGE_PATIENCE_MS = 5_000;" },
  {
    page: DESIGN,
    quoted: "every 5 seconds",
    file: LIMITS,
    source: "TIME_CARRIED_INTERVAL_MS = 5_000;",
  },
  {
    page: OPERATIONS,
    quoted: "up to 5 seconds more",
    file: LIMITS,
    source: "TIME_CARRIED_INTERVAL_MS = 5_000;",
  },
  {
    page: OPERATIONS,
    quoted: "at most 1 GB a node",
    file: LIMITS,
    source: "NODE_STATE_BYTES_MAX = 1024 * 1024 * 1024;",
  },
  {
    page: "docs/reference/commands.md",
    quoted: "at most 2^52 ms",
    file: LIMITS,
    source: "EXPIRE_MS_MAX = 2 ** 52;",
  },
  {
    page: DESIGN,
    quoted: "at most 2 ms late",
    file: "src/machine/keyspace/item.ts",
    source: "it lives at least its 5 ms and at most 2 ms more",
  },
  {
    page: DESIGN,
    quoted: "a commit of 200 bytes takes 84 µs in a file of written zeros",
    file: "src/storage/log-thread.ts",
    source: "a commit of 200 bytes takes 84 µs in a file of written zeros",
  },
  {
    page: DESIGN,
    quoted: "costs the main thread some 14 µs, through Node's own pool 22 µs",
    file: "src/storage/log-thread.ts",
    source: "costs the main thread some 14 µs, through Node's own pool 22 µs",
  },
  {
    page: DESIGN,
    quoted: "9.8 million commands a second here and 1.9 there",
    file: "src/resp/decoder.ts",
    source: "pipelines of 500 came to 9.8 million commands a second here and 1.9 there",
  },
  {
    page: DESIGN,
    quoted: "with a key of 20 bytes and a uuid, 4.6 and 2.4",
    file: "src/resp/decoder.ts",
    source: "with a key of 20 bytes and a uuid to 4.6 and 2.4",
  },
  {
    page: DESIGN,
    quoted: "some 75 KB",
    file: "src/machine/script/lua-vm.ts",
    source: "(an *image*, some 75 KB)",
  },
  {
    page: DESIGN,
    quoted: "takes about 1 µs",
    file: "src/machine/script/lua-vm.ts",
    source: "copies its image back, which takes about 1 µs",
  },
  {
    page: DESIGN,
    quoted: "took 16 µs for a compare-and-delete",
    file: "src/machine/script/lua-module.ts",
    source: "costs 16 µs per compare-and-delete",
  },
  {
    page: DESIGN,
    quoted: "The node says it is Redis 8.4.0",
    file: "src/commands/redis-version.ts",
    source: 'REDIS_VERSION = "8.4.0"',
  },
  {
    page: DESIGN,
    quoted: "16 for how often its key changed group, 48 for the group's count of grants",
    file: "src/machine/state.ts",
    source: "16 bits of group changes and 48 of the group's grant counter",
  },
  {
    page: OPERATIONS,
    quoted: "0 stopped in order, 1 could not start or go on, 2 wrong option, 70 a bug",
    file: "src/cli/help.ts",
    source: "0 stopped in order, 1 could not start or go on, 2 wrong option, 70 bug",
  },
  {
    page: BENCH,
    quoted: "redis-server --appendonly yes --appendfsync always",
    file: "bench/lock-server.ts",
    source: '"--appendonly", "yes", "--appendfsync", "always"',
  },
  {
    page: BENCH,
    quoted: "in three rounds or more",
    file: "bench/options.ts",
    source: "ROUNDS_MIN = 3;",
  },
  {
    page: BENCH,
    quoted: "random keys of a million",
    file: "bench/redis/measurements.ts",
    source: "keyspace: 1_000_000",
  },
];

/** Text with every run of spaces, line ends and comment stars as one space. */
export function unbroken(text: string): string {
  return text.replace(/\s*\n\s*(\*|\/\/)(?!\/)\s?/g, " ").replace(/\s+/g, " ");
}
