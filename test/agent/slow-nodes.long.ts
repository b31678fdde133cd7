/** Agents with many streams on nodes whose CPU is slow. {@link BusyFleet} checks its rules throughout each test. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { BusyFleet } from "./busy-fleet.ts";

/** An agent's patience with a silent node, plus 100 ms for its probes and ticks. */
const LEAVE_MS_MAX = { idle: 300, busy: 2_100 };

/** Long enough for the next node to resume all streams. */
const ABSORB_MS = 5_000;

suite(
  "agents on slow nodes",
  (test) => {
    test("a flood at the leader is served or refused, and no agent switches", () => {
      const scene = new BusyFleet("flood", "leader");
      scene.startFlood();
      scene.pass(4_000);
      scene.endFlood();

      const { served, refused } = scene.replies;
      assert.ok(served > 1_500 && refused > 0, JSON.stringify(scene.replies));
    });

    test("an agent switches once if its node is killed under load", () => {
      const scene = new BusyFleet("kill", "follower");
      scene.startFlood();
      scene.pass(2_000);
      scene.fail("kill", 0);
      scene.pass(ABSORB_MS);
      scene.endFlood();

      assert.is(scene.shop.switches.length, 1);
    });

    test("an agent leaves a frozen node quickly", () => {
      for (const role of ["leader", "follower"] as const) {
        const scene = new BusyFleet("freeze", role);
        const leftMs = scene.fail("freeze", 2_000);
        scene.pass(3_000);

        assert.ok(leftMs <= LEAVE_MS_MAX.idle, `it left the ${role} after ${leftMs} ms`);
      }
    });

    test("an agent leaves a leader that freezes under load in time, and switches once", () => {
      const scene = new BusyFleet("busy freeze", "leader");
      scene.startFlood();
      scene.pass(2_000);
      const leftMs = scene.fail("freeze", 5_000);
      scene.pass(ABSORB_MS);
      scene.endFlood();

      assert.ok(leftMs <= LEAVE_MS_MAX.busy, `it left after ${leftMs} ms`);
      assert.is(scene.shop.switches.length, 1);
    });

    test("an agent returns to its preferred node only after a flood", () => {
      const scene = new BusyFleet("return", "follower");
      const preferred = scene.shop.node;
      scene.fail("freeze", 1_500);
      // The return is due ten seconds after the freeze has ended.
      scene.pass(10_000);
      scene.startFlood();
      scene.pass(3_000);
      scene.endFlood();

      scene.passUntil("an agent returns", 15_000, () => scene.shop.node === preferred);
    });
  },
  { timeoutMs: 120_000 },
);
