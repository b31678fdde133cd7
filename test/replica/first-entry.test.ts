/** The token floor of a new cluster. */
import * as assert from "uvu/assert";
import { floorToken } from "../../src/backup/counter-floor.ts";
import { groupOfHashSlot, hashSlot } from "../../src/base/slots/hash-slot.ts";
import { OK } from "../../src/base/reply.ts";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { clockFloor, ORIGIN_COUNTER } from "../../src/machine/restore/clock-floor.ts";
import { firstFloor } from "../../src/replica/first-entry.ts";
import { suite } from "../support/suite.ts";
import type { ClusterOptions } from "./cluster-world.ts";
import { ClusterWorld } from "./cluster-world.ts";
import { setNx } from "./world.ts";

const TODAY_MS = Date.UTC(2027, 0, 1);
const DAY_MS = 86_400_000;
const KEYS = Array.from({ length: 12 }, (_, index) => `k${index}`);

/** A new cluster that has not elected any leader yet. */
function newCluster(options: ClusterOptions = {}): ClusterWorld {
  const world = new ClusterWorld({ hasTokenFloor: true, ...options });
  world.clock.wall = TODAY_MS;
  return world;
}

/** Requests a lock in every group at once, and returns the tokens. */
function firstTokens(world: ClusterWorld, node = 1): bigint[] {
  const groupOf = (key: string): number => groupOfHashSlot(hashSlot(key), world.groupCount);
  assert.is(new Set(KEYS.map(groupOf)).size, world.groupCount);
  const answers = KEYS.map((key) => world.node(node).write(groupOf(key), setNx(key, "me", DAY_MS)));
  for (const answer of answers) assert.is(world.answered(answer), OK);
  return KEYS.map((key) => {
    const read = world.node(node).read(groupOf(key), { kind: "lock-token", db: 0, key });
    return BigInt(world.answered(read) as string);
  });
}

/** The wall clock of the test cluster stands still, but a node adds the age of a peer's report to that peer's clock. */
function assertAtFloor(tokens: readonly bigint[]): void {
  const floorAt = (ms: number): bigint =>
    BigInt(floorToken({ tokenCounter: clockFloor(ms), nextRow: 0, lockVersion: 0 }));
  for (const token of tokens)
    assert.ok(token > floorAt(TODAY_MS) && token < floorAt(TODAY_MS + 10_000), String(token));
}

suite("replica/first-entry", (test) => {
  test("[R5] requests that wait for the first leaders get tokens above the floor", () => {
    for (const nodes of [1, 3]) assertAtFloor(firstTokens(newCluster({ nodes })));
  });

  test("[R5] the floor does not wait for the newest feature level", () => {
    const world = newCluster({ featureLevels: { 3: LEAST_FEATURE_LEVEL } });

    assertAtFloor(firstTokens(world));
    assert.ok(world.node(1).group(0).machine.level < FEATURE_LEVEL);
  });

  test("[R5] the floor applies whenever the first leader fails", () => {
    for (let delayMs = 0; delayMs < 12; delayMs += 1) {
      const world = newCluster({ groups: 1 });
      const first = (): number => world.up.find((node) => node.group(0).isLeader)?.id ?? 0;
      while (first() === 0) world.pass(1);
      const failed = first();
      world.pass(delayMs);
      world.node(failed).kill();
      world.until("another node leads", () => world.allLed());

      assertAtFloor(firstTokens(world, (failed % 3) + 1));
    }
  });

  test("[R5] the floor applies whenever all nodes crash, or the first leader is cut off", () => {
    for (const fault of ["crash", "cut"]) {
      for (let delayMs = 0; delayMs < 8; delayMs += 1) {
        const world = newCluster({ groups: 1 });
        const first = (): number => world.up.find((node) => node.group(0).isLeader)?.id ?? 0;
        while (first() === 0) world.pass(1);
        const failed = first();
        world.pass(delayMs);
        if (fault === "cut") {
          world.cut(failed);
          world.until("another node leads", () => world.ledByAnother(0, world.node(failed)));
          world.heal();
        } else {
          for (const node of world.nodes) node.kill();
          for (const node of world.nodes) node.start();
        }
        world.pass(3_000);

        assertAtFloor(firstTokens(world, failed));
      }
    }
  });

  test("[R5] one wrong clock of three does not move the floor", () => {
    for (const errorMs of [-300 * DAY_MS, 300 * DAY_MS]) {
      for (const node of [1, 2, 3]) {
        const world = newCluster({ wallErrorsMs: { [node]: errorMs } });
        assertAtFloor(firstTokens(world));
      }
    }
  });

  test("[R5] a date without a floor is ignored, and clocks that disagree are reported", () => {
    const [unset, late] = [0, Date.UTC(2060, 0, 1)];
    const today = clockFloor(TODAY_MS);
    for (const [clocksMs, tokenCounter, isCertain] of [
      [[TODAY_MS], today, true],
      [[unset], ORIGIN_COUNTER, false],
      [[late], ORIGIN_COUNTER, false],
      [[unset, TODAY_MS], today, false],
      [[late, TODAY_MS, TODAY_MS + 1], today, true],
      [[TODAY_MS + DAY_MS, TODAY_MS], today, false],
    ] as const) {
      assert.equal(firstFloor(clocksMs), { tokenCounter, isCertain }, clocksMs.join());
    }
  });

  test("[R3] the floor leaves a cluster unused, so that it can await a restore", () => {
    const world = newCluster({ awaitsRestore: () => true });
    const groups = (): string[] =>
      world.up.flatMap(({ core }) => core.hosted.map(({ restoreStage }) => restoreStage));

    world.until("all groups await a restore", () => groups().every((one) => one === "awaiting"));
  });

  test("[R5] an existing cluster keeps its tokens, even if it has never granted a lock", () => {
    const options = { hasTokenFloor: false };
    const world = ClusterWorld.ready(options);
    world.pass(2_000);
    for (const node of world.nodes) node.kill();
    options.hasTokenFloor = true;
    for (const node of world.nodes) node.start();
    world.until("every group has a leader", () => world.allLed());

    for (const token of firstTokens(world)) assert.ok(token <= KEYS.length, String(token));
  });
});
