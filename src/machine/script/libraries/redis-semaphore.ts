/** redis-semaphore, for Node.js. Its `Mutex` uses the common scripts. */
import type { Library } from "./library.ts";

const TTL = /local locktimeout=tonumber\(argv\[(\d)\]\)/;

export const redisSemaphore: Library = {
  name: "redis-semaphore",
  scripts: [
    { purpose: "acquire", shas: ["43ebdb49120d170e08af560cb4e46e36f8585936"] },
    { purpose: "renew", shas: ["594683e49a64ebaf975caf5f8079a1d097c438f1"] },
    { purpose: "release", shas: ["7157921a7cc7cfba979acf6d63f073151df17d12"] },
  ],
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
  lockKeys: [
    { template: "mutex:<name>", isAmbiguous: true },
    { template: "semaphore:<name>", isAmbiguous: true },
  ],
  endings: ["delete", "remove"],
};
