/** The plan of PAXOS.ABANDON, and its guards against wrong write freezes, tokens and clocks. */
// runner: slow
import * as assert from "uvu/assert";
import { floorFor, floorToken } from "../../../src/backup/counter-floor.ts";
import type { NodeId } from "../../../src/base/ids.ts";
import { OK } from "../../../src/base/reply.ts";
import { agreedOffset } from "../../../src/cluster/abandon/clocks.ts";
import type { CounterFloor } from "../../../src/machine/restore/fields.ts";
import { textOf } from "../../replica/cluster-world.ts";
import { acquire } from "../../replica/lock-world.ts";
import { get, setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { HOLD, keysOf, LIVE, LOCK, LOST, Scene } from "./abandon-scene.ts";
import { edit, settle } from "../placement/placed-world.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { encodeEntry } from "../../../src/wire/entry-codec.ts";
import { localEntry } from "../../machine/machine-fixture.ts";

const TODAY_MS = 1_800_000_000_000;
const DAY_MS = 86_400_000;

function datedScene(): Scene {
  return new Scene({}, TODAY_MS);
}

function skew(scene: Scene, node: NodeId, byMs: number): void {
  scene.world.node(node).core.clock.wallMs = () => scene.world.clock.wallMs() + byMs;
}

/** Returns the token floor of a restore that is unaware of any abandoned group. */
function restoredToken(scene: Scene): bigint {
  const times = { nowMs: scene.world.clock.wallMs(), copiedMs: TODAY_MS };
  return BigInt(floorToken(floorFor([], times, null) as CounterFloor));
}

function isHeld(scene: Scene, key: string): boolean {
  return textOf(scene.run(get(key))).startsWith("TRYAGAIN ");
}

suite(
  "cluster/abandon-guards",
  (test) => {
    test("a dry run returns the plan that the command then follows, and changes nothing", () => {
      const scene = new Scene();
      scene.assertRefused(`1 ${HOLD} DRYRUN`, /^ERR group 1 has a leader/);
      scene.lose(5, 6);
      const { version } = scene.world.leader(0).core.routes.map;

      const plan = scene.abandon(`1 ${HOLD} DRYRUN`);

      const names = ["action", "hosts", "unreachable", "survivor", "target", "hold-ms"];
      assert.equal(
        names.map((name) => plan[name]),
        ["abandon", [4, 5, 6], [5, 6], 4, 2, 1000],
      );
      assert.match(
        textOf(plan["warnings"] ?? null),
        /Could not confirm .*nodes 5, 6.* have stopped/,
      );
      assert.match(
        textOf(scene.abandon(`1 EMPTY ${HOLD} DRYRUN`)["warnings"] ?? null),
        /Node 4 has a replica/,
      );
      assert.is(scene.world.leader(0).core.routes.map.version, version);
      scene.recover();
      assert.is(scene.world.node(1).core.routes.groupOf(0, LOST), plan["target"]);
      assert.is(scene.abandon(`1 ${HOLD} DRYRUN`)["action"], "none");
    });

    test("[R1] a write freeze shorter than a surviving replica's lease and delay is refused unless it is forced", () => {
      const scene = new Scene();
      scene.run(acquire(LOCK, "old", { ttlMs: 300_000, waitMs: 0, delayMs: 5_000 }));
      scene.world.pass(300);
      scene.lose(5, 6);

      for (const words of [HOLD, `EMPTY ${HOLD}`, "HOLD 304999"]) {
        scene.assertRefused(
          `1 ${words}`,
          /^ERR the write freeze is too short: .* use HOLD 305000 or more/,
        );
      }

      assert.is(scene.progress, "[]");
      assert.is(scene.abandon(`1 ${HOLD} FORCEHOLD`)["hold-ms"], 1000);
      assert.is(scene.abandon(`1 ${HOLD}`)["group"], 1);
    });

    test("[R1] the write freeze is checked against the log that a restarted survivor has not applied", () => {
      const scene = new Scene();
      const survivor = scene.world.leader(1);
      assert.is(scene.run(setNx(keysOf(1, 2)[1] ?? "", "owner", 60_000)), OK);
      scene.lose(4, 5, 6);
      survivor.start();
      scene.world.pass(10_000);

      assert.is(survivor.group(1).machine.inspect.longestLease(), 0);
      scene.assertRefused(`1 ${HOLD}`, /leases of up to 60000 ms/);
    });

    test("[R1] the write freeze is checked against entries after a gap, and the plan doubts their scripts", () => {
      const scene = new Scene();
      const { id: leader } = scene.world.leader(1);
      const survivor = scene.world.follower(1);
      const { ballot, nextIndex, chosenIndex: chosen } = survivor.group(1).paxos;
      const operations: Operation[] = [
        setNx(keysOf(1, 2)[1] ?? "", "owner", 60_000),
        {
          kind: "eval",
          db: 0,
          sha: "0".repeat(40),
          body: null,
          keys: [],
          args: [],
          readOnly: false,
        },
      ];
      const value = encodeEntry(localEntry({ nowMs: 1, wallMs: 1, operations }));
      const message = { kind: "accept", ballot, index: nextIndex + 5, value, chosen } as const;
      survivor.core.replica.received(leader, { kind: "paxos", group: 1, message });
      scene.lose(...[4, 5, 6].filter((id) => id !== survivor.id));

      scene.assertRefused(`1 ${HOLD}`, /leases of up to 60000 ms/);
      const plan = scene.abandon("1 HOLD 60000 DRYRUN");
      assert.match(textOf(plan["warnings"] ?? null), /Could not fully check the write freeze/);
    });

    test("[R1] without a surviving replica, the write freeze is checked against the other groups, and the plan says so", () => {
      const scene = new Scene();
      assert.is(scene.run(setNx(keysOf(2, 2)[1] ?? "", "owner", 60_000)), OK);
      scene.lose(4, 5, 6);

      scene.assertRefused(`1 EMPTY ${HOLD}`, /leases of up to 60000 ms/);
      const plan = scene.abandon("1 EMPTY HOLD 60000 DRYRUN");

      assert.match(
        textOf(plan["warnings"] ?? null),
        /Could not check the write freeze against the leases in group 1/,
      );
    });

    test("[A5] a longer write freeze closes the recovered slots again, wherever they are, and only once", () => {
      const scene = new Scene();
      const { world } = scene;
      scene.lose(5, 6);
      scene.recover();
      scene.leave(LOCK, 2, 0);
      world.pass(300);
      const unblock = scene.block(0, "enter");
      scene.leave(LOST, 2, 0);
      assert.is(scene.abandon("1 HOLD 5000 DRYRUN")["action"], "lengthen");
      assert.not.ok(isHeld(scene, LOCK));

      assert.is(scene.abandon("1 HOLD 5000")["state"], "held");

      unblock();
      world.pass(4_500);
      assert.equal(
        [LOST, LOCK, LIVE].map((key) => isHeld(scene, key)),
        [true, true, false],
      );
      scene.abandon("1 HOLD 5000");
      scene.abandon(`1 ${HOLD}`);
      world.pass(2_000);
      assert.is(scene.run(get(LOST)), "kept");
    });

    test("[A5] a longer write freeze that would already have ended closes no slots unless it is forced", () => {
      const scene = new Scene();
      scene.lose(5, 6);
      scene.recover();
      scene.world.pass(6_500);

      scene.assertRefused("1 HOLD 5000", /would close healthy hash slots/);
      assert.not.ok(isHeld(scene, LOST));

      scene.abandon("1 HOLD 5000 FORCEHOLD");
      assert.ok(isHeld(scene, LOST));
    });

    test("[A5] a longer write freeze is not recorded while a group cannot accept it", () => {
      const scene = new Scene();
      scene.lose(5, 6);
      scene.recover();
      const group = scene.world.leader(0).core.group(2);
      const write = group.write.bind(group);
      group.write = (_, sink) => sink.resolve({ kind: "error", text: "CLUSTERDOWN no leader" });

      scene.assertRefused("1 HOLD 5000", /^TRYAGAIN group 2 has not accepted the longer hold/);
      group.write = write;
      scene.abandon("1 HOLD 5000");

      assert.ok(isHeld(scene, LOST));
    });

    test("[A5] if the recovered slots were not recorded, a longer write freeze must be forced, and closes all slots", () => {
      const scene = new Scene();
      scene.lose(5, 6);
      const group = scene.world.leader(0).core.group(0);
      const write = group.write.bind(group);
      group.write = (operation, sink) => {
        if (operation.kind === "abandon-change" && operation.edit.kind === "lost") {
          const { round, groups } = operation.edit;
          write({ ...operation, edit: { kind: "load", round, groups } }, sink);
        } else write(operation, sink);
      };
      scene.recover();

      scene.assertRefused("1 HOLD 5000", /add FORCEHOLD to close all hash slots/);
      scene.abandon("1 HOLD 5000 FORCEHOLD");

      assert.ok(isHeld(scene, LOST) && isHeld(scene, LIVE));
    });

    test("[A5] a write freeze can be lengthened at every moment of the recovery", () => {
      for (let delayMs = 0; delayMs <= 80; delayMs += 20) {
        const scene = new Scene();
        scene.lose(4, 5, 6);
        scene.abandon(`1 EMPTY ${HOLD}`);
        scene.world.pass(delayMs);

        // A command that has lost a race with the recovery asks to be repeated.
        if (textOf(scene.admin("paxos.abandon 1 HOLD 4000")).includes("repeat"))
          scene.abandon("1 HOLD 4000");
        scene.awaitSlots();
        scene.world.pass(3_500);

        assert.ok(isHeld(scene, LOST), `after ${delayMs} ms`);
      }
    });

    test("[R2] a token below the surviving replica's, or far above the clock-based floor, is refused", () => {
      const scene = datedScene();
      const token = scene.token(LOCK, "old");
      scene.world.pass(300);
      scene.lose(5, 6);
      const mistyped = restoredToken(scene) + 10n ** 12n;

      scene.assertRefused(
        `1 ${HOLD} TOKENSABOVE ${token - 1n}`,
        new RegExp(`have reached ${token};`),
      );
      scene.assertRefused(
        `1 ${HOLD} TOKENSABOVE ${mistyped}`,
        /the floor for today: .* add FORCETOKENS/,
      );

      assert.is(scene.abandon(`1 ${HOLD} TOKENSABOVE ${token} DRYRUN`)["action"], "abandon");
      const forced = scene.abandon(`1 ${HOLD} TOKENSABOVE ${mistyped} FORCETOKENS`);
      assert.is(forced["tokens-above"], String(mistyped));
    });

    for (const [name, byMs] of [
      ["fast", DAY_MS],
      ["slow", -DAY_MS],
    ] as const) {
      test(`[R2] tokens rise through two abandonments and a restore, although the leader's clock is ${name}`, () => {
        const scene = datedScene();
        const { world } = scene;
        edit(world, { kind: "hosts", group: 2, hosts: [3, 4, 5] });
        settle(world);
        skew(scene, world.leader(0).id, byMs);
        world.pass(4_000);
        const tokens = [scene.token(LOCK, "first")];
        scene.lose(5, 6);
        scene.recover();
        tokens.push(scene.token(LOCK, "second"));
        assert.is(world.node(1).core.routes.groupOf(0, LOCK), 2);
        scene.lose(4);
        scene.recover(`2 EMPTY ${HOLD}`);
        tokens.push(scene.token(LOCK, "third"));
        world.pass(10_000);
        tokens.push(restoredToken(scene));

        assert.ok(
          tokens.every((token, at) => token > (tokens[at - 1] ?? 0n)),
          tokens.join(),
        );
      });
    }

    test("[R2] if half of the clocks disagree, the operator must name a token, and the earliest clock counts", () => {
      const scene = datedScene();
      const token = scene.token(LOCK, "old");
      scene.lose(5, 6);
      for (const id of [1, 2]) skew(scene, id, DAY_MS);

      scene.assertRefused(`1 ${HOLD}`, /^ERR the clocks of the nodes differ by 24 h 0 min/);
      const floor = scene.abandon(`1 ${HOLD} TOKENSABOVE ${token}`)["tokens-above"] as string;

      assert.ok(BigInt(floor) > token && BigInt(floor) <= restoredToken(scene));
      assert.equal(
        [
          [0, 5],
          [0, DAY_MS],
          [-DAY_MS, 0, 9],
        ].map(agreedOffset),
        [0, null, 0],
      );
    });
  },
  { timeoutMs: 60_000 },
);
