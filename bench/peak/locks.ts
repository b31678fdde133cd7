/** The requests of the peak load. */
import { createHash } from "node:crypto";
import { taken } from "../../test/support/moves.ts";
import { encodeCommand, RespClient } from "../../test/support/resp-client.ts";
import type { Recording } from "../deployments/redisson.ts";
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

export interface Lock {
  readonly scripts: readonly string[];
  readonly acquire: (key: string) => string;
  /** The reply to a successful acquisition. */
  readonly granted: string;
  /** Each command is sent after the previous one has returned `:1`. */
  readonly release: readonly ((key: string) => string)[];
}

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
    scripts: [UNLOCK],
    acquire: template("SET", KEY, "owner", "NX", "PX", LEASE_MS),
    granted: "+OK",
    release: [script(UNLOCK, "owner")],
  },
  Lua: {
    scripts: [ENTER, LEAVE],
    acquire: script(ENTER, "owner", LEASE_MS),
    granted: ":1",
    release: [script(LEAVE, "owner")],
  },
} satisfies Record<string, Lock>;

export type LockName = keyof typeof LOCKS;

/** No key is used twice, so one thread ID and one request ID are enough. */
export function redissonLock({ setup, acquire, release, cleanup }: Recording): Lock {
  const replay = (words: readonly string[]) => {
    const fixed = words.map((word) =>
      word.replace("<thread>", "1").replace("<request>", "0".repeat(32)),
    );
    return (key: string) => encodeCommand(fixed.map((word) => word.replace(KEY, key)));
  };
  return {
    scripts: setup.map(([, , body = ""]) => body),
    acquire: replay(acquire),
    granted: "$-1",
    release: [release, cleanup].map(replay),
  };
}

export async function loadScripts(port: number, locks: readonly Lock[]): Promise<void> {
  const client = await RespClient.connect({ port });
  try {
    for (const text of locks.flatMap(({ scripts }) => scripts))
      await taken(client, "SCRIPT", "LOAD", text);
  } finally {
    client.close();
  }
}
