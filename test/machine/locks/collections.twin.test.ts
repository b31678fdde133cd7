/**
 * Runs random transactions on a hash or sorted-set lock, and compares its holders with the reference model. The events
 * alone must reproduce the holders, and so must a checkpoint and a slot move.
 */
// runner: slow
import * as assert from "uvu/assert";
import { KeySlots, keySlot } from "../../../src/base/slots/key-slots.ts";
import { Prng } from "../../../src/base/prng.ts";
import type { MapReply, Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import { VALUE_BYTES_MAX } from "../../../src/base/limits.ts";
import { HOLD_END_KINDS } from "../../../src/machine/events.ts";
import { suite } from "../../support/suite.ts";
import type { Collection } from "../../twin/collection-locks.twin.ts";
import { CollectionLockTwin } from "../../twin/collection-locks.twin.ts";
import { Disk } from "../machine-fixture.ts";
import { commandOf, CommandRig } from "./command-rig.ts";

const OWNERS = ["a", "b", "c", "d", "e"];
const ENDS: readonly string[] = HOLD_END_KINDS;

/** A limit rejects this command, which rolls its transaction back. */
const OVER_LIMIT = `hset {k}other field ${"x".repeat(VALUE_BYTES_MAX)}`;

function drawCommand(random: Prng, type: Collection["type"]): string {
  const owner = random.pick(OWNERS);
  if (random.chance(1, 4)) return `pexpire k ${random.between(20, 200)}`;
  if (random.chance(1, 25)) return random.pick(["del k", "lock.break k", "persist k"]);
  if (type === "zset") {
    const add = `zadd k ${1_700_000_000_000 + random.below(50)}`;
    return random.pick([
      ...[`${add} ${owner}`, `${add} ${owner}`, `zrem k ${owner}`, `${add} __write__`],
      ...["zrem k __write__", "zremrangebyscore k -inf 1700000000010", "zpopmin k"],
    ]);
  }
  if (random.chance(1, 30)) return random.pick(["hset k name bob", "hdel k name", "hdel k mode"]);
  return random.pick([
    ...[`hincrby k ${owner} 1`, `hincrby k ${owner} 1`, `hincrby k ${owner} -1`, `hdel k ${owner}`],
    ...[`hset k mode write ${owner}:write 1`, `hdel k ${owner}:write`],
  ]);
}

function valueOf(rig: CommandRig, type: Collection["type"]): Collection | null {
  const ttl = rig.read(commandOf("pttl k"));
  if (ttl === -2) return null;
  const pairs =
    type === "hash"
      ? (rig.read(commandOf("hgetall k")) as MapReply).entries
      : (rig.read(commandOf("zrange k 0 -1")) as Reply[]).map((member) => [member, ""]);
  const elements = new Map(pairs.map(([name, value]) => [String(name), String(value)]));
  return { type, elements, hasTtl: ttl !== -1 };
}

function check(type: Collection["type"], seed: number): void {
  const random = new Prng(`${type} ${seed}`);
  const twin = new CollectionLockTwin();
  const groups = [new CommandRig(0), new CommandRig(1)] as const;
  const disks = [new Disk(), new Disk()] as const;
  /** The owner and mode of each token, according to the events. */
  const announced = new Map<string, string>();
  let [rig, other] = groups;
  let tokens = new Map<string, bigint>();
  let highest = 0n;
  for (let step = 0; step < 300; step += 1) {
    rig.after(random.below(30));
    if (valueOf(rig, type) === null) twin.removed(true);
    const lines = Array.from({ length: random.between(1, 4) }, () => drawCommand(random, type));
    // LOCK.BREAK runs alone, because the model does not know the holders in the middle of a transaction.
    const ending = lines.find((line) => line === "lock.break k");
    const isRolledBack = random.chance(1, 30);
    if (isRolledBack) assert.ok(isError(rig.run(...lines, "lock.info k", OVER_LIMIT)));
    else rig.run(...(ending === undefined ? lines : [ending]));
    const names = rig.machine.events.flatMap((event) => ("name" in event ? [event.name] : []));
    if (names.includes("del")) twin.removed(false);

    const expected = twin.next(valueOf(rig, type));
    const title = `${type}, seed ${seed}, step ${step}: ${lines.join("; ")}`;
    assert.equal(
      rig.holders("k", "owner").sort(),
      expected.map(({ owner }) => owner),
      title,
    );
    const now = new Map(expected.map(({ owner }) => [owner, rig.tokenOf("k", owner)]));
    for (const { owner, keepsToken } of expected) {
      const token = now.get(owner) ?? 0n;
      assert.ok(keepsToken ? token === tokens.get(owner) : token > highest, title);
    }
    tokens = now;
    for (const token of now.values()) if (token > highest) highest = token;

    for (const { kind, token, owner, mode } of rig.events.splice(0)) {
      assert.is(announced.has(token), kind !== "acquired", title);
      if (ENDS.includes(kind)) announced.delete(token);
      else announced.set(token, `${owner} ${mode}`);
    }
    assert.equal(
      [...announced].map((entry) => entry.join(" ")).sort(),
      expected.map(({ owner, mode }) => `${now.get(owner)} ${owner} ${mode}`).sort(),
      title,
    );

    const disk = disks[rig.id === 0 ? 0 : 1];
    if (random.chance(1, 10)) {
      disk.write(rig.machine);
      const restored = disk.restore(rig.options);
      const info = commandOf("lock.info k");
      assert.equal(restored.read(info, rig), rig.read(info), title);
    }
    if (random.chance(1, 40)) {
      const before = rig.holders("k", "owner", "token");
      rig.move(other, KeySlots.of([keySlot(0, "k")]));
      [rig, other] = [other, rig];
      assert.equal(rig.holders("k", "owner", "token"), before, title);
    }
  }
}

suite("machine/locks/collections.twin", (test) => {
  for (const type of ["hash", "zset"] as const) {
    test(`[K6] the holders, tokens and events of a ${type} follow the net effect of each operation`, () => {
      for (let seed = 0; seed < 5; seed += 1) check(type, seed);
    });
  }
});
