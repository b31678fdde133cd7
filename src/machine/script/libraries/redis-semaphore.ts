/** The acquire script of redis-semaphore's `Semaphore`. Its `Mutex` uses the common scripts. */
import type { Library } from "./library.ts";

export const redisSemaphore: Library = {
  name: "redis-semaphore",
  scripts: [],
  acquirePatterns: [
    {
      type: "collection",
      mode: "shared",
      needs: [/'zcard'/, /'zadd'/],
      owner: /local identifier=argv\[(\d)\]/,
      ttl: /local locktimeout=tonumber\(argv\[(\d)\]\)/,
    },
  ],
};
