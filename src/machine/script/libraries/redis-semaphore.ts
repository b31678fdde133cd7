/** The scripts of redis-semaphore's semaphores. Its `Mutex` uses the common scripts. */
import type { Library } from "./library.ts";

const TTL = /local locktimeout=tonumber\(argv\[(\d)\]\)/;

export const redisSemaphore: Library = {
  name: "redis-semaphore",
  scripts: [],
  acquirePatterns: [
    {
      type: "collection",
      mode: "shared",
      needs: [/'zcard'/, /'zadd'/],
      owner: /local identifier=argv\[(\d)\]/,
      ttl: TTL,
    },
  ],
  upkeepPatterns: [
    {
      needs: [/if redis\.call\('zscore',key,identifier\b/, /'pexpire',key,locktimeout\) return 1/],
      ttl: TTL,
    },
  ],
};
