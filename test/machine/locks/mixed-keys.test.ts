/**
 * Runs random commands on a few names that keep changing between strings, counters, hashes, sorted sets and Redlock
 * votes, while the feature level rises and slots move. A replica that is restored from checkpoints must stay equal to
 * one that applies the whole log, and tokens must increase.
 */
// runner: slow
import * as assert from "uvu/assert";
import { KeySlots, keySlot } from "../../../src/base/slots/key-slots.ts";
import { DATABASES, VALUE_BYTES_MAX } from "../../../src/base/limits.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { HOLD_END_KINDS } from "../../../src/machine/events.ts";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import { nxSessionId } from "../../../src/machine/locks/polling/nx-request.ts";
import type { Machine } from "../../../src/machine/machine.ts";
import { moveOperation, TAKEN } from "../../../src/machine/moves/move-steps.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { ALL_EVENTS, lockEventsOf } from "../../support/events.ts";
import { suite } from "../../support/suite.ts";
import { Disk, localEntry, newMachine } from "../machine-fixture.ts";
import { commandOf } from "./command-rig.ts";
import { asking, askingAll } from "./lock-rig.ts";

const KEYS = ["{k}a", "{k}b", "{k}c"];
const OWNERS = ["x", "y", "1", "2"];
const CLIENTS = ["", "10.0.0.1:1 ", "10.0.0.2:1 worker alice"];
const PORTS = [DATABASES, DATABASES + 1, DATABASES + 2];
const SLOT = KeySlots.of([keySlot(0, "k")]);
const ENDS: readonly string[] = HOLD_END_KINDS;

/** A limit rejects this command, which rolls its transaction back. */
const OVER_LIMIT = commandOf(`hset {k}other field ${"x".repeat(VALUE_BYTES_MAX)}`);

function drawCommand(random: Prng, db: number): Operation {
  const [key, owner] = [random.pick(KEYS), random.pick(OWNERS)];
  const other = random.pick(KEYS.filter((name) => name !== key));
  const ttl = random.between(20, 300);
  const score = 1_700_000_000_000 + random.below(50);
  if (db !== 0 && random.chance(2, 3)) return commandOf(`set ${key} ${owner} nx px ${ttl}`, db);
  const line = random.pick([
    ...[`set ${key} ${owner} nx px ${ttl}`, `set ${key} ${owner} px ${ttl}`, `incr ${key}`],
    ...[`mset ${key} ${owner} ${other} y`, `append ${key} 1`, `getdel ${key}`, `del ${key}`],
    ...[
      `pexpire ${key} ${ttl}`,
      `pexpire ${key} ${ttl}`,
      `pexpire ${key} ${ttl}`,
      `persist ${key}`,
    ],
    ...[`rename ${key} ${other}`, `copy ${key} ${other} replace`, `zunionstore ${key} 1 ${other}`],
    ...[`hincrby ${key} ${owner} 1`, `hincrby ${key} ${owner} 1`, `hdel ${key} ${owner}`],
    ...[`hset ${key} mode write ${owner}:write 1`, `hset ${key} ${owner} text`],
    ...[`zadd ${key} ${score} ${owner}`, `zadd ${key} ${score} __write__`, `zpopmin ${key}`],
    ...[
      `lock.break ${key}`,
      `lock.revoke ${key}`,
      `lock.info ${key}`,
      `lock.release ${key} ${owner}`,
    ],
    ...[`lock.acquire ${key} ${owner} ${ttl}`, `lock.acquire ${key} ${owner} ${ttl} shared`],
    random.chance(1, 4) ? "flushdb" : `lock.token ${key}`,
  ]);
  return commandOf(line, db);
}

function drawOperation(random: Prng): Operation {
  const db = random.chance(1, 2) ? 0 : random.pick(PORTS);
  if (random.chance(1, 10)) {
    const isNx = db === 0 && random.chance(1, 2);
    const id = `${random.below(1_000_000)}`;
    const terms = { db, session: isNx ? nxSessionId(id) : id, ttlMs: 100, waitMs: 200 };
    return random.chance(1, 4)
      ? askingAll(KEYS.slice(1), random.pick(OWNERS), terms)
      : asking(random.pick(KEYS), random.pick(OWNERS), terms);
  }
  if (random.chance(1, 2)) return drawCommand(random, db);
  const operations = Array.from({ length: random.between(2, 6) }, () => drawCommand(random, db));
  if (random.chance(1, 6)) operations.push(OVER_LIMIT);
  return { kind: "transaction", watched: [], operations };
}

/** Two replicas of one group. The second one restarts from its checkpoints. */
class Replicas {
  readonly id: number;
  readonly replayed: Machine;
  level = LEAST_FEATURE_LEVEL;
  nowMs: number;
  #restored: Machine;
  readonly #disk = new Disk();
  readonly #options;

  constructor(id: number, stateBytesMax: number) {
    this.id = id;
    this.nowMs = id === 0 ? 1_000_000 : 20;
    this.#options = { group: id, groups: 1, commands: machineCommands, stateBytesMax };
    this.replayed = newMachine(this.#options);
    this.#restored = newMachine(this.#options);
  }

  apply(operation: Operation, client = ""): Reply {
    const { level, nowMs, replayed } = this;
    const entry = {
      ...localEntry({ level, nowMs, wallMs: 1_700_000_000_000 + nowMs, operations: [operation] }),
      clients: [client],
    };
    const [first, second] = [replayed, this.#restored].map((machine) => {
      machine.buildEventsFor(ALL_EVENTS);
      const [reply = null] = machine.apply(entry, machine.appliedIndex + 1);
      const { stateBytes } = machine.inspect;
      return { reply, stateBytes, events: lockEventsOf(machine), digest: machine.digest() };
    });
    assert.equal(second, first);
    return first?.reply ?? null;
  }

  restart(): void {
    this.#disk.write(this.#restored);
    this.#restored = this.#disk.restore(this.#options);
  }
}

function check(seed: number): void {
  const random = new Prng(`mixed keys ${seed}`);
  const stateBytesMax = seed % 3 === 0 ? 4_000 : 1_000_000;
  let [group, other] = [new Replicas(0, stateBytesMax), new Replicas(1, stateBytesMax)];
  let highest = 0n;
  const ended = new Set<string>();
  const apply = (to: Replicas, ...args: Parameters<Replicas["apply"]>): Reply => {
    const reply = to.apply(...args);
    for (const { kind, token } of lockEventsOf(to.replayed)) {
      assert.not(ended.has(token), `token ${token} is ${kind} after its end`);
      if (ENDS.includes(kind)) ended.add(token);
      if (kind !== "acquired") continue;
      assert.ok(BigInt(token) > highest, `token ${token} is not above ${highest}`);
      highest = BigInt(token);
    }
    return reply;
  };
  for (let step = 0; step < 400; step += 1) {
    const operation = drawOperation(random);
    try {
      for (const each of [group, other]) {
        each.nowMs += random.below(20);
        if (random.chance(1, 40)) each.level = FEATURE_LEVEL;
      }
      apply(group, operation, random.pick(CLIENTS));
      if (random.chance(1, 8)) group.restart();
      if (!random.chance(1, 25)) continue;
      const leave = { step: "leave", slots: SLOT.text, to: other.id, move: 0, groups: 2 } as const;
      apply(group, moveOperation(leave));
      const { inspect } = group.replayed;
      const [number, packet] = [inspect.ownership.facts.sent, inspect.document("packet")];
      const decision = random.chance(1, 4) ? "refuse" : "enter";
      const reply = apply(other, moveOperation({ step: decision, from: group.id, number }, packet));
      apply(group, moveOperation({ step: reply === TAKEN ? "forget" : "return", number }));
      if (reply === TAKEN) [group, other] = [other, group];
    } catch (cause) {
      throw new Error(`seed ${seed}, step ${step}: ${String(cause)}`, { cause });
    }
  }
}

suite("machine/locks/mixed-keys", (test) => {
  test("[K3] replay and restore agree, and tokens increase, while keys change type, level and group", () => {
    for (let seed = 0; seed < 6; seed += 1) check(seed);
  });
});
