/** redis-semaphore, for Node.js. Its `Mutex` uses the common scripts. */
import type { Library } from "./library.ts";

const TTL = /local locktimeout=tonumber\(argv\[(\d)\]\)/;

export const redisSemaphore: Library = {
  name: "redis-semaphore",
  scripts: [
    {
      purpose: "acquire",
      shas: [
        "43ebdb49120d170e08af560cb4e46e36f8585936",
        "10c1c2e05e7c48aa5824d227b8c51abcde87b18e",
      ],
    },
    {
      purpose: "renew",
      shas: [
        "594683e49a64ebaf975caf5f8079a1d097c438f1",
        "999a49a1d07671a8027165641001f5bad44608b3",
        "2327bcdc5edb5b8687f6d19b5e1f42b815ebddab",
      ],
    },
    {
      purpose: "release",
      shas: [
        "7157921a7cc7cfba979acf6d63f073151df17d12",
        "0bd1010c98f1ddd70a6024fd374489a8ea3d2c12",
      ],
    },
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
      purpose: "renew",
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
