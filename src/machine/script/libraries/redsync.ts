/** The scripts of redsync, for Go. */
import { isError } from "../../../base/reply.ts";
import { LEAVE_TO_LUA, type NativeProgram } from "../native-programs.ts";
import { compareScripts, GET } from "./common.ts";
import type { Library } from "./library.ts";

/** Extends the lease if the caller holds the lock, or acquires the lock if it is free. */
const touchOrSet: NativeProgram = (call) => {
  const [key] = call.keys;
  const [value, time] = call.args;
  if (key === undefined || value === undefined || time === undefined) return LEAVE_TO_LUA;
  const present = call.get(key);
  if (isError(present)) return call.raise(present, 0);
  if (present === value) return call.pass(call.expireAfter(key, time), 1);
  const reply = call.call(["set", key, value, "PX", time, "NX"]);
  if (isError(reply)) return call.raise(reply, 2);
  return reply === null ? 0 : 1;
};

export const redsync: Library = {
  name: "redsync",
  scripts: [
    { purpose: "renew", shas: ["b6b55c439e02c6f52ffb8be7ec8c0d0ac816ea79"] },
    { purpose: "release", shas: ["e950836ed1e694540c503ef9972b8de518044d3b"] },
    ...compareScripts({ match: null, mismatch: 0, missing: -1 }, (command) => [
      `local v = ${GET} if v == ARGV[1] then return ${command} elseif v == false then return -1 else return 0 end`,
    ]),
    {
      purpose: "renew",
      sources: [
        `if ${GET} == ARGV[1] then return redis.call("pexpire", KEYS[1], ARGV[2])
         elseif redis.call("set", KEYS[1], ARGV[1], "PX", ARGV[2], "NX") then return 1 else return 0 end`,
      ],
      program: touchOrSet,
    },
  ],
  endings: ["delete"],
};
