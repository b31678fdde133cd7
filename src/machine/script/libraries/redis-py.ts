/** The scripts of redis-py's `Lock`. */
import { assert } from "../../../base/assert.ts";
import { isError } from "../../../base/reply.ts";
import { FEATURES } from "../../feature-level.ts";
import {
  compareAnd,
  LEAVE_TO_LUA,
  plainMilliseconds,
  type NativeProgram,
} from "../native-programs.ts";
import { argumentText } from "../number-text.ts";
import { compareScripts, GET } from "./common.ts";
import type { Library } from "./library.ts";

/** Adds `ARGV[2]` to the remaining lease, or replaces the lease, depending on `ARGV[3]`. */
const addToLease: NativeProgram = (call) => {
  const [key] = call.keys;
  const [value, time, anew] = call.args;
  if (key === undefined || value === undefined || time === undefined) return LEAVE_TO_LUA;
  const added = plainMilliseconds(time);
  if (added === 0) return LEAVE_TO_LUA;
  const present = call.get(key);
  if (isError(present)) return call.raise(present, 0);
  if (present !== value) return 0;
  const left = call.timeToLive(key);
  if (isError(left)) return call.raise(left, 1);
  assert(typeof left === "number", "PTTL answers a number");
  if (left < 0) return 0;
  const reply = call.expireAfter(key, anew === "0" ? argumentText(left + added) : time);
  return isError(reply) ? call.raise(reply, 2) : 1;
};

const setLease = compareAnd("pexpire", { match: 1, mismatch: 0, missing: 0 });

const IS_OWNER = `local token = ${GET} if not token or token ~= ARGV[1] then return 0 end`;

function extendSource(check: string): string {
  return `${IS_OWNER}
    local expiration = redis.call("pttl", KEYS[1])
    if not expiration then expiration = 0 end
    if expiration < 0 then return 0 end
    local newttl = ARGV[2]
    if ARGV[3] == "0" then newttl = ARGV[2] + expiration end
    ${check}
    redis.call("pexpire", KEYS[1], newttl)
    return 1`;
}

export const redisPy: Library = {
  name: "redis-py",
  scripts: [
    { purpose: "release", shas: ["c3f8721cbb97f72bc19e972846bd7aaf91901658"] },
    {
      purpose: "renew",
      shas: [
        "a4e8783852e6b949f9ef3a97212805108459a890",
        "1cac51482acf5858da00f6d685d68f886cd6b6b2",
        "f335028e570b0f7f958d558097d9857b8dd9b09b",
        "86adac77e1e4eac7090cbbe12386ad98a2b4124c",
      ],
    },
    ...compareScripts({ match: 1, mismatch: 0, missing: 0 }, (command) => [
      `${IS_OWNER} ${command} return 1`,
    ]),
    { purpose: "renew", sources: [extendSource("")], program: addToLease },
    // From 8.2 on, both renewals ignore a lease that is not positive. The programs leave that case to Lua.
    {
      purpose: "renew",
      sources: [extendSource("if tonumber(newttl) <= 0 then return 1 end")],
      program: addToLease,
      level: FEATURES.newerLibraries,
    },
    {
      purpose: "renew",
      sources: [
        `${IS_OWNER} if tonumber(ARGV[2]) > 0 then redis.call("pexpire", KEYS[1], ARGV[2]) end return 1`,
      ],
      program: (call) =>
        plainMilliseconds(call.args[1] ?? "") > 0 ? setLease(call) : LEAVE_TO_LUA,
      level: FEATURES.newerLibraries,
    },
  ],
  endings: ["delete"],
};
