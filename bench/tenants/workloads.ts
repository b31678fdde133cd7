/** The ways in which the noisy tenant of the benchmark misbehaves. It ignores errors and never backs off. */
import { WORST_PROGRAMS } from "../scripts/worst-programs.ts";

type Command = readonly (string | number)[];

export interface Workload {
  /** Spread over all nodes. */
  readonly connections: number;
  /** Data that the workload needs, written before the tenant gets its RATE. */
  readonly setUp?: () => readonly Command[];
  /** The commands that a connection repeats without waiting for replies. Empty if the connection only logs in. */
  readonly pipeline: (connection: number) => readonly Command[];
  /** The pause after each pipeline. @default 20 */
  readonly pauseMs?: number;
  /** Further connections, each of which follows the lock {@link WATCHED} with LOCK.WATCH. */
  readonly watchers?: number;
  /** Further connections, which send their commands once before the tenant gets its RATE, and then only read. */
  readonly listeners?: { readonly count: number; readonly commands: readonly Command[] };
}

export const WATCHED = "watched";

const MEGABYTE = 1024 * 1024;
const ENDLESS = "while redis.call('exists', KEYS[1]) == 0 do end";
const COPYING = "while true do redis.call('get', KEYS[1]) end";
const SLOW = "for step = 1, 100000 do end";
const APPENDING = "local t = {} for i = 1, 60000 do t[table.maxn(t) + 1] = i end";
const CYCLIC = `local t = {} t.self = t
  return xpcall(function() return cjson.encode(t) end, function() return cjson.encode(t) end)`;
const NAN_BITS = `local nan = 0 / 0
  for i = 1, 2000 do ARGV[1] = bit.tobit(nan + -nan) end
  return redis.call('set', KEYS[1], ARGV[1], 'px', 1000)`;
const ROLLED_BACK = "while true do redis.call('set', KEYS[1], 'me', 'px', 1000) end";
const PUBLISHING = "for i = 1, 200 do redis.call('publish', ARGV[1] .. i, 'changed') end";
const CHANNEL = "shop:production:events:customer:5f0c7a52-93d1-4c7e-8a36-2b1de0c4f9a7:updated";

function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

const oneLargeValue = (): Command[] => [["SET", "large", "x".repeat(MEGABYTE), "PX", 60_000]];
const manyLocks = (): Command[] => times(9_000, (n) => ["SET", `lock:${n}`, "me", "PX", 60_000]);

const manyPatterns = {
  count: 3,
  commands: [["PSUBSCRIBE", ...times(2_000, (n) => `*:order:${n}:*`)]],
};

/** Each connection runs the scripts in turn, starting with a different one. */
function scripts(...sources: readonly string[]): Workload {
  return {
    connections: 51,
    pipeline: (id) =>
      times(20, (n) => ["EVAL", sources[(id + n) % sources.length] ?? "", 1, `${id}:${n}`]),
  };
}

export const WORKLOADS: ReadonlyMap<string, Workload> = new Map<string, Workload>([
  ["endless scripts", scripts(ENDLESS)],
  ["rolled-back scripts", scripts(ROLLED_BACK)],
  ["slow library calls", scripts(APPENDING)],
  ["failing error handlers", scripts(CYCLIC)],
  ["NaN arithmetic", scripts(NAN_BITS)],
  ["worst generated scripts", scripts(...WORST_PROGRAMS.map(({ source }) => source))],
  [
    "endless read-only scripts",
    { connections: 51, pipeline: (id) => times(20, (n) => ["EVAL_RO", ENDLESS, 1, `${id}:${n}`]) },
  ],
  [
    "scripts that copy large values",
    {
      connections: 24,
      setUp: oneLargeValue,
      pipeline: () => times(20, () => ["EVAL", COPYING, 1, "large"]),
    },
  ],
  [
    "slow scripts in transactions",
    {
      connections: 6,
      pipeline: (id) => [["MULTI"], ...times(8, () => ["EVAL", SLOW, 1, id]), ["EXEC"]],
    },
  ],
  [
    "large values",
    { connections: 24, pipeline: (id) => [["SET", id % 4, "x".repeat(MEGABYTE), "PX", 60_000]] },
  ],
  [
    "large reads",
    {
      connections: 24,
      setUp: oneLargeValue,
      pipeline: (id) => times(20, () => ["MGET", ...times(1 + (id % 5), () => "large")]),
    },
  ],
  [
    "scans and listings",
    {
      connections: 24,
      setUp: manyLocks,
      pipeline: (id) =>
        times(20, () => (id % 2 === 0 ? ["KEYS", "*"] : ["LOCK.LIST", "COUNT", 10_000])),
    },
  ],
  [
    "slow patterns",
    {
      connections: 6,
      setUp: () => times(100, (n) => ["SET", `${"a".repeat(60_000)}${n}`, "me", "PX", 60_000]),
      pipeline: () => [["KEYS", `*${"a".repeat(1_000)}b`]],
    },
  ],
  [
    "flood of pipelines",
    { connections: 51, pipeline: (id) => times(2_000, () => ["SET", id, "me", "PX", 1_000]) },
  ],
  [
    "scripts that publish to patterns",
    {
      connections: 3,
      listeners: manyPatterns,
      pauseMs: 300,
      pipeline: () => [["EVAL", PUBLISHING, 0, CHANNEL]],
    },
  ],
  [
    "messages to many subscribers",
    {
      connections: 6,
      listeners: { count: 900, commands: [["SUBSCRIBE", "news"]] },
      pipeline: () => times(20, () => ["PUBLISH", "news", "x".repeat(1_000)]),
    },
  ],
  [
    "lock events to patterns",
    {
      connections: 6,
      listeners: { count: 3, commands: [["PSUBSCRIBE", ...times(2_000, (n) => `*[^${n}]*`)]] },
      pipeline: (id) => [
        ["SET", id, "me", "NX", "PX", 1_000],
        ["DEL", id],
      ],
    },
  ],
  [
    "flood of watches",
    {
      connections: 3,
      watchers: 900,
      pauseMs: 500,
      pipeline: (id) => [["SET", WATCHED, id, "PX", 200]],
    },
  ],
  [
    "flood of invalidations",
    {
      connections: 6,
      listeners: {
        count: 900,
        commands: [
          ["HELLO", 3],
          ["CLIENT", "TRACKING", "ON", "BCAST"],
        ],
      },
      pipeline: (id) => times(20, (n) => ["SET", `${id}:${n}`, "me", "PX", 1_000]),
    },
  ],
  ["all connections", { connections: 3_000, pipeline: () => [] }],
]);
