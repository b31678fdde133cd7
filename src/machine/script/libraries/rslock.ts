/** The extend script of rslock, for Rust. */
import { compareAnd } from "../native-programs.ts";
import { GET, SET } from "./common.ts";
import type { Library } from "./library.ts";

export const rslock: Library = {
  name: "rslock",
  scripts: [
    {
      purpose: "renew",
      // The nil check always passes, because the reply to SET is never nil in Lua.
      sources: [
        `if ${GET} ~= ARGV[1] then return 0 else if ${SET} ~= nil then return 1 else return 0 end end`,
      ],
      program: compareAnd("set", { match: 1, mismatch: 0, missing: 0 }),
    },
  ],
  endings: ["delete"],
};
