/** The acquire script of go-zero's `RedisLock`. */
import { OK } from "../../../base/reply.ts";
import { GET, SET, SETS_IF_FREE } from "./common.ts";
import type { Library } from "./library.ts";

export const goZero: Library = {
  name: "go-zero",
  scripts: [
    {
      purpose: "acquire",
      sources: SETS_IF_FREE.map(
        (set) => `if ${GET} == ARGV[1] then ${SET} return "OK" else return ${set} end`,
      ),
      nx: { granted: OK, busy: null },
    },
  ],
  endings: ["delete"],
};
