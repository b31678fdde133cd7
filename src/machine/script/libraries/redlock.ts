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
      shas: [
        "e5a322e2634ef59a516e8ea150cb085afafee684",
        "96da70f7716f27d278a5218544df37fd8b0a5e4c",
      ],
    },
    {
      purpose: "renew",
      shas: [
        "ce46f80993d5dac20dd066eb301a4e37994bdbed",
        "aed6f382e410db8ba7926d4e5e9aab410bf2a78a",
      ],
    },
    {
      purpose: "release",
      shas: [
        "0f0f23b9048b36752b5be114f357ba083449f908",
        "e4612211c9f8f51c257e26e056b0a654b3187242",
      ],
    },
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
  endings: ["delete"],
};
