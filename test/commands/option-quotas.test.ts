/** Lock options count against a tenant's LOCKS and BYTES. */
import * as assert from "uvu/assert";
import { FIRST_TENANT_DATABASE } from "../../src/base/limits.ts";
import { Prng } from "../../src/base/prng.ts";
import type { Reply } from "../../src/base/reply.ts";
import { upgraded } from "../machine/frozen-rig.ts";
import { field } from "../machine/locks/lock-rig.ts";
import { suite } from "../support/suite.ts";
import type { FakeSession } from "./fakes.ts";
import { Cluster } from "./tenant-fixture.ts";

function withOptions(node: Cluster, app: FakeSession): string[] {
  const [, locks] = node.run("LOCK.LIST OPTIONS COUNT 100", app) as [Reply, Reply[]];
  return locks.map((lock) => String(field(lock, "key")));
}

/** Sets options on 20 held locks, and releases each. */
function leaveOptions(node: Cluster, app: FakeSession, prefix = "k"): void {
  for (let index = 0; index < 20; index += 1) {
    for (const line of ["SET # me NX", "LOCK.SETOPTIONS # MAXWAITERS 3", "DEL #"]) {
      node.run(line.replace("#", prefix + index), app);
    }
  }
}

suite("commands/option quotas", (test) => {
  test("options that outlive their lock count, and the tenant can find and remove them", () => {
    for (const limit of ["LOCKS 3", "BYTES 1418"]) {
      const node = new Cluster();
      const app = node.tenant("app", limit);
      leaveOptions(node, app);
      assert.is(withOptions(node, app).length, 3);
      assert.match(node.text("SET new me", app), /^QUOTA/);
      for (const key of withOptions(node, app))
        node.run(`LOCK.SETOPTIONS ${key} MAXWAITERS 0`, app);
      const { keys, bytes } = node.machine.inspect.counts(app.db);
      assert.equal([keys, bytes], [0, 0]);
    }
  });

  test("a lock with options counts once, so it can be taken at the limit", () => {
    const node = new Cluster();
    const app = node.tenant("app", "LOCKS 1");
    node.run("LOCK.SETOPTIONS job MAXWAITERS 3", app);
    for (const take of [
      "SET job me",
      "MSETNX job me",
      "HSET job me 1",
      "LOCK.ACQUIRE job me 900",
    ]) {
      node.run(take, app);
      assert.match(
        node.text("RENAME job new", app),
        /LOCKS counts keys .*; come back when one is free$/,
      );
      assert.is(node.run("DEL job", app), 1, take);
    }
  });

  test("the usage stays right through expiry, flushes, rollbacks and restarts", () => {
    const random = new Prng("options");
    const lines = [
      "SET # me PX 20",
      "HSET # me 1",
      "DEL #",
      "RENAME # a",
      "FLUSHDB",
      "LOCK.ACQUIRE # me 20 SHARED",
      "LOCK.SETOPTIONS # MAXWAITERS 3",
      "LOCK.SETOPTIONS # MAXWAITERS 0",
    ];
    const draw = (): string => random.pick(lines).replace("#", random.pick(["a", "b", "c"]));
    let node = new Cluster();
    const app = node.tenant("app", "LEASE 1000");
    for (let step = 1; step <= 300; step += 1) {
      node.pass(5);
      const last = random.chance(1, 2) ? "SET endless me" : draw();
      for (const line of ["MULTI", draw(), draw(), last, "EXEC"]) node.run(line, app);
      const counts = node.machine.inspect.counts(app.db);
      const names = new Set([...(node.run("KEYS *", app) as string[]), ...withOptions(node, app)]);
      assert.is(counts.keys, names.size);
      if (step % 20 === 0) node = node.restarted();
      assert.equal(node.machine.inspect.counts(app.db), counts);
    }
  });

  test("an upgrade shows a tenant's options, but enforces them only once its quota changes", () => {
    const node = upgraded(new Cluster(), { level: 15 }, (old) => {
      const fields = `database ${FIRST_TENANT_DATABASE} id 0.0 locks 3 groups 1`;
      for (const step of ["note locks 3 groups 1", `adopt ${fields}`, "open"])
        old.apply({
          kind: "command",
          db: 0,
          args: `tenant set app ${step}`.split(" "),
          keys: [],
          write: true,
        });
      old.run("ACL SETUSER app-user on >x ~* &* +@all tenant=app");
      leaveOptions(old, old.login("app-user"));
    });
    const app = node.login("app-user");

    node.run("TENANT SET app LOCKS 3 RATE 1000");
    leaveOptions(node, app, "new");
    assert.is(node.machine.inspect.counts(app.db).keys, 40);
    node.apply({ kind: "tenant-usage", tenant: app.db, locks: 40, waiters: 0, bytes: 0 });
    assert.is(node.text("SET first me", app), "OK");
    node.run("TENANT SET app LOCKS 81");
    assert.match(node.text("SET second me", app), /^QUOTA/);
  });
});
