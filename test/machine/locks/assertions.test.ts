/** Calls the lock tables without the checks that precede each change. They must stop instead of granting. */
import * as assert from "uvu/assert";
import { RowLedger } from "../../../src/machine/checkpoint/row-ledger.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import { Keyspace } from "../../../src/machine/keyspace/keyspace.ts";
import { acquire } from "../../../src/machine/locks/acquire.ts";
import { downgrade, findGrant, grantLock } from "../../../src/machine/locks/grant.ts";
import type { LockAcquireOperation } from "../../../src/machine/locks/lock-operation.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { suite } from "../../support/suite.ts";
import { asking, permits, SHARED } from "./lock-rig.ts";

type Terms = Partial<LockAcquireOperation>;

const REENTRANT = { reentrant: true } as const;

/** Returns a state in which the owners hold the lock `k`, and the hold of the owner `a`. */
function heldBy(owners: readonly string[], terms: Terms = {}) {
  const limits = { databaseKeysMax: 100, stateBytesMax: 1_000_000 };
  const options = { hashes: HASHES, tokenEpoch: 0, group: 0, groups: 1, ...limits };
  const keyspace = new Keyspace(new RowLedger(), options);
  keyspace.level = FEATURE_LEVEL;
  for (const owner of owners) acquire(keyspace, asking("k", owner, terms));
  const grant = findGrant(keyspace, { db: 0, key: "k", owner: "a", token: "" });
  assert.ok(grant?.holder);
  return { keyspace, locks: keyspace.locks, grant, holder: grant.holder };
}

function force({ keyspace }: ReturnType<typeof heldBy>, owner: string, terms: Terms = {}) {
  return () => grantLock(keyspace, 0, "k", asking("k", owner, terms));
}

suite("machine/locks/assertions", (test) => {
  test("a lock is not granted in a mode that conflicts with its holders", () => {
    assert.throws(force(heldBy(["a"]), "b"), /conflicts/);
    assert.throws(force(heldBy(["a"]), "b", SHARED), /conflicts/);
    assert.throws(force(heldBy(["a"], SHARED), "b"), /conflicts/);
    assert.throws(force(heldBy(["a"], SHARED), "b", permits(1, 2)), /conflicts/);
    assert.not.throws(force(heldBy(["a"], SHARED), "b", SHARED));
  });

  test("a holder record does not replace another one", () => {
    for (const terms of [{}, SHARED]) {
      const { locks, holder } = heldBy(["a"], terms);
      assert.throws(() => locks.holders.attach(holder.lock, asking("k", "a", terms)), /only/);
    }
  });

  test("only the single hold of the only reader is upgraded [L5]", () => {
    assert.throws(force(heldBy(["a"], permits(1, 2)), "a"), /only a reader/);
    assert.throws(force(heldBy(["a", "b"], SHARED), "a"), /other readers/);
    assert.throws(force(heldBy(["a", "a"], { ...SHARED, ...REENTRANT }), "a"), /reentrant/);
    assert.not.throws(force(heldBy(["a"], SHARED), "a"));
  });

  test("only the single hold of a writer is downgraded [L5]", () => {
    const lower =
      ({ keyspace, grant }: ReturnType<typeof heldBy>) =>
      () =>
        downgrade(keyspace, grant, asking("k", "a", SHARED));

    assert.throws(lower(heldBy(["a"], permits(1, 2))), /only a writer/);
    assert.throws(lower(heldBy(["a", "a"], REENTRANT)), /reentrant/);
    assert.not.throws(lower(heldBy(["a"])));
  });

  test("a holder record is in the list of one session [L9]", () => {
    const {
      locks: { sessions },
      holder,
    } = heldBy(["a"], { bind: true });
    sessions.ensure({ session: "other", node: 1, boot: 1 });
    const other = sessions.find("other");
    assert.ok(other);

    assert.throws(() => sessions.linkHolder(holder, other), /one session/);
    assert.throws(() => sessions.unlinkHolder(holder, other), /own session/);
  });

  test("the number of an acquisition does not decrease [L17]", () => {
    const { sequences } = heldBy(["a"]).locks;
    const record = sequences.create({ db: 0, key: "k", owner: "a", id: "id" });
    sequences.advance(record, 2);

    assert.throws(() => sequences.advance(record, 1), /older request/);
  });
});
