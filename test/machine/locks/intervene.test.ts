/** [L11] LOCK.BREAK and LOCK.REVOKE with a token, on every kind of lock that has several holders. */
import * as assert from "uvu/assert";
import { VALUE_BYTES_MAX } from "../../../src/base/limits.ts";
import { isError, type Reply } from "../../../src/base/reply.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { encodePacketRows } from "../../../src/machine/moves/packet.ts";
import { OTHER_HOLDERS } from "../../../src/commands/error-replies.ts";
import { Cluster } from "../../commands/tenant-fixture.ts";
import { suite } from "../../support/suite.ts";
import { Disk } from "../machine-fixture.ts";
import { commandOf, CommandRig } from "./command-rig.ts";
import { field, permits, SHARED, WAIT } from "./lock-rig.ts";

const OWNERS = ["a", "b", "c"].map((letter) => `0b7e2f0c-1d2e-4f3a-8b4c-5d6e7f8a9b0${letter}`);
const [A = "", B = "", C = ""] = OWNERS;
const LEASE = "pexpire k 60000";
const SCORE = 1_700_000_000_000;
const OLD = { level: FEATURES.breakOneHold - 1 };

/** The commands with which one owner takes each kind of lock. */
const KINDS: Record<string, (owner: string) => string[]> = {
  "a shared lock": (owner) => [`lock.acquire k ${owner} 60000 shared`],
  "a reentrant shared lock": (owner) =>
    [1, 2].map(() => `lock.acquire k ${owner} 60000 shared reentrant`),
  "a semaphore": (owner) => [`lock.acquire k ${owner} 60000 permits 2 of 6`],
  "Redisson's read lock": (owner) => [`hset k mode read ${owner} 2`, LEASE],
  "a sorted set": (owner) => [`zadd k ${SCORE} ${owner}`, LEASE],
  "a MultiSemaphore": (owner) => [`zadd k ${SCORE} ${owner}_0 ${SCORE} ${owner}_1`, LEASE],
  "fields with TTLs": (owner) => [`hsetex k px 60000 fields 1 ${owner} x`],
};

function heldBy(owners: readonly string[], take: (owner: string) => string[], options = {}) {
  const rig = new CommandRig(0, options);
  for (const owner of owners) rig.run(...take(owner));
  rig.news();
  return rig;
}

const holders = (rig: CommandRig): string[] =>
  rig.holders("k", "owner", "token", "holds", "permits", "remaining-ms");
const byToken = (rig: CommandRig, verb: string, owner: string): string =>
  `lock.${verb} k token ${rig.tokenOf("k", owner)} reason stuck`;
const revoked = (rig: CommandRig): Reply => field(rig.info("k", "revoke"), "tokens");

suite("machine/locks/intervene", (test) => {
  for (const [kind, take] of Object.entries(KINDS)) {
    test(`a break by token removes one holder of ${kind}, and the last break deletes the key`, () => {
      const rig = heldBy(OWNERS, take);
      for (const owner of [B, A, C]) {
        const others = holders(rig).filter((one) => !one.startsWith(owner));
        const line = byToken(rig, "break", owner);

        assert.equal([rig.run(line), rig.run(line)], [1, 0]);
        assert.equal(holders(rig), others);
        assert.equal(
          rig.events.splice(0).map((event) => [event.kind, event.owner, event.reason]),
          [["broken", owner, "stuck"]],
        );
      }
      assert.is(rig.run("exists k"), 0);
    });

    test(`a break by token on ${kind} is rolled back with its transaction`, () => {
      const rig = heldBy(OWNERS, take);
      const before = holders(rig);
      const tooLarge = `hset {k}other field ${"x".repeat(VALUE_BYTES_MAX)}`;

      assert.ok(isError(rig.run(byToken(rig, "break", B), tooLarge)));
      assert.equal([holders(rig), rig.news(), rig.info("k", "last-break")], [before, [], null]);
    });

    test(`revocations by token on ${kind} reach one holder each, and add up in the notice`, () => {
      const rig = heldBy(OWNERS, take);
      const [a, b] = [A, B].map((owner) => String(rig.tokenOf("k", owner)));

      assert.is(rig.run(byToken(rig, "revoke", B)), 1);
      assert.equal([rig.news(), revoked(rig)], [[`revoked ${B}`], [b]]);
      rig.run(byToken(rig, "revoke", A));
      assert.equal(revoked(rig), [a, b]);
      rig.run(byToken(rig, "break", A));
      assert.equal(revoked(rig), [a, b]);
      rig.run(byToken(rig, "revoke", C));
      assert.is(revoked(rig), null);
    });

    test(`below the feature, a node refuses a token that would affect other holders of ${kind}`, () => {
      const node = new Cluster(OLD);
      const shop = node.tenant("shop");
      const run = (line: string): Reply => node.run(line, shop);
      for (const line of OWNERS.flatMap(take)) run(line);
      const token = `token ${String(run(`lock.token k owner ${B}`))}`;
      const count = (): number => (field(run("lock.info k"), "holders") as Reply[]).length;
      const isIndependent = kind === "fields with TTLs";

      for (const verb of ["revoke", "break"]) {
        assert.is(run(`lock.${verb} k token 0`), 0);
        assert.is(
          node.text(`lock.${verb} k ${token}`, shop),
          isIndependent ? "1" : OTHER_HOLDERS.text,
        );
      }
      assert.is(count(), isIndependent ? 2 : 3);
      run("lock.break k");
      for (const line of take(B)) run(line);
      assert.is(run(`lock.break k token ${String(run("lock.token k"))} reason alone`), 1);
      assert.equal(
        [count(), field(field(run("lock.info k"), "last-break"), "reason")],
        [0, "alone"],
      );
    });

    test(`below the feature, a log entry with a token keeps its effect on ${kind}`, () => {
      const rig = heldBy(OWNERS, take, OLD);
      const count = kind === "fields with TTLs" ? 1 : 3;

      assert.equal([rig.run(byToken(rig, "revoke", B)), revoked(rig)], [count, null]);
      assert.equal([rig.run(byToken(rig, "break", B)), holders(rig).length], [count, 3 - count]);
    });
  }

  test("below the feature, a revoked lock has the digest and the packet of release 0.15.0", () => {
    const rig = heldBy([A, B], (owner) => [`lock.acquire k ${owner} 60000 shared`], OLD);
    rig.run(byToken(rig, "revoke", B));
    const rows = new Disk().write(rig.machine).changed.filter((row) => row.kind === "lock");

    assert.is(rig.machine.digest(), "7762d560d0330eb6");
    assert.is(
      encodePacketRows(rows),
      '["lock",3,0,"k",2,0,{"limit":0,"policy":"fifo","maxTtlMs":0,"delayMs":0,"maxWaiters":0},0,{"reason":"stuck","address":"","atMs":1000000},null]',
    );
  });

  test("a break by token admits only the waiters that fit next to the other holders", () => {
    const rig = new CommandRig(0);
    for (const owner of ["a", "b", "c", "d"])
      rig.acquire("k", owner, { ...permits(1, 2), ...WAIT });
    rig.run(byToken(rig, "break", "a"));
    assert.is(rig.who("k"), "b+c < d");
  });

  test("a broken reader lets another one upgrade, and a break of the upgrade ends both holds", () => {
    const rig = new CommandRig(0);
    for (const owner of ["a", "b"]) rig.acquire("k", owner, SHARED);
    const shared = rig.tokenOf("k", "a");
    rig.acquire("k", "a", WAIT);
    rig.run(byToken(rig, "break", "b"));

    assert.equal(
      [rig.info("k", "mode"), rig.run(`lock.break k token ${shared}`)],
      ["exclusive", 0],
    );
    assert.equal([rig.run(byToken(rig, "break", "a")), rig.run(`lock.check k ${shared}`)], [1, 0]);
  });

  test("a revocation by token keeps an earlier one of all holders, also in a checkpoint and a move", () => {
    const rig = new CommandRig(0);
    rig.acquire("k", "a", SHARED);
    rig.run("lock.revoke k");
    for (const owner of ["b", "c"]) rig.after(1).acquire("k", owner, SHARED);
    rig.run(byToken(rig, "revoke", "c"));
    const tokens = ["a", "c"].map((owner) => String(rig.tokenOf("k", owner)));
    const disk = new Disk();
    disk.write(rig.machine);
    const stored = disk.restore(rig.options).read(commandOf("lock.info k"), rig);
    const other = new CommandRig(1);
    rig.move(other);

    assert.equal([field(field(stored, "revoke"), "tokens"), revoked(other)], [tokens, tokens]);
  });
});
