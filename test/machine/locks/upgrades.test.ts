/**
 * An upgraded lock keeps its shared hold. The shared hold lasts as long as was promised to the client, whatever
 * happens to the exclusive hold.
 */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import type { LockAcquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import { suite } from "../../support/suite.ts";
import { Disk, evaluation, many, set } from "../machine-fixture.ts";
import {
  asking,
  askingAll,
  ending,
  field,
  LockRig,
  releasing,
  renewing,
  SHARED,
  WAIT,
  withOptions,
} from "./lock-rig.ts";

/** Owner `a` takes `k` shared for one second with token 1, then upgrades it with token 2 and the requested lease. */
function upgraded(
  rig: LockRig,
  more: Partial<LockAcquireOperation> = {},
  first: Partial<LockAcquireOperation> = {},
): LockAcquireOperation {
  assert.equal(rig.acquire("k", "a", { ...SHARED, ...first }), ["1", first.ttlMs ?? 1_000, 1]);
  const asked = asking("k", "a", { ttlMs: 5_000, ...more });
  rig.apply(asked);
  assert.is(rig.info("k", "mode"), "exclusive");
  rig.news();
  return asked;
}

function withdraw(rig: LockRig, { session, node, boot, request }: LockAcquireOperation): Reply {
  return rig.apply({ kind: "lock-withdraw", session, node, boot, request });
}

/** Returns those of the tokens 1 to 3 that LOCK.CHECK accepts. */
function good(rig: LockRig): string[] {
  return ["1", "2", "3"].filter(
    (token) => rig.read({ kind: "lock-check", db: 0, key: "k", token }) === 1,
  );
}

/** Describes the lock `k`: its mode, holders, tokens and remaining leases. */
function held(rig: LockRig): string {
  const holders = rig.info("k", "holders");
  const all = Array.isArray(holders) ? (holders as readonly Reply[]) : [];
  const each = all.map((one) =>
    ["owner", "token", "remaining-ms", "data"].map((name) => String(field(one, name))).join(" "),
  );
  return `${String(rig.info("k", "mode"))}: ${each.join(", ")}`.trim();
}

suite("machine/locks/upgrades", (test) => {
  test("withdrawing an upgrade restores the shared hold with its token, lease and data", () => {
    const rig = new LockRig();
    const asked = upgraded(rig, { data: "writes" }, { data: "reads" });
    rig.acquire("k", "b", { ...SHARED, ...WAIT });
    rig.news();
    rig.pass(400);

    assert.equal(good(rig), ["1", "2"]);
    assert.is(withdraw(rig, asked), 1);

    assert.is(held(rig), "shared: a 1 600 reads, b 3 1000");
    assert.equal(good(rig), ["1", "3"]);
    assert.equal(rig.news(), ["released a", "renewed a", "acquired b"]);
    assert.is(withdraw(rig, asked), 0);
    assert.is(rig.after(601).who("k"), "b < ");
    assert.equal(rig.news(), ["expired a"]);
  });

  test("an upgrade that was granted from the queue can also be withdrawn", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", SHARED);
    rig.acquire("k", "b", SHARED);
    const asked = asking("k", "a", WAIT);
    rig.apply(asked);
    rig.release("k", "b");
    assert.is(held(rig), "exclusive: a 3 1000");

    assert.is(withdraw(rig, asked), 1);

    assert.is(held(rig), "shared: a 1 1000");
    assert.equal(rig.acquire("k", "a"), ["4", 1_000, 1], "later grants have higher tokens");
  });

  test("RELEASE without a token, DEL, BREAK and another owner's SET end both holds of an upgrade", () => {
    const ends: readonly ((rig: LockRig) => Reply)[] = [
      (rig) => rig.release("k", "a"),
      (rig) => rig.apply(releasing("k", "a", "2")),
      (rig) => rig.apply(many("delete", "k")),
      (rig) => rig.apply({ kind: "lock-break", db: 0, key: "k", reason: "", address: "" }),
      (rig) => rig.apply({ kind: "flush", db: 0 }),
      (rig) => rig.apply(set("k", "x"), many("delete", "k")),
    ];
    for (const end of ends) {
      const rig = new LockRig();
      upgraded(rig);
      end(rig);
      assert.equal(good(rig), []);
      assert.is(rig.who("k"), " < ");
      assert.ok(rig.news().every((one) => !one.startsWith("renewed")));
      rig.after(3_600_001);
      assert.is(rig.machine.inspect.stateBytes, 0, "nothing is left");
    }
  });

  test("after an upgrade, the shared token releases or renews only the shared hold", () => {
    const rig = new LockRig();
    const asked = upgraded(rig);
    assert.equal(rig.apply(renewing("k", "a", 3_000, "1")), ["1", 3_000]);
    assert.is(held(rig), "exclusive: a 2 5000");
    assert.is(withdraw(rig, asked), 1);
    assert.is(held(rig), "shared: a 1 3000");

    const other = new LockRig();
    const again = upgraded(other);
    assert.is(other.apply(releasing("k", "a", "1")), 1);
    assert.is(other.apply(releasing("k", "a", "1")), 0);
    assert.is(held(other), "exclusive: a 2 5000");
    assert.equal(good(other), ["2"]);
    assert.is(withdraw(other, again), 1);
    assert.is(other.who("k"), " < ");
  });

  test("RENEW without a token renews both holds of an upgrade", () => {
    const rig = new LockRig();
    const asked = upgraded(rig);

    assert.equal(rig.apply(renewing("k", "a", 9_000)), ["2", 9_000]);

    withdraw(rig, asked);
    assert.is(held(rig), "shared: a 1 9000");
  });

  test("when an upgrade expires, the shared hold remains and the lock delay blocks other owners", () => {
    const rig = new LockRig();
    upgraded(rig, { ttlMs: 100, delayMs: 50 });
    rig.acquire("k", "b", { ...SHARED, ...WAIT });

    rig.after(101);
    assert.is(held(rig), "shared: a 1 899");
    assert.is(rig.who("k"), "a < b", "a delay keeps others out");
    assert.equal(rig.news(), ["queued b", "expired a", "renewed a"]);
    rig.after(51);
    assert.is(rig.who("k"), "a+b < ");
  });

  test("a key stays visible and held if its upgrade has expired but its shared hold has not [K1]", () => {
    const rig = new LockRig({ limits: { expiredPerEntryMax: 0 } });
    upgraded(rig, { ttlMs: 100 });
    rig.pass(101);
    const scan = { kind: "scan", db: 0, cursor: 0, count: 10, match: null, type: null } as const;

    assert.equal(rig.apply(scan), [0, ["k"]]);
    assert.is(rig.acquire("k", "b"), null);
    assert.is(held(rig), "shared: a 1 899");
  });

  test("a shared hold that expires during an upgrade is not restored", () => {
    const rig = new LockRig();
    const asked = upgraded(rig);
    rig.after(1_001);

    assert.is(held(rig), "exclusive: a 2 3999");
    assert.equal(good(rig), ["2"]);
    assert.is(rig.apply(renewing("k", "a", 10, "1")), null);
    assert.is(rig.apply(releasing("k", "a", "1")), 0);
    withdraw(rig, asked);
    assert.is(rig.who("k"), " < ");
  });

  test("the end of a session ends only the bound holds of an upgraded lock", () => {
    const writes = new LockRig();
    upgraded(writes, { bind: true, ttlMs: 0, session: "s" });
    writes.apply(ending("s", 0));
    assert.is(held(writes), "shared: a 1 1000");

    const reads = new LockRig();
    const asked = upgraded(reads, {}, { bind: true, session: "s" });
    reads.apply(ending("s", 0));
    assert.is(held(reads), "exclusive: a 2 5000");
    withdraw(reads, asked);
    assert.is(reads.who("k"), " < ");

    const both = new LockRig();
    upgraded(both, { bind: true, session: "s" }, { bind: true, session: "s" });
    both.apply(ending("s", 5));
    both.after(6);
    assert.is(both.who("k"), " < ");
  });

  test("withdrawing LOCK.ACQUIREALL restores a shared hold that it had upgraded", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", SHARED);
    const asked = askingAll(["k", "l"], "a", { provisional: true });
    rig.apply(asked);
    assert.is(rig.info("k", "mode"), "exclusive");

    const { session, node, boot, request } = asked;
    rig.apply({ kind: "lock-withdraw", session, node, boot, request });

    assert.is(held(rig), "shared: a 1 1000");
    assert.is(rig.who("l"), " < ");
  });

  test("an unclaimed asynchronous upgrade reverts to the shared hold", () => {
    const rig = new LockRig();
    upgraded(rig, { async: true, claimMs: 20 });
    rig.after(21);
    assert.is(held(rig), "shared: a 1 979");
  });

  test("a shared hold that is withdrawn during an upgrade is not restored", () => {
    const rig = new LockRig();
    const first = asking("k", "a", SHARED);
    const second = asking("k", "a");
    rig.apply(first, second);

    assert.is(withdraw(rig, first), 1);
    assert.is(held(rig), "exclusive: a 2 1000");
    assert.is(withdraw(rig, second), 1);
    assert.is(rig.who("k"), " < ");
  });

  test("after an explicit downgrade, only the upgrade's token is valid [L5]", () => {
    const rig = new LockRig();
    upgraded(rig);
    assert.equal(rig.acquire("k", "a", { ...SHARED, ttlMs: 300 }), ["2", 300, 1]);
    assert.equal(good(rig), ["2"]);
    rig.release("k", "a");
    assert.is(rig.machine.inspect.stateBytes, 0);
  });

  // Seeds power-bv-5 and power-k-100 granted shared holds while a client still relied on its exclusive hold.
  test("a late shared request from another connection does not downgrade the lock", () => {
    const rig = new LockRig();
    upgraded(rig);

    assert.equal(rig.acquire("k", "a", { ...SHARED, session: "given up" }), ["2", 5_000, 1]);

    assert.is(held(rig), "exclusive: a 2 5000");
    assert.is(rig.acquire("k", "b", SHARED), null);
    assert.equal(rig.acquire("k", "a", SHARED), ["2", 1_000, 1]);
    assert.is(rig.info("k", "mode"), "shared");
  });

  test("an aborted script leaves both holds of an upgrade unchanged", () => {
    const rig = new LockRig();
    upgraded(rig);
    const bytes = rig.machine.inspect.stateBytes;
    const steps = [releasing("k", "a", "1"), releasing("k", "a"), set("k", "x")];

    for (const step of steps) rig.apply(evaluation({ steps: [step], end: "aborted" }, { db: 0 }));
    assert.is(rig.machine.inspect.stateBytes, bytes);
    assert.equal(good(rig), ["1", "2"]);

    const expired = new LockRig({ limits: { expiredPerEntryMax: 0 } });
    upgraded(expired, { ttlMs: 100 });
    expired.pass(101);
    const look = { kind: "exists", db: 0, keys: ["k"] } as const;
    expired.apply(evaluation({ steps: [look], end: "aborted" }, { db: 0 }));
    assert.is(expired.info("k", "mode"), "exclusive", "that it was over is undone, too");
    expired.apply(look);
    assert.is(held(expired), "shared: a 1 899");
  });

  test("a checkpoint includes the suspended shared hold of an upgrade", () => {
    const rig = new LockRig();
    const asked = upgraded(rig, {}, { bind: true, session: "s" });
    rig.apply(withOptions("k", { delayMs: 5 }));
    const disk = new Disk();
    disk.write(rig.machine);

    const restored = disk.restore();

    assert.is(restored.digest(), rig.machine.digest());
    assert.is(restored.inspect.stateBytes, rig.machine.inspect.stateBytes);
    const other = new LockRig();
    Object.assign(other, { machine: restored });
    withdraw(other, asked);
    assert.is(held(other), "shared: a 1 1000");
  });
});
