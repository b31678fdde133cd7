/** The parts of the comparison with other lock services, which `--part` selects. */

export const PARTS = [
  "throughput",
  "contention",
  "connections",
  "failover",
  "fresh",
  "locks",
  "groups",
  "million",
] as const;
export type Part = (typeof PARTS)[number];

/** `locks` takes a minute to fill a cluster, so it runs only if it is named. */
export const DEFAULT_PARTS: readonly Part[] = PARTS.filter((part) => part !== "locks");
