/** The acquire script of redlock-rb, which also extends a lock. */
import { OK } from "../../../base/reply.ts";
import { GET, SET } from "./common.ts";
import type { Library } from "./library.ts";

export const redlockRb: Library = {
  name: "redlock-rb",
  scripts: [
    {
      purpose: "acquire",
      sources: [
        `if (redis.call("exists", KEYS[1]) == 0 and ARGV[3] == "yes") or ${GET} == ARGV[1] then return ${SET} end`,
      ],
      nx: { granted: OK, busy: null, thirdArgument: "yes" },
    },
  ],
  endings: ["delete"],
};
