/** The cells of the corpus whose rule cannot apply, each with the reason that the manual prints. */

export const PARTS = ["assess", "import", "statistics", "overload", "history"] as const;

export type Part = (typeof PARTS)[number];

export interface Exception {
  /** Matches the names of recordings. */
  readonly recordings: RegExp;
  /** Each is a part and one of its rules in `parts.ts`, such as `assess listed`. */
  readonly rules: readonly `${Part} ${string}`[];
  readonly reason: string;
}

export const EXCEPTIONS: readonly Exception[] = [
  {
    recordings: /^dramatiq-mutex$/,
    rules: ["statistics healthy", "statistics named", "history released"],
    reason: "It is a counter without an owner. A node sees each change as an overwritten value.",
  },
  {
    recordings: /^huey-task-lock$/,
    rules: ["statistics named", "history granted"],
    reason:
      "It is a field among the task results. A node tracks only locks that have their own key.",
  },
  {
    recordings: /^portalocker-lock$/,
    rules: ["assess listed", "statistics named", "history granted"],
    reason: "It is a subscription and not a key, and ends with its connection.",
  },
  {
    recordings: /^(redis-|rueidis)lock-lock$/,
    rules: ["assess overrun"],
    reason: "A holder whose lease has ended sends nothing.",
  },
  {
    recordings: /^redis-py-lock-with-watch$/,
    rules: ["statistics named"],
    reason: "A blocked client only reads the key, so a node sees no refusal.",
  },
  {
    recordings: /^redisson-(expirable-)?semaphore$/,
    rules: ["statistics named", "history granted"],
    reason: "Its permits are a counter, whose holders a node does not track.",
  },
  {
    recordings: /^redisson-expirable-semaphore$/,
    rules: ["overload extended"],
    reason: "Its renewal is admitted, but the lease is not a TTL that a node could extend.",
  },
  {
    recordings: /^shedlock-lock-with-(lockatleastfor|both-options)$/,
    rules: ["history released"],
    reason: "It ends a run by shortening the lease, so the hold is recorded as expired.",
  },
];
