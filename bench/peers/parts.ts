/** The parts of the comparison with other lock services, which `--part` selects. */

export const PARTS = [
  "throughput",
  "redis",
  "contention",
  "connections",
  "failover",
  "fresh",
  "locks",
  "groups",
  "million",
] as const;
export type Part = (typeof PARTS)[number];

/** The cases of `throughput` that the manual shows, and that the part `redis` runs alone. */
export const REDIS_PART = {
  systems: ["paxlock-set", "paxlock-redlock", "redlock-five-fsync", "redis-fsync"],
  workers: [1, 100],
};

/** `locks` takes a minute to fill a cluster, so it runs only if it is named. */
export const DEFAULT_PARTS: readonly Part[] = PARTS.filter(
  (part) => part !== "locks" && part !== "redis",
);
