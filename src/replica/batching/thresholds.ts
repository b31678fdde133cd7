/**
 * This directory decides when a log entry is proposed, sent and applied. Each delay makes entries or writes larger, and
 * none affects safety.
 *
 *     gathering    a batch fills while an entry is in flight                        `batch-timing.ts`
 *     pacing       a batch waits for the clients that were just answered            `pacer.ts`
 *     relaying     followers outside the fastest majority get entries in batches    `relay-timer.ts`
 *     commit lag   a follower with many groups applies several entries at once      `commit-lag.ts`
 *
 * The first three need a leader that sends to its fastest majority first, which `paxos/leadership.ts` finds.
 */

/**
 * How often a leader sends entries to the followers that it does not need for a majority. They lag by this interval,
 * and requests wait for one or two intervals when a needed follower stalls.
 */
export const RELAY_INTERVAL_MS = 4;

/** Replaces {@link RELAY_INTERVAL_MS} under continuous load. Waking a node costs more than a small entry. */
export const BUSY_RELAY_INTERVAL_MS = 20;

/**
 * A smaller batch waits while another entry is in flight and not overdue. An entry costs the cluster as much CPU time
 * as about eighty operations.
 */
export const GATHERED_OPERATIONS = 512;

/**
 * Batches also wait behind an entry with this many operations, whatever the best commit time. A shortage of CPU time
 * slows commits down, and sending smaller entries would make it worse.
 */
export const BUSY_ENTRY_OPERATIONS = 16;

/** Under light load, batches wait only if the best commit time is within this limit, which caps the added latency. */
export const GATHERING_ENTRY_MS_MAX = 1.5;

/** A leader paces entries (see `pacer.ts`) only if its pending operations would fill two busy entries. */
export const PACED_OPERATIONS_MIN = 2 * BUSY_ENTRY_OPERATIONS;

/** With more pending operations, entries are large enough without pacing. */
export const PACED_OPERATIONS_MAX = 192;

/** Slower entries become overdue and overlap, so pacing would add latency. This also limits the length of a wait. */
export const PACED_COMMIT_MS_MAX = 1.5 * RELAY_INTERVAL_MS;

/** From this many groups on, followers apply small entries in batches: see `commit-lag.ts`. */
export const COMMIT_LAG_GROUPS_MIN = 32;

/** Committed entries that a follower collects before applying them. Keep it low: a new leader must recover them. */
export const COMMIT_LAG_ENTRIES_MAX = 16;

/** A larger entry has enough operations to be worth applying alone. */
export const COMMIT_LAG_ENTRY_BYTES_MAX = 1024;
