/** A compare-and-set by someone who knows a lock's value is no break. */
import * as assert from "uvu/assert";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { newEngine } from "../script/script-fixture.ts";
import { suite } from "../../support/suite.ts";
import { CommandRig } from "./command-rig.ts";

const scripts = await newEngine();

const SET = "redis.call('set', KEYS[1], ARGV[2])";
const SWAP = `if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end ${SET} return 1`;

function eventsOf(steps: (rig: CommandRig) => void, level: number = FEATURES.swapReleases): string {
  const rig = new CommandRig(0, { scripts, level });
  steps(rig);
  return rig.events.map(({ kind }) => kind).join(" ");
}

function swapMarker(rig: CommandRig): void {
  rig.run("set k 0 ex 100 nx");
  rig.lua(SWAP, ["k"], 0, "exclusive");
}

suite("machine/locks/swap", (test) => {
  test("a script or SET IFEQ that names the old value releases the lock", () => {
    assert.is(eventsOf(swapMarker), "acquired released acquired");
    const conditional = eventsOf((rig) => rig.run("set k alice nx", "set k bob ifeq alice"));
    assert.is(conditional, "acquired released acquired");
  });

  test("a script that does not name the old value breaks the lock", () => {
    const events = eventsOf((rig) => {
      rig.run("set k alice nx");
      rig.lua(SET, ["k"], "carol", "bob");
    });
    assert.is(events, "acquired broken acquired");
  });

  test("a holder through LOCK.ACQUIRE is always notified of a break", () => {
    const events = eventsOf((rig) => {
      rig.acquire("k", "alice");
      rig.lua(SWAP, ["k"], "alice", "bob");
    });
    assert.is(events, "acquired broken acquired");
  });

  test("below feature level 18, the swap is a break", () => {
    assert.is(eventsOf(swapMarker, FEATURES.swapReleases - 1), "acquired broken acquired");
  });
});
