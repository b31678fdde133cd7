/** The scripts of redlock 4 and 5, for Node.js. */
import { isError, type Reply } from "../../../base/reply.ts";
import { LEAVE_TO_LUA, type NativeCall, type NativeProgram } from "../native-programs.ts";
import type { Library } from "./library.ts";

/** Takes all keys if none exists. */
const setAllIfNone: NativeProgram = (call) => {
  const { keys, args } = call;
  const [value, time] = args;
  if (value === undefined || time === undefined) return LEAVE_TO_LUA;
  for (const key of keys) {
    const reply = call.exists(key);
    if (isError(reply)) return call.raise(reply, 0);
    if (reply === 1) return 0;
  }
  return setAll(call, value, time);
};

/** Renews the leases of all keys, provided that all have the caller's value. */
const setAllIfEqual: NativeProgram = (call) => {
  const { keys, args } = call;
  const [value, time] = args;
  if (value === undefined || time === undefined) return LEAVE_TO_LUA;
  for (const key of keys) {
    const reply = call.get(key);
    if (isError(reply)) return call.raise(reply, 0);
    if (reply !== value) return 0;
  }
  return setAll(call, value, time);
};

function setAll(call: NativeCall, value: string, time: string): Reply {
  for (const key of call.keys) {
    const reply = call.setFor(key, value, time);
    if (isError(reply)) return call.raise(reply, 1);
  }
  return call.keys.length;
}

/** Deletes the keys that have the caller's value, ignoring errors from DEL. */
const deleteAllEqual: NativeProgram = (call) => {
  const { keys, args } = call;
  const [value] = args;
  if (value === undefined) return LEAVE_TO_LUA;
  let count = 0;
  for (const key of keys) {
    const reply = call.get(key);
    if (isError(reply)) return call.raise(reply, 0);
    if (reply !== value) continue;
    call.delete(key);
    count += 1;
  }
  return count;
};

const SET_ALL = `for i, key in ipairs(KEYS) do redis.call("set", key, ARGV[1], "PX", ARGV[2]) end return #KEYS`;

export const redlock: Library = {
  name: "redlock",
  scripts: [
    {
      purpose: "acquire",
      sources: [
        `for i, key in ipairs(KEYS) do if redis.call("exists", key) == 1 then return 0 end end ${SET_ALL}`,
      ],
      program: setAllIfNone,
      nx: { granted: "key-count", busy: 0 },
    },
    {
      purpose: "renew",
      sources: [
        `for i, key in ipairs(KEYS) do if redis.call("get", key) ~= ARGV[1] then return 0 end end ${SET_ALL}`,
      ],
      program: setAllIfEqual,
    },
    {
      purpose: "release",
      sources: [
        `local count = 0
         for i, key in ipairs(KEYS) do
           if redis.call("get", key) == ARGV[1] then redis.pcall("del", key) count = count + 1 end
         end
         return count`,
      ],
      program: deleteAllEqual,
      isUnlock: true,
    },
  ],
};
