/** [L17] Numbered requests, and the token precondition of LOCK.BREAK and LOCK.REVOKE. */
import * as assert from "uvu/assert";
import {
  FIRST_TENANT_DATABASE,
  SEQUENCE_KEPT_MS,
  SEQUENCE_TOMBSTONES_MEMORY_SHARE,
  SEQUENCES_PER_HOLD_MAX,
} from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import { Disk, set } from "../machine-fixture.ts";
import { Group } from "../moves/move-rig.ts";
import { commandOf } from "./command-rig.ts";
import { askingAll, field, LockRig, permits, SHARED, textOf, WAIT } from "./lock-rig.ts";

const REENTRANT = { reentrant: true } as const;

function seq(id: string, number: number) {
  return { sequence: { id, number } };
}

function release(id: string, number: number, token = ""): Operation {
  return {
    kind: "lock-release",
    db: 0,
    key: "k",
    owner: "a",
    token,
    all: false,
    ...seq(id, number),
  };
}

function withdraw(
  id: string,
  number: number,
  more: { token?: string; key?: string; db?: number } = {},
): Operation {
  return { ...release(id, number), withdraw: true, ...more } as Operation;
}

function renew(id: string, number: number, ttlMs: number): Operation {
  return { kind: "lock-renew", db: 0, key: "k", owner: "a", token: "", ttlMs, ...seq(id, number) };
}

function tokenOf(grant: Reply): string {
  return String((grant as readonly Reply[])[0]);
}

function assertStale(reply: Reply): void {
  assert.match(textOf(reply), /^STALE /);
}

function holder(rig: LockRig, name: string): Reply {
  return field((rig.info("k", "holders") as readonly Reply[])[0] ?? null, name);
}

suite("machine/locks/numbered", (test) => {
  test("a late shared request does not downgrade an upgraded lock", () => {
    const rig = new LockRig();
    const token = tokenOf(rig.acquire("k", "a", { ...SHARED, ...seq("x", 2) }));
    rig.acquire("k", "a", { token, ...seq("x", 3) });

    assertStale(rig.acquire("k", "a", { ...SHARED, ...seq("x", 1) }));
    rig.acquire("k", "a", { ...SHARED, ...seq("other", 1) });
    rig.acquire("k", "a", { ...SHARED, token, ...seq("third", 1) });

    assert.is(rig.info("k", "mode"), "exclusive");
  });

  test("a renewal replaces the data and keeps the token, unless it is late", () => {
    const rig = new LockRig();
    const token = tokenOf(rig.acquire("k", "a", { data: "first", ...seq("x", 1) }));
    const proclaim = (number: number, data: string): Reply =>
      rig.apply({ ...renew("x", number, 1_000), data } as Operation);

    assert.is(tokenOf(proclaim(3, "third")), token);
    assertStale(proclaim(2, "second"));
    rig.apply(renew("x", 4, 1_000));

    assert.is(holder(rig, "data"), "third");
  });

  test("a request that names the token downgrades from any connection", () => {
    const rig = new LockRig();
    const shared = tokenOf(rig.acquire("k", "a", { ...SHARED, ...seq("x", 1) }));
    const token = tokenOf(rig.acquire("k", "a", { token: shared, ...seq("x", 2) }));

    const reply = rig.acquire("k", "a", { ...SHARED, token, session: "new", ...seq("x", 3) });

    assert.equal([tokenOf(reply), rig.info("k", "mode")], [token, "shared"]);
    assert.is(rig.apply(release("x", 4, token)), 1);
  });

  test("a change of mode does not recreate a hold that has ended", () => {
    const rig = new LockRig();
    const token = tokenOf(rig.acquire("k", "a", seq("x", 1)));

    assert.is(rig.after(1_001).acquire("k", "a", { ...SHARED, token, ...seq("x", 2) }), null);
    assert.is(rig.who("k"), " < ");
  });

  test("a late renewal does not shorten a newer lease", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", seq("x", 1));
    rig.apply(renew("x", 3, 600_000));

    assertStale(rig.apply(renew("x", 2, 100)));
    assertStale(rig.apply(renew("x", 3, 100)));
    assert.is(holder(rig, "remaining-ms"), 600_000);
  });

  test("a request that its release has overtaken acquires nothing, in any mode", () => {
    for (const terms of [{}, SHARED, permits(1, 2), { ...WAIT, async: true }]) {
      const rig = new LockRig();
      rig.acquire("k", "a", { ...terms, ...seq("x", 2) });
      assert.is(rig.apply(release("x", 3)), 1);
      assert.is(rig.apply(withdraw("y", 2)), 0);

      assertStale(rig.acquire("k", "a", { ...terms, ...seq("x", 1) }));
      assertStale(rig.apply(askingAll(["other", "k"], "a", seq("y", 1))));
      assert.equal([rig.who("k"), rig.who("other")], [" < ", " < "]);
    }
  });

  test("a retry keeps the queue position and ends the earlier wait", () => {
    const rig = new LockRig();
    rig.acquire("k", "holder");
    rig.acquire("k", "a", { ...WAIT, session: "first", ...seq("x", 1) });
    rig.acquire("k", "b", WAIT);

    rig.acquire("k", "a", { ...WAIT, session: "second", ...seq("x", 2) });
    assert.equal([rig.who("k"), rig.answers()], ["holder < a b", ["first: cancelled"]]);
    rig.release("k", "holder");

    assert.is(rig.apply(release("x", 3)), 1);
    assert.is(rig.who("k"), "b < ");
  });

  test("a withdrawal ends a wait for several keys, or releases what it was granted", () => {
    const rig = new LockRig();
    rig.acquire("k", "holder");
    rig.apply(askingAll(["j", "k"], "a", { ...WAIT, ...seq("x", 1) }));
    assert.is(rig.apply(withdraw("x", 2)), 1);
    assert.equal([rig.who("j"), rig.who("k")], [" < ", "holder < "]);

    rig.apply(askingAll(["j", "k"], "a", { ...WAIT, ...seq("y", 1) }));
    rig.release("k", "holder");
    rig.apply(withdraw("y", 2), withdraw("y", 2, { key: "j" }));

    assert.is(rig.machine.inspect.stateBytes, 0);
  });

  test("a withdrawal leaves a hold that another request of the owner uses", () => {
    const others = [
      (rig: LockRig) => rig.acquire("k", "a"),
      (rig: LockRig) => rig.acquire("k", "a", seq("y", 1)),
      (rig: LockRig) => rig.apply(commandOf("lock.renew k a 500")),
      (rig: LockRig) => rig.apply(commandOf("pexpire k 500")),
    ];
    for (const other of others) {
      const rig = new LockRig();
      rig.acquire("k", "a", seq("x", 1));
      other(rig);
      rig.acquire("k", "a", seq("z", 1));

      assert.equal([rig.apply(withdraw("x", 2)), rig.apply(withdraw("z", 2))], [0, 0]);
      assert.is(rig.who("k"), "a < ");
    }
  });

  test("withdrawing an upgrade keeps the shared hold, whether or not the upgrade has arrived", () => {
    for (const hasArrived of [false, true]) {
      const rig = new LockRig();
      const token = tokenOf(rig.acquire("k", "a", { ...SHARED, ...seq("x", 1) }));
      if (hasArrived) rig.acquire("k", "a", { token, ...seq("x", 2) });

      rig.apply(withdraw("x", 3, { token }));

      assert.equal([rig.info("k", "mode"), holder(rig, "token")], ["shared", token]);
      assert.is(rig.apply(withdraw("x", 4)), 1);
    }
  });

  test("a reentrant acquisition and its release each count once", () => {
    const rig = new LockRig();
    for (const id of ["x", "y", "z"]) {
      for (const number of [1, 2]) rig.acquire("k", "a", { ...REENTRANT, ...seq(id, number) });
    }
    assert.is(holder(rig, "holds"), 3);

    const retried = [release("x", 3), release("x", 4), withdraw("y", 3), withdraw("y", 4)];

    assert.equal(
      retried.map((operation) => rig.apply(operation)),
      [1, 0, 1, 0],
    );
    assert.is(holder(rig, "holds"), 1);
  });

  test("an acquisition that skips no sequence number leaves no state behind, however it ends", () => {
    const endings = [
      (rig: LockRig) => rig.apply(release("x", 2)),
      (rig: LockRig) => rig.after(1_001),
      ...["del k", "flushdb", "set k b px 1"].map(
        (line) => (rig: LockRig) => rig.apply(commandOf(line)),
      ),
    ];
    for (const before of [[], [set("k", "a", { expireMode: "after", expireMs: 1_000 })]]) {
      for (const end of endings) {
        const rig = new LockRig();
        rig.apply(...before);
        rig.acquire("k", "a", seq("x", 1));
        rig.acquire("k", "rejected", seq("y", 1));

        end(rig);

        assert.is(rig.after(2).machine.inspect.stateBytes, 0);
      }
    }
  });

  test("a skipped sequence number is remembered for ten minutes, and for as long as the lock is held", () => {
    const rig = new LockRig();
    rig.acquire("k", "a", { ttlMs: 2 * SEQUENCE_KEPT_MS, ...seq("x", 2) });
    rig.apply(withdraw("y", 2));

    assertStale(rig.after(SEQUENCE_KEPT_MS).acquire("k", "a", seq("y", 1)));
    assertStale(rig.after(1).acquire("k", "a", seq("x", 1)));
    rig.apply(release("x", 3));
    assert.is(rig.machine.inspect.stateBytes, 0);
  });

  test("the tombstones of numbered requests have a memory limit, and a tenant displaces only its own", () => {
    const stateBytesMax = 1_000_000;
    const rig = new LockRig({ stateBytesMax });
    rig.apply(withdraw("x", 2));

    for (let n = 0; n < 500; n += 1) rig.apply(withdraw(`${n}`, 2, { db: FIRST_TENANT_DATABASE }));

    assert.ok(rig.machine.inspect.stateBytes <= stateBytesMax * SEQUENCE_TOMBSTONES_MEMORY_SHARE);
    assertStale(rig.acquire("k", "a", seq("x", 1)));
    assertStale(rig.apply(withdraw("499", 1, { db: FIRST_TENANT_DATABASE })));
  });

  test("an owner that keeps requesting a lock that it holds uses bounded memory", () => {
    const rig = new LockRig();
    const bytes = Array.from({ length: 2 * SEQUENCES_PER_HOLD_MAX }, (_, index) => {
      rig.acquire("k", "a", seq(`${1_000 + index}`, 1));
      return rig.machine.inspect.stateBytes;
    });

    assert.is(bytes.at(-1), bytes[SEQUENCES_PER_HOLD_MAX]);
  });

  test("holds, waits and tombstones keep their sequence numbers through a move and a checkpoint", () => {
    const [from, to] = [new Group(0), new Group(1)];
    from.acquire("k", "a", { ...REENTRANT, ...seq("x", 1) });
    from.acquire("j", "holder");
    from.acquire("j", "a", { ...WAIT, ...seq("y", 1) });
    from.apply(withdraw("z", 2, { key: "free" }));

    from.move(to);
    const disk = new Disk();
    disk.write(to.machine);

    assert.is(disk.restore(to.options).digest(), to.machine.digest());
    assert.is(from.machine.inspect.stateBytes, 0);
    assertStale(to.acquire("free", "a", seq("z", 1)));
    to.acquire("k", "a", { ...REENTRANT, ...seq("x", 2) });
    assert.is(holder(to, "holds"), 1);
    assert.is(to.apply(withdraw("y", 2, { key: "j" })), 1);
  });

  test("a break or revoke with a token spares the next holder", () => {
    const rig = new LockRig();
    const token = tokenOf(rig.acquire("k", "a"));
    rig.acquire("k", "b", WAIT);

    const lines = ["revoke", "break", "break", "revoke"].map(
      (verb) => `lock.${verb} k token ${token}`,
    );

    assert.equal(
      lines.map((line) => rig.apply(commandOf(line))),
      [1, 1, 0, 0],
    );
    assert.equal([rig.who("k"), rig.info("k", "revoke")], ["b < ", null]);
  });

  test("a script gets a syntax error for SEQ, and for DATA in a renewal", () => {
    const lines = [
      "lock.acquire k a 1 seq x 1",
      "lock.acquireall 1 k a 1 seq x 1",
      "lock.renew k a 1 seq x 1",
      "lock.renew k a 1 data x",
      "lock.release k a withdraw seq x 1",
    ] as const;
    for (const line of lines) {
      const parsed = machineCommands.parse(line.split(" "), 0, FEATURE_LEVEL, undefined);
      assert.is(parsed.kind === "reply" && textOf(parsed.reply), "ERR syntax error", line);
    }
  });
});
