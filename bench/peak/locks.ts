/** The requests of the peak load. Each succeeds with the reply `+OK` or `:1`. */
import { createHash } from "node:crypto";
import { encodeCommand } from "../../test/support/resp-client.ts";
import { UNLOCK } from "../scale/load.ts";

/** A reentrant lock on a hash, with a message on release, as Java libraries use. */
const ENTER = `
if redis.call("exists", KEYS[1]) == 1 and redis.call("hexists", KEYS[1], ARGV[1]) == 0 then return 0 end
redis.call("hincrby", KEYS[1], ARGV[1], 1)
return redis.call("pexpire", KEYS[1], ARGV[2])`;
const LEAVE = `
if redis.call("hexists", KEYS[1], ARGV[1]) == 0 then return 0 end
if redis.call("hincrby", KEYS[1], ARGV[1], -1) == 0 then
  redis.call("del", KEYS[1])
  redis.call("publish", "free:" .. KEYS[1], 0)
end
return 1`;

export const SCRIPTS = [UNLOCK, ENTER, LEAVE];

const KEY = "<key>";
const LEASE_MS = 30_000;

/** Encodes all words but the key once, because the load generator shares the CPUs with the servers. */
function template(...words: (string | number)[]): (key: string) => string {
  const [before, after] = encodeCommand(words).split(`$${KEY.length}\r\n${KEY}`);
  return (key) => `${before}$${key.length}\r\n${key}${after}`;
}

function script(text: string, ...args: (string | number)[]): (key: string) => string {
  return template("EVALSHA", createHash("sha1").update(text).digest("hex"), 1, KEY, ...args);
}

export const LOCKS = {
  simple: {
    acquire: template("SET", KEY, "owner", "NX", "PX", LEASE_MS),
    release: script(UNLOCK, "owner"),
  },
  Lua: { acquire: script(ENTER, "owner", LEASE_MS), release: script(LEAVE, "owner") },
};

export type LockName = keyof typeof LOCKS;
