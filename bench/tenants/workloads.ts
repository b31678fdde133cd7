/** The ways in which the noisy tenant of the benchmark misbehaves. It ignores errors and never backs off. */

type Command = readonly (string | number)[];

export interface Workload {
  /** Spread over all nodes. */
  readonly connections: number;
  /** Data that the workload needs, written before the tenant gets its RATE. */
  readonly setUp?: () => readonly Command[];
  /** The commands that a connection repeats without waiting for replies. Empty if the connection only logs in. */
  readonly pipeline: (connection: number) => readonly Command[];
}

const MEGABYTE = 1024 * 1024;
const ENDLESS = "while redis.call('exists', KEYS[1]) == 0 do end";
const COPYING = "while true do redis.call('get', KEYS[1]) end";
const SLOW = "for step = 1, 100000 do end";

function times<T>(count: number, make: (index: number) => T): T[] {
  return Array.from({ length: count }, (_, index) => make(index));
}

const oneLargeValue = (): Command[] => [["SET", "large", "x".repeat(MEGABYTE), "PX", 60_000]];
const manyLocks = (): Command[] => times(9_000, (n) => ["SET", `lock:${n}`, "me", "PX", 60_000]);

export const WORKLOADS: ReadonlyMap<string, Workload> = new Map<string, Workload>([
  [
    "endless scripts",
    { connections: 51, pipeline: (id) => times(20, (n) => ["EVAL", ENDLESS, 1, `${id}:${n}`]) },
  ],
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
  ["all connections", { connections: 3_000, pipeline: () => [] }],
]);
