/** [Q1] Reads, subscribers, restarts and the log's encoding must not change what a replica computes from client commands. */
// runner: slow
import fc from "fast-check";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { Prng } from "../../src/base/prng.ts";
import { machineCommands } from "../../src/commands/machine-commands.ts";
import { demandFor, EVENT_KINDS } from "../../src/machine/events.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { isWrite } from "../../src/machine/operations/table.ts";
import { decodeEntry, encodeEntry } from "../../src/wire/entry-codec.ts";
import { decodeStateRow, encodeStateRow } from "../../src/wire/state-codec.ts";
import { ANY_KEYS, dataCommand } from "../differential/commands.ts";
import { newEngine, shaOf } from "../script/script-fixture.ts";
import { suite } from "../support/suite.ts";
import { Disk, localEntry, newMachine } from "./machine-fixture.ts";

const SEEDS = 4;
const ENTRIES = 200;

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

const WORDS: Readonly<Record<string, readonly string[]>> = {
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

const HISTORY_ON: Operation = {
  ...{ kind: "history-configure", version: 1, id: "id", cluster: "cluster" },
  ...{ sinks: ["sink"], keys: [], renewals: true, keepMs: 0, bytesMax: 2_000 },
};

function evaluation(body: string, keys: readonly string[], args: readonly string[]): Operation {
  return { kind: "eval", db: 0, sha: shaOf(body), body, keys, args, readOnly: false };
}

function randomOperation(random: Prng, dataCommands: readonly string[][]): Operation {
  const word = (name: string): string => random.pick(WORDS[name] ?? []);
  const command = (): string[] =>
    random.chance(1, 3)
      ? random.pick(dataCommands)
      : random
          .pick(LOCK_COMMANDS)
          .replaceAll(/<(\w+)>/g, (_, name: string) => word(name))
          .split(" ");
  if (random.chance(1, 20)) return evaluation(UNLOCK, [word("key")], [word("owner")]);
  const parsed = machineCommands.parse(command(), 0, FEATURE_LEVEL);
  if (parsed.kind === "operation" && random.chance(2, 3)) return parsed.operation;
  const calls = Array.from({ length: random.between(1, 6) }, command);
  const args = calls.flatMap((call) => [String(call.length), ...call]);
  return evaluation(random.pick(SCRIPTS), [], args);
}

suite("machine/replica-views", (test) => {
  for (let seed = 0; seed < SEEDS; seed += 1) {
    test(`seed ${seed}: a leader with reads and subscribers agrees with a follower that restarts`, async () => {
      const random = new Prng(`replica views ${seed}`);
      const dataCommands = fc.sample(dataCommand(ANY_KEYS, false), { seed, numRuns: ENTRIES });
      const leader = newMachine({ scripts: await newEngine(), commands: machineCommands });
      leader.buildEventsFor(demandFor(EVENT_KINDS));
      const parts = { scripts: await newEngine(), commands: machineCommands };
      let follower = newMachine(parts);
      const disk = new Disk();
      const limit = seed % 4 < 2 ? {} : { stateBytesMax: 3_000 };

      for (let index = 1, nowMs = 1_000; index <= ENTRIES; index += 1, nowMs += random.below(8)) {
        const sent = Array.from({ length: 3 }, () => randomOperation(random, dataCommands));
        const operations = sent.filter(isWrite);
        if (index === 1 && seed % 2 === 0) operations.push(HISTORY_ON);
        operations.push({ kind: "state-scan", cursor: 0 });
        const clients = operations.map(() => random.pick(["", "10.0.0.1:1", "10.0.0.2:2"]));
        const wallMs = 1_700_000_000_000 + nowMs;
        const entry = { ...localEntry({ nowMs, wallMs, operations }), clients, ...limit };
        const reads = sent
          .filter((operation) => !isWrite(operation))
          .map((operation) => ({ operation, after: 1, reply: null }));

        const replies = leader.apply(entry, index, reads);
        const logged = present(decodeEntry(encodeEntry(entry)), "the entry decodes");
        assert.equal(follower.apply(logged, index), replies, `the replies at ${index}`);
        assert.is(follower.fingerprint, leader.fingerprint, `the fingerprint at ${index}`);

        if (random.chance(1, 3)) continue;
        for (const row of disk.write(follower).changed) {
          disk.rows.set(row.row, present(decodeStateRow(encodeStateRow(row)), "the row decodes"));
        }
        if (random.chance(1, 2)) follower = disk.restore(parts);
        assert.is(follower.digest(), leader.digest(), `the digest at ${index}`);
        assert.is(follower.inspect.stateBytes, leader.inspect.stateBytes, `the size at ${index}`);
      }
    });
  }
});
