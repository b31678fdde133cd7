/** Partial backups. Nodes 1 to 3 host groups 0 and 2, and nodes 4 to 6 host group 1. */
// runner: slow
import * as assert from "uvu/assert";
import { isPartial } from "../../src/backup/copy.ts";
import { groupOfKey } from "../../src/base/slots/hash-slot.ts";
import { keySlot, KeySlots } from "../../src/base/slots/key-slots.ts";
import { OK } from "../../src/base/reply.ts";
import { missingText } from "../../src/cli/backup/summary.ts";
import { changeMapOperation } from "../../src/machine/moves/map-operations.ts";
import { placedWorld } from "../cluster/placement/placed-world.ts";
import type { ClusterWorld } from "../replica/cluster-world.ts";
import { setNx } from "../replica/world.ts";
import { suite } from "../support/suite.ts";
import { backupBytes, decodeBackup, keysOf } from "./live-backup.ts";

const LEADERLESS_MS = 3_600;

const KEYS = Array.from({ length: 60 }, (_, index) => `k${index}`).sort();
const LIVE_KEYS = KEYS.filter((key) => groupOfKey(key, 3) !== 1);

function filledWorld(): ClusterWorld {
  const world = placedWorld({ groups: 3 });
  const { clock } = world;
  clock.wallMs = () => clock.wall + Math.floor(clock.monotonic);
  for (const key of KEYS) {
    const answer = world.node(1).write(groupOfKey(key, 3), setNx(key, "owner", 3_600_000));
    assert.is(world.answered(answer), OK);
  }
  return world;
}

function lose(world: ClusterWorld, ...nodes: readonly number[]): void {
  for (const id of nodes) world.node(id).kill();
  world.pass(LEADERLESS_MS);
}

function partialBackup(world: ClusterWorld, node = 1): Promise<Buffer> {
  return backupBytes(world, node, undefined, { allowsPartial: true });
}

function formatOf(file: Buffer): number {
  return file.readUInt32LE(8);
}

async function errorOf(work: Promise<unknown>): Promise<string> {
  return work.then(() => "no error", String);
}

suite(
  "backup/partial",
  (test) => {
    test("a lost group is left out only on request, and the file then has format 2", async () => {
      const world = filledWorld();
      lose(world, 5, 6);
      assert.match(await errorOf(backupBytes(world, 1)), "group 1 cannot be backed up");

      for (const node of [1, 4]) {
        const file = await partialBackup(world, node);
        const copy = decodeBackup(file);

        assert.is(formatOf(file), 2);
        assert.equal(keysOf(copy), LIVE_KEYS);
        assert.is(missingText(copy), "group 1 and the keys of 5,461 hash slots");
      }
    });

    test("a group that elects a leader in time is included, and the file keeps format 1", async () => {
      const world = filledWorld();
      lose(world, 5, 6);
      world.node(5).start();

      const file = await partialBackup(world);

      assert.is(formatOf(file), 1);
      assert.equal(keysOf(decodeBackup(file)), KEYS);
    });

    test("group 0 is never left out", async () => {
      const world = filledWorld();
      lose(world, 1, 2);

      assert.match(await errorOf(partialBackup(world, 4)), "group 0 cannot be backed up");
    });

    test("[R2] the counters of a partial backup cover the missing group, and are dated before its loss", async () => {
      const world = filledWorld();
      for (let count = 0; count < 100; count += 1)
        world.leader(1).write(1, setNx(`{k}${count}`, "v"));
      world.pass(20_000);
      const read = world.leader(1).read(1, { kind: "abandon-read", subject: "counters" });
      const [tokenCounter] = world.answered(read) as [number];
      const lostMs = world.clock.wallMs();
      lose(world, 4, 5, 6);

      const copy = decodeBackup(await partialBackup(world));

      assert.ok(copy.groups.every((group) => group.tokenCounter < tokenCounter));
      assert.ok(copy.counters.some((one) => one.tokenCounter >= tokenCounter));
      assert.ok(copy.countersMs > 0 && copy.countersMs <= lostMs);
    });

    test("slots that move between live groups are not taken for lost", async () => {
      const world = filledWorld();
      lose(world, 5, 6);
      for (const { disk } of world.up) disk.ms = 15;
      const { text: slots } = KeySlots.of(LIVE_KEYS.map((key) => keySlot(0, key)));
      const move = { kind: "move", subject: "", slots, counted: slots, to: { group: 2 } } as const;
      // The move begins when the wait for a leader of group 1 ends.
      world.node(1).core.scheduler.after(4_950, () => {
        world.leader(0).write(0, changeMapOperation(move));
      });

      assert.equal(keysOf(decodeBackup(await partialBackup(world))), LIVE_KEYS);
    });

    test("the slots of an abandoned group are missing until they are recovered", async () => {
      const world = filledWorld();
      lose(world, 5, 6);
      world.answered(world.node(1).admin("paxos.abandon", "1", "HOLD", "3600000"));
      lose(world, 4);

      const copy = decodeBackup(await partialBackup(world));

      assert.ok(isPartial(copy));
      assert.equal(keysOf(copy), LIVE_KEYS);
    });
  },
  { timeoutMs: 120_000 },
);
