/** Draws client commands and scripts that contend for a few keys. */
import type { Prng } from "../../src/base/prng.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { ANY_KEYS } from "../differential/commands.ts";
import { shaOf } from "./script/script-fixture.ts";

/** Each `<name>` is replaced by one of its {@link WORDS}. */
const LOCK_COMMANDS = [
  "set <key> <owner> nx px <ms>",
  "lock.acquire <key> <owner> <ms> <option>",
  "lock.acquire <key> <owner> <ms> <option> <option>",
  "lock.acquire <key> <owner> <ms> wait <ms> <option>",
  "lock.release <key> <owner>",
  "lock.renew <key> <owner> <ms>",
  "lock.break <key>",
  "lock.info <key>",
  "lock.token <key>",
  "hincrby <key> <owner> 1",
  "hdel <key> <owner>",
  "zadd <key> <ms> <owner>",
  "zrem <key> <owner>",
  "sadd <key> <owner> <owner> <ms>",
  "spop <key>",
  "srandmember <key> 2",
  "hrandfield <key> 2",
  "pexpire <key> <ms>",
  "pexpire <key> <ms>",
  "persist <key>",
  "rename <key> <key>",
  "copy <key> <key> replace",
  "<rare>",
];

export const WORDS: Readonly<Record<string, readonly string[]>> = {
  key: ANY_KEYS.single.slice(0, 3),
  owner: [1, 2, 3, 4].map((thread) => `00000000-0000-4000-8000-000000000000:${thread}`),
  ms: ["5", "40", "300"],
  option: ["exclusive", "shared", "reentrant", "permits 1 of 3", "delay 20"],
  rare: ["flushdb", "randomkey", "scan 0", "dbsize"],
};

/** Calls the commands in ARGV, each of which follows its length. */
const CALLS = `local at, replies = 1, {}
  while ARGV[at] do
    replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))
    at = at + ARGV[at] + 1
  end`;
const SCRIPTS = [`${CALLS} return replies`, `${CALLS} return ('rolled back'):rep(2^24)`];
const UNLOCK = `if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end`;

function evaluation(
  db: number,
  body: string,
  keys: readonly string[],
  args: readonly string[],
): Operation {
  return { kind: "eval", db, sha: shaOf(body), body, keys, args, readOnly: false };
}

export function randomOperation(
  random: Prng,
  dataCommands: readonly string[][],
  db = 0,
): Operation {
  const word = (name: string): string => random.pick(WORDS[name] ?? []);
  const command = (): string[] =>
    random.chance(1, 3)
      ? random.pick(dataCommands)
      : random
          .pick(LOCK_COMMANDS)
          .replaceAll(/<(\w+)>/g, (_, name: string) => word(name))
          .split(" ");
  if (random.chance(1, 20)) return evaluation(db, UNLOCK, [word("key")], [word("owner")]);
  const parsed = machineCommands.parse(command(), db, FEATURE_LEVEL);
  if (parsed.kind === "operation" && random.chance(2, 3)) return parsed.operation;
  const calls = Array.from({ length: random.between(1, 6) }, command);
  const args = calls.flatMap((call) => [String(call.length), ...call]);
  return evaluation(db, random.pick(SCRIPTS), [], args);
}
