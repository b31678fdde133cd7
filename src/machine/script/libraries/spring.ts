/** Spring Integration's `RedisLockRegistry`. */
import { GET, SET } from "./common.ts";
import type { Library } from "./library.ts";

export const spring: Library = {
  name: "Spring Integration",
  scripts: [
    { purpose: "acquire", shas: ["175897a4e379e99e79a54937be09226f76cdcfe5"] },
    { purpose: "renew", shas: ["879e0f7b8d83c3266d4e996627438c05dbda0b89"] },
    {
      purpose: "release",
      shas: [
        "7a71e9443a2a41539fb115a5a27d5a748a871aed",
        "f0f9038aa2b6d6c3436c72d147573ea2a58f0ef2",
      ],
    },
    {
      purpose: "acquire",
      sources: [
        `local v = ${GET}
         if v == ARGV[1] then redis.call("pexpire", KEYS[1], ARGV[2]) return true
         elseif not v then ${SET} return true end
         return false`,
      ],
      nx: { granted: 1, busy: null },
    },
  ],
  endings: ["delete"],
};
