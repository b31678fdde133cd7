/** The client of a lock: in replies, events, the memory limits, checkpoints and slot moves. */
import * as assert from "uvu/assert";
import fc from "fast-check";
import { CLIENT_OVERHEAD_BYTES, FIRST_TENANT_DATABASE } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import { isError, OK } from "../../src/base/reply.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { bytesOf, memoryCeiling } from "../../src/machine/state-bytes.ts";
import { suite } from "../support/suite.ts";
import { asking, askingAll, field, LockRig, SHARED, WAIT } from "./locks/lock-rig.ts";
import { Disk, evaluation, lock, many, mset, one, rename, set } from "./machine-fixture.ts";
import { Group } from "./moves/move-rig.ts";

const ALICE = "10.0.0.1:5 worker alice";
const BOB = "10.0.0.2:6  bob";
const ADMIN = "10.0.0.3:7 console";

const BREAK = { kind: "lock-break", db: 0, key: "k", reason: "", address: "10.0.0.3:7" } as const;
const FLUSH = { kind: "flush", db: 0 } as const;

const costOf = (client: string): number => CLIENT_OVERHEAD_BYTES + client.length;

function clientIn(map: Reply): Reply[] {
  return ["address", "client-name", "user"].map((name) => field(map, name));
}

function holderOf(rig: LockRig, key = "k", db = 0): Reply[] {
  const [holder = null] = field(rig.read(one("lock-info", key, db)), "holders") as Reply[];
  return clientIn(holder);
}

/** Returns the kind, client and sender of each lock event of the last entry. */
function events({ machine }: LockRig): string[][] {
  return machine.events.flatMap((event) =>
    "client" in event ? [[event.kind, event.client, event.senderClient]] : [],
  );
}

suite("machine/client-identity", (test) => {
  test("a holder shows the client that acquired the lock, whichever command it used", () => {
    const acquisitions: readonly Operation[] = [
      lock("k", "a", 1_000),
      mset({ k: "a" }),
      evaluation({ steps: [lock("k", "a", 1_000)], end: "done" }),
      evaluation({ steps: [asking("k", "a", { session: "", address: "" })], end: "done" }),
      { kind: "transaction", watched: [], operations: [lock("k", "a", 1_000)] },
      asking("k", "a"),
      asking("k", "a", SHARED),
      askingAll(["k"], "a"),
    ];
    for (const operation of acquisitions) {
      const rig = new LockRig();
      rig.from(ALICE, operation);
      assert.equal(events(rig), [["acquired", ALICE, ALICE]]);
      assert.equal(holderOf(rig), ["10.0.0.1:5", "worker", "alice"]);
    }
  });

  test("a renewal or re-entry keeps the client, and a new owner replaces it", () => {
    const rig = new LockRig();
    rig.from(ALICE, lock("k", "a", 1_000));
    rig.from(BOB, set("k", "a"));
    assert.equal(events(rig), [["renewed", ALICE, BOB]]);
    rig.from(BOB, asking("k", "a", { reentrant: true }));
    assert.equal(holderOf(rig), ["10.0.0.1:5", "worker", "alice"]);
    rig.from(BOB, set("k", "b"));
    assert.equal(events(rig), [
      ["broken", ALICE, BOB],
      ["acquired", BOB, BOB],
    ]);
  });

  test("a break, revoke, DEL or flush names the holder and the client that sent it", () => {
    const endings: readonly (readonly [string, Operation])[] = [
      ["broken", BREAK],
      ["revoked", { ...BREAK, kind: "lock-revoke" }],
      ["released", many("delete", "k")],
      ["released", FLUSH],
    ];
    for (const [kind, ending] of endings) {
      for (const acquisition of [lock("k", "a", 1_000), asking("k", "a")]) {
        const rig = new LockRig();
        rig.from(ALICE, acquisition);
        rig.from(ADMIN, ending);
        assert.equal(events(rig), [[kind, ALICE, ADMIN]]);
      }
    }
  });

  test("the record of a break names its client", () => {
    const rig = new LockRig();
    rig.from(ADMIN, lock("k", "a", 1_000), BREAK);
    const notice = field(rig.read(one("lock-info", "k")), "last-break");
    const shown = ["by", "by-client-name", "by-user"].map((name) => field(notice, name));
    assert.equal(shown, ["10.0.0.3:7", "console", "default"]);
  });

  test("rejections, waits and expiries name the requester or holder", () => {
    const rig = new LockRig();
    rig.from(ALICE, lock("k", "a", 1_000));
    rig.from(BOB, lock("k", "b", 1_000), asking("k", "b"), asking("k", "b", WAIT));
    assert.equal(
      events(rig),
      ["rejected", "rejected", "queued"].map((kind) => [kind, BOB, BOB]),
    );
    const [waiter = null] = rig.read({ kind: "lock-queue", db: 0, key: "k", count: 1 }) as Reply[];
    assert.equal(clientIn(waiter), ["10.0.0.2:6", "", "bob"]);
    rig.from(ADMIN, asking("k", "c", { waitMs: 10 }));
    assert.equal(events(rig.after(11)), [["timed-out", ADMIN, ""]]);
    assert.equal(events(rig.after(1_000)), [
      ["expired", ALICE, ""],
      ["acquired", BOB, ""],
    ]);
  });

  test("an expiry event is not attributed to the client whose request found the lock expired", () => {
    const rig = new LockRig({ limits: { expiredPerEntryMax: 0 } });
    rig.from(ALICE, lock("k", "a", 10));
    rig.pass(11).from(BOB, lock("k", "b", 10));
    assert.equal(events(rig), [
      ["expired", ALICE, ""],
      ["acquired", BOB, BOB],
    ]);
  });

  test("a client's identity counts as used memory once, until its last key is deleted", () => {
    const rig = new LockRig();
    rig.from(ALICE, set("a", "1"), set("b", "1"));
    assert.is(rig.machine.inspect.stateBytes, 2 * bytesOf(1, 1) + costOf(ALICE));
    rig.apply(many("delete", "a"));
    assert.is(rig.machine.inspect.stateBytes, bytesOf(1, 1) + costOf(ALICE));
    rig.apply(many("delete", "b"));
    assert.is(rig.machine.inspect.stateBytes, 0);
  });

  test("a client identity that does not fit into memory is left out, and the write succeeds", () => {
    const rig = new LockRig({ stateBytesMax: 2 * bytesOf(1, 1) });
    assert.equal(rig.from(ALICE, mset({ j: "a", k: "a" })), OK);
    assert.equal(rig.from(BOB, set("k", "b")), OK);
    assert.is(rig.machine.inspect.stateBytes, 2 * bytesOf(1, 1));
    assert.equal(holderOf(rig), ["", "", ""]);
  });

  test("client identities count against the tenant's BYTES limit, even with one connection per lock", () => {
    const [group, db, bytes] = [new Group(0), FIRST_TENANT_DATABASE, 10_000];
    const args = `tenant set t adopt database ${db} id 1 groups 1 bytes ${bytes}`.split(" ");
    group.apply({ kind: "command", db: 0, args, keys: [], write: true });
    const before = group.machine.inspect.stateBytes;
    const replies = Array.from({ length: 40 }, (_, at) =>
      group.from(`a:${at} ${"n".repeat(100)}`, set(`k${at}`, "v", { db })),
    );
    assert.ok(replies.filter((reply) => !isError(reply)).length <= 21);
    assert.ok(group.machine.inspect.stateBytes - before <= bytes);
  });

  test("a rolled-back script restores the lock's client identity", () => {
    const rig = new LockRig();
    rig.from(ALICE, set("k", "a"));
    for (const step of [set("k", "b"), many("delete", "k"), rename("k", "j"), FLUSH]) {
      rig.from(BOB, evaluation({ steps: [step], end: "aborted" }));
      assert.equal(holderOf(rig), ["10.0.0.1:5", "worker", "alice"]);
      assert.is(rig.machine.inspect.stateBytes, bytesOf(1, 1) + costOf(ALICE));
    }
  });

  test("a restored replica has the same digest and memory usage, within the limit", () => {
    const key = fc.constantFrom("a", "b", "c", "d");
    const owner = fc.constantFrom("x", "y");
    const step: fc.Arbitrary<Operation> = fc.oneof(
      fc.tuple(key, owner).map(([name, value]) => set(name, value)),
      fc.tuple(key, owner).map(([name, value]) => lock(name, value, 3)),
      fc.tuple(key, key, owner).map(([a, b, value]) => mset({ [a]: value, [b]: value })),
      fc.tuple(key, key).map(([from, to]) => rename(from, to)),
      key.map((name) => many("delete", name)),
      fc.constant(FLUSH),
    );
    const end = fc.constantFrom("done" as const, "aborted" as const);
    const script = fc
      .record({ steps: fc.array(step, { maxLength: 4 }), end })
      .map((program) => evaluation(program));
    const shared = fc.tuple(key, owner).map(([name, value]) => asking(name, value, SHARED));
    const write = fc.tuple(
      fc.constantFrom(ALICE, BOB, ""),
      fc.oneof(step, script, shared),
      fc.boolean(),
    );
    fc.assert(
      fc.property(
        fc.array(write, { minLength: 15 }),
        fc.integer({ min: 700, max: 4_000 }),

        (writes, stateBytesMax) => {
          const [rig, disk] = [new LockRig({ stateBytesMax }), new Disk()];
          for (const [client, operation, isSaved] of writes) {
            const bytesMax = Math.max(stateBytesMax, rig.machine.inspect.stateBytes);
            rig.pass(1).from(client, operation);
            // A script may be a release, and a shared request may be a downgrade.
            const hasReserve = ["eval", "lock-acquire"].includes(operation.kind);
            const ceiling = hasReserve ? memoryCeiling(stateBytesMax) : bytesMax;
            assert.ok(rig.machine.inspect.stateBytes <= ceiling);
            if (isSaved) disk.write(rig.machine);
          }
          disk.write(rig.machine);
          const restored = disk.restore({ stateBytesMax });
          assert.is(restored.digest(), rig.machine.digest());
          assert.is(restored.inspect.stateBytes, rig.machine.inspect.stateBytes);
        },
      ),
    );
  });

  test("the state digest covers client identities", () => {
    const digests = [ALICE, BOB].map((client) => {
      const rig = new LockRig();
      rig.from(client, set("k", "a"));
      return rig.machine.digest();
    });
    assert.is.not(digests[0], digests[1]);
  });

  test("client identities move with their slots", () => {
    const [from, to] = [new Group(0), new Group(1)];
    from.from(ALICE, set("k", "a"));
    from.apply(set("j", "a"));
    from.move(to);
    assert.equal(holderOf(to), ["10.0.0.1:5", "worker", "alice"]);
    assert.equal(
      [from, to].map(({ machine }) => machine.inspect.stateBytes),
      [0, 2 * bytesOf(1, 1) + costOf(ALICE)],
    );
  });
});
