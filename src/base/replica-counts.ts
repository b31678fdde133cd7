/** The replica counts that placement supports. */

/** One replica tolerates no failure, and an even count tolerates no more failures than the odd count below it. */
export const REPLICA_COUNTS: readonly number[] = [3, 5];
