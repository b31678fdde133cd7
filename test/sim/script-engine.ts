/**
 * Runs scripts without Lua. It supports the common lock scripts, which also run natively in production, and
 * the simulator's own scripts, such as {@link PUT} and {@link CALL}. It rejects any other script.
 */
import { SCRIPT_STEPS_MAX } from "../../src/base/limits.ts";
import { errorReply, isError, OK } from "../../src/base/reply.ts";
import { scriptPastBound } from "../../src/machine/error-replies.ts";
import { LEAVE_TO_LUA, NativeCall } from "../../src/machine/script/native-programs.ts";
import { recognise } from "../../src/machine/script/libraries/catalogue.ts";
import type {
  ScriptEngine,
  ScriptHost,
  ScriptOutcome,
  ScriptRun,
} from "../../src/machine/script/port.ts";
import { HASHES } from "../../src/server/hashes.ts";
import { hold, HOLD_SHA } from "./clients/collection-scripts.ts";

const NO_LUA = errorReply("ERR the simulator runs the scripts of lock clients only");

/** Writes ARGV[1] to the declared keys, and to the undeclared keys in the rest of ARGV. */
export const PUT = `for _, key in ipairs(KEYS) do redis.call("set", key, ARGV[1]) end
for at = 2, #ARGV do redis.call("set", ARGV[at], ARGV[1]) end
return redis.status_reply("OK")`;
export const PUT_SHA = HASHES.sha1(PUT);

function put({ keys, args }: ScriptRun, host: ScriptHost): ScriptOutcome {
  const [value = "", ...others] = args;
  const error = [...keys, ...others].map((key) => host.call(["set", key, value])).find(isError);
  return { kind: "done", reply: error ?? OK };
}

/** Runs the command in ARGV, whatever the script's keys are. A comment may follow, to make a new script. */
export const CALL = "return redis.call(unpack(ARGV))";

function call({ args }: ScriptRun, host: ScriptHost): ScriptOutcome {
  return { kind: "done", reply: host.call(args) };
}

/** Takes a lock in two steps, as Redisson does, with a lease of ARGV[1] ms. Then it spends ARGV[2] steps. */
export const TAKE = `redis.call("hset", KEYS[1], "me", 1)
redis.pcall("pexpire", KEYS[1], ARGV[1])
for step = 1, ARGV[2] do end`;
export const TAKE_SHA = HASHES.sha1(TAKE);

function take(
  { keys: [key = ""], args: [leaseMs = "", steps] }: ScriptRun,
  host: ScriptHost,
): ScriptOutcome {
  const taken = host.call(["hset", key, "me", "1"]);
  if (isError(taken)) return { kind: "done", reply: taken };
  host.call(["pexpire", key, leaseMs]);
  const stepsMax = host.tenantStepsMax ?? SCRIPT_STEPS_MAX;
  host.spent?.(Math.min(Number(steps), stepsMax));
  return Number(steps) > stepsMax
    ? { kind: "aborted", reply: scriptPastBound(TAKE_SHA, "its steps") }
    : { kind: "done", reply: null };
}

/** Increments each key. Simulated nodes give it the hash of Redisson's batch renewal, so that the router splits it. */
export const BATCH = `local counts = {}
for at, key in ipairs(KEYS) do counts[at] = redis.call("incr", key) end
return counts`;
export const BATCH_SHA = "6a3d31570dc6f4b0bd32bcdc8e75667747c6f635";

export const nativeScripts: ScriptEngine = {
  compile: (sha, body) =>
    sha === HOLD_SHA ||
    sha === TAKE_SHA ||
    sha === PUT_SHA ||
    sha === BATCH_SHA ||
    body.startsWith(CALL) ||
    recognise(sha, body).native !== null
      ? null
      : NO_LUA,
  run: (run, host) => {
    if (run.sha === PUT_SHA) return put(run, host);
    if (run.body.startsWith(CALL)) return call(run, host);
    if (run.sha === BATCH_SHA)
      return { kind: "done", reply: run.keys.map((key) => host.call(["incr", key])) };
    if (run.sha === HOLD_SHA) return hold(run, host);
    if (run.sha === TAKE_SHA) return take(run, host);
    const script = recognise(run.sha, run.body).native;
    const reply =
      script === null ? LEAVE_TO_LUA : script.program(new NativeCall(run, host, script.callLines));
    return { kind: "done", reply: reply === LEAVE_TO_LUA ? NO_LUA : reply };
  },
};
