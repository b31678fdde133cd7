/** The acquire script of Spring Integration's `RedisLockRegistry`. */
import { GET, SET } from "./common.ts";
import type { Library } from "./library.ts";

export const spring: Library = {
  name: "Spring Integration",
  scripts: [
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
