/**
 * The Redis version that HELLO and INFO report. Replies otherwise match Redis 7.2.
 *
 * Some clients choose commands by version. From 8.4 on, StackExchange.Redis renews and releases locks with
 * `SET … IFEQ` and `DELEX … IFEQ`, which take one round trip instead of four. No known client automatically
 * uses an 8.4 feature that Paxlock lacks.
 */
export const REDIS_VERSION = "8.4.0";
