/** The `RedisStore` of Symfony's Lock and Semaphore components. */
import type { Library } from "./library.ts";

const ARGUMENTS = {
  type: "collection",
  owner: /local uniquetoken=argv\[(\d)\]/,
  ttl: /local ttl=tonumber\(argv\[(\d)\]\)/,
} as const;

export const symfony: Library = {
  name: "Symfony Lock",
  scripts: [
    {
      purpose: "acquire",
      shas: [
        "6fdee501a3714553b74c0d67687b921b90b05d18",
        "b5745b5be27d9033eb5d3eb254df2faf502b88df",
      ],
    },
    { purpose: "renew", shas: ["63be12a3515941092212f15c08327d60916de9fa"] },
    { purpose: "release", shas: ["a70f7f5087a0cb2c2c9ca50d1f64e234c2628f0c"] },
    {
      purpose: "inspect",
      shas: [
        "3b6bdbbe16f821f49177b16c7707f331f015a779",
        "c481d49b4a48e48a9eeacd5d51655b5fcbb19925",
      ],
    },
  ],
  acquirePatterns: [
    { ...ARGUMENTS, mode: "exclusive", needs: [/'zcount'/, /'__write__'/] },
    { ...ARGUMENTS, mode: "shared", needs: [/'zadd'/, /'zrem',key,'__write__'/] },
  ],
  upkeepPatterns: [
    {
      purpose: "renew",
      needs: [
        /if not redis\.call\('zscore',key,uniquetoken\) then return false end/,
        /'zadd',key,now \+ ttl,'__write__'/,
      ],
      ttl: ARGUMENTS.ttl,
    },
  ],
  // A time and a token: the check that follows a release. The release throws if the check fails.
  releaseCheck: /^\d{10}(?:\.\d+)? [\w+/]{43}=$/,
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
