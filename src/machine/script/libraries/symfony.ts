/** The `RedisStore` of Symfony's Lock and Semaphore components. */
import type { Library } from "./library.ts";

const ARGUMENTS = {
  type: "collection",
  owner: /local uniquetoken=argv\[(\d)\]/,
  ttl: /local ttl=tonumber\(argv\[(\d)\]\)/,
} as const;

export const symfony: Library = {
  name: "Symfony Lock",
  scripts: [],
  acquirePatterns: [
    { ...ARGUMENTS, mode: "exclusive", needs: [/'zcount'/, /'__write__'/] },
    { ...ARGUMENTS, mode: "shared", needs: [/'zadd'/, /'zrem',key,'__write__'/] },
  ],
  upkeepPatterns: [
    {
      needs: [
        /if not redis\.call\('zscore',key,uniquetoken\) then return false end/,
        /'zadd',key,now \+ ttl,'__write__'/,
      ],
      ttl: ARGUMENTS.ttl,
    },
  ],
  lockKeys: [{ template: "{<name>}:time", isAmbiguous: true }],
  companions: [
    { kind: "key", template: "{<name>}:weight", lock: "{<name>}:time", isAmbiguous: true },
    { kind: "key", template: "symfony_check_support_time" },
  ],
  bookkeeping: [
    { kind: "marker", names: /^symfony_check_support_time$/ },
    { kind: "collection", names: /\}:weight$/ },
  ],
  endings: ["remove"],
};
