/** Tenants: replicated state, membership of users, and enforcement of limits. */
import * as assert from "uvu/assert";
import { TENANTS_MAX } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { planCommand } from "../../../src/commands/table.ts";
import { Disk } from "../../machine/machine-fixture.ts";
import { suite } from "../../support/suite.ts";
import { fakeSession } from "../fakes.ts";
import { Cluster, engine } from "../tenant-fixture.ts";
import { outcomesOf } from "../../support/events.ts";

suite("commands/tenant", (test) => {
  test("the same key name is independent in each tenant and in the default database", () => {
    const cluster = new Cluster();
    const sessions = [cluster.tenant("orders"), cluster.tenant("billing"), fakeSession()];
    for (const [index, session] of sessions.entries()) {
      assert.is(cluster.text(`SET lock ${index} NX PX 1000`, session), "OK");
    }
    for (const [index, session] of sessions.entries()) {
      assert.is(cluster.run("GET lock", session), String(index));
      assert.is(cluster.run("DBSIZE", session), 1);
    }
    cluster.run("FLUSHALL", sessions[0]);
    assert.equal(
      sessions.map((session) => cluster.run("DBSIZE", session)),
      [0, 1, 1],
    );
    cluster.run("FLUSHALL");
    assert.is(cluster.run("DBSIZE", sessions[1]), 1);
  });

  test("a tenant cannot reach another database through SELECT, scripts or COPY", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders");
    assert.is(cluster.text("SELECT 1", session), "ERR DB index is out of range");
    assert.is(cluster.text("SELECT 0", session), "OK");
    cluster.run("SET k mine", session);
    const script = ["EVAL", "return redis.call('select', ARGV[1])", "0", "1"];
    assert.match(cluster.text(script, session), "DB index is out of range");
    assert.match(cluster.text("COPY k k DB 1", session), "DB index is out of range");
  });

  test("a redefined user leaves its tenant only by a rule that says so", () => {
    for (const [rules, holder] of [
      ["reset", "orders"],
      ["off RESET reset", "orders"],
      ["tenant=billing reset", "billing"],
      ["reset tenant=billing", "billing"],
      ["reset tenant=", null],
      ["tenant= reset", null],
    ] as const) {
      const cluster = new Cluster();
      for (const name of ["orders", "billing"])
        cluster.run(`SET job ${name}`, cluster.tenant(name));
      assert.is(cluster.text(`ACL SETUSER orders-user ${rules} on >x ~* &* +@all`), "OK");
      const session = cluster.login("orders-user");
      assert.is(cluster.run("GET job", session), holder, rules);
      assert.is(Array.isArray(cluster.run("ACL USERS", session)), holder === null, rules);
    }
  });

  test("limits are shown, changed and taken away", () => {
    const cluster = new Cluster();
    cluster.run("TENANT SET orders RATE 100 LOCKS 2");
    cluster.run("TENANT SET orders LOCKS 0 LEASE 500");
    assert.equal(cluster.run("TENANT GET orders"), {
      kind: "map",
      entries: [
        ["name", "orders"],
        ["rate", 100],
        ["locks", 0],
        ["waiters", 0],
        ["lease", 500],
        ["bytes", 0],
      ],
    });
    assert.is(cluster.run("TENANT GET nobody"), null);
    assert.is((cluster.run("TENANT LIST") as readonly Reply[]).length, 1);
    assert.match(cluster.text("TENANT SET orders LOCKS -1"), "ERR LOCKS has to be from 0");
    assert.match(cluster.text("TENANT SET orders COLOUR 1"), "ERR syntax error");
    assert.match(cluster.text(["TENANT", "SET", "two words"]), "ERR the name of a tenant");
    // Clients cannot use the internal arguments that appear in the log.
    assert.match(cluster.text("TENANT SET orders open"), "ERR syntax error");
  });

  test("the LOCKS quota applies to every way of taking a lock, and never rejects a release", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders", "LOCKS 2");
    const full = /^QUOTA tenant orders holds 2 locks/;
    assert.match(cluster.text("MSET a 1 b 1 c 1", session), full);
    cluster.run("MSET a 1 b 1", session);
    assert.match(cluster.text("SET c 1 NX PX 1000", session), full);
    assert.match(cluster.text("LOCK.ACQUIRE c me 1000", session), full);
    assert.match(cluster.text("LOCK.ACQUIREALL 1 c me 1000", session), full);
    assert.match(cluster.text("HSET c f v", session), full);
    assert.match(
      cluster.text(["EVAL", "return redis.call('set', 'c', '1')", "0"], session),
      /QUOTA tenant orders/,
    );
    assert.is(cluster.text("SET a 2 XX", session), "OK");
    assert.is(cluster.run("DEL b", session), 1);
    assert.is(cluster.text("SET c 1", session), "OK");
    assert.match(cluster.text("LOCK.SETOPTIONS free MAXTTL 7000", session), full);
    assert.is(cluster.text("LOCK.SETOPTIONS a MAXTTL 7000", session), "OK");
    // The limit applies only to that tenant.
    cluster.run("MSET a 1 b 1 c 1 d 1");
    assert.is(cluster.run("DBSIZE"), 4);
  });

  test("a multi-key waiter gets QUOTA if its grant would exceed LOCKS or BYTES", () => {
    for (const limit of ["LOCKS 2", "BYTES 1500"]) {
      const cluster = new Cluster();
      const session = cluster.tenant("orders", limit);
      cluster.run("LOCK.ACQUIRE a me 1000", session);
      const many = "LOCK.ACQUIREALL 5 a b c d e you 1000 WAIT 1000";
      assert.is(cluster.text(many, session), "QUEUED");
      assert.is(cluster.text("LOCK.ACQUIRE a she 1000 WAIT 1000", session), "QUEUED");
      cluster.run("LOCK.RELEASE a me", session);
      assert.equal(cluster.run("KEYS *", session), ["a"], limit);
      assert.match(JSON.stringify(outcomesOf(cluster.machine)), "QUOTA tenant orders", limit);
      assert.is(cluster.run("GET a", session), "she");
    }
  });

  test("the WAITERS quota counts the waiters of all locks", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders", "WAITERS 1");
    cluster.run("LOCK.ACQUIRE a me 1000", session);
    cluster.run("LOCK.ACQUIRE b me 1000", session);
    assert.is(cluster.text("LOCK.ACQUIRE a one 1000 WAIT 1000", session), "QUEUED");
    const refused = cluster.text("LOCK.ACQUIRE b two 1000 WAIT 1000", session);
    assert.match(refused, "QUOTA 1 requests of tenant orders wait");
    cluster.run("LOCK.RELEASE a me", session);
    assert.is(cluster.text("LOCK.ACQUIRE b two 1000 WAIT 1000", session), "QUEUED");
  });

  test("the LEASE limit rejects longer leases and keys without a TTL", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders", "LEASE 1000");
    const tooLong = /LIMIT tenant orders has leases of 1000 ms at most/;
    for (const line of [
      "SET k v",
      "SET k v PX 1001",
      "SET k v EX 2",
      `SET k v PXAT ${cluster.wallMs + 1001}`,
      "SETNX k v",
      "MSET k v",
      "LOCK.ACQUIRE k me 1001",
      "APPEND k me",
      "INCR k",
      "INCRBYFLOAT k 1",
      "SETRANGE k 0 me",
    ]) {
      assert.match(cluster.text(line, session), tooLong, line);
    }
    assert.is(cluster.text("SET k v PX 1000", session), "OK");
    for (const line of [
      "PEXPIRE k 1001",
      "PERSIST k",
      "GETEX k PERSIST",
      "GETEX k EX 2",
      "LOCK.RENEW k v 1001",
    ]) {
      assert.match(cluster.text(line, session), tooLong, line);
    }
    const script = "return redis.call('pexpire', KEYS[1], ARGV[1])";
    assert.match(cluster.text(["EVAL", script, "1", "k", "1001"], session), tooLong);
    assert.is(cluster.run(["EVAL", script, "1", "k", "1000"], session), 1);
  });

  test("the BYTES quota limits the size of keys and values", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders", "BYTES 1000");
    const value = "x".repeat(400);
    assert.is(cluster.text(["SET", "a", value], session), "OK");
    assert.match(cluster.text(["SET", "b", value], session), "QUOTA tenant orders may have 1000");
    assert.match(cluster.text(["APPEND", "a", value], session), "QUOTA");
    assert.match(cluster.text(["RENAME", "a", value + value], session), "QUOTA");
    assert.is(cluster.text("SET a short", session), "OK");
    assert.is(cluster.text(["SET", "b", value], session), "OK");
  });

  test("a LOCK.ACQUIRE lock counts against BYTES with its reported size", () => {
    const cluster = new Cluster();
    const first = cluster.tenant("first");
    cluster.run("LOCK.ACQUIRE a me 1000", first);
    const { bytes } = cluster.machine.inspect.counts(first.db);
    const session = cluster.tenant("orders", `BYTES ${2 * bytes}`);
    for (const key of ["a", "b"]) cluster.run(`LOCK.ACQUIRE ${key} me 1000`, session);
    assert.match(cluster.text("LOCK.ACQUIRE c me 1000", session), "QUOTA");
    assert.is(cluster.run("DBSIZE", session), 2);
  });

  test("TENANT DEL deletes the tenant's keys, and is rejected while the tenant has users", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders");
    cluster.run("SET k old", session);
    assert.match(
      cluster.text("TENANT DEL orders"),
      "ERR user orders-user belongs to tenant orders",
    );
    cluster.run("LOCK.SETOPTIONS k MAXTTL 7000", session);
    cluster.run("SET broken me", session);
    cluster.run("LOCK.BREAK broken REASON secret", session);
    cluster.run("LOCK.ACQUIRE held me 1000", session);
    cluster.run("LOCK.ACQUIRE held you 1000 WAIT 1000", session);
    cluster.run("BLPOP queue 1", session);
    assert.is(cluster.machine.inspect.counts(session.db).waiters, 2);
    cluster.run("ACL DELUSER orders-user");
    assert.is(cluster.run("TENANT DEL orders"), 1);
    assert.is(cluster.machine.inspect.counts(session.db).waiters, 0);
    assert.match(cluster.text("BLPOP queue 1", session), "TRYAGAIN there is no such tenant");
    assert.is(cluster.run("TENANT DEL orders"), 0);
    // A connection that is not yet aware of the deletion can no longer write keys.
    assert.match(cluster.text("SET k late", session), "TRYAGAIN there is no such tenant");

    // The next tenant gets another database. A later tenant that reuses this database finds it empty.
    assert.is.not(cluster.tenant("billing").db, session.db);
    let next = fakeSession();
    for (let index = 0; next.db !== session.db; index += 1) next = cluster.tenant(`t${index}`);
    assert.is(cluster.run("DBSIZE", next), 0);
    for (const key of ["k", "broken", "held"]) {
      assert.is(cluster.run(`LOCK.INFO ${key}`, next), null, key);
    }
  });

  test("TENANT DEL can be repeated until all groups have forgotten the tenant", () => {
    const cluster = new Cluster();
    const plan = planCommand(["TENANT", "DEL", "orders"], fakeSession(), cluster.server);
    assert.is(plan.kind, "steps");
    const further = plan.kind === "steps" ? plan.next(0) : plan;
    assert.match(JSON.stringify(further), '"every-group"');
    assert.is(cluster.run("TENANT DEL orders"), 0);
  });

  test("a new tenant sees no keys of an earlier tenant whose deletion was interrupted", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders");
    cluster.run("SET k old", session);
    const record = cluster.machine.inspect.tenant("orders");
    // Simulates a group that still has the deleted tenant when it learns of the new one.
    const fields = new Map([...(record ?? []), ["id", "another"]]);
    const args = ["tenant", "set", "billing", "adopt", ...[...fields].flat()];
    cluster.apply({ kind: "command", db: 0, args, keys: [], write: true });
    assert.equal(cluster.machine.inspect.tenantNames(), ["billing"]);
    assert.is(cluster.run("DBSIZE", session), 0);
  });

  test("a user can be assigned only to an existing tenant, and the default user to none", () => {
    const cluster = new Cluster();
    assert.match(cluster.text("ACL SETUSER ann tenant=nobody"), "there is no such tenant");
    cluster.tenant("orders");
    assert.match(cluster.text("ACL SETUSER default tenant=orders"), "make another user");
    assert.match(JSON.stringify(cluster.run("ACL LIST")), "tenant=orders");
    cluster.run("ACL SETUSER orders-user tenant=");
    assert.is(cluster.login("orders-user").db, 0);
  });

  test("tenant users cannot run cluster-wide commands", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders");
    for (const line of [
      "CONFIG GET *",
      "ACL LIST",
      "TENANT LIST",
      "CLIENT LIST",
      "SLOWLOG GET",
      "PAXOS.STATUS",
      "PAXOS.UPGRADE HOLD",
      "LOCK.DEADLOCKS",
      "SCRIPT FLUSH",
      "SHUTDOWN",
    ]) {
      assert.match(cluster.text(line, session), /^NOPERM '.*' concerns the whole cluster/, line);
    }
    assert.match(cluster.text("ACL DRYRUN orders-user CONFIG GET x"), "no permissions to run");
    const info = cluster.text("INFO", session);
    assert.match(info, "redis_version");
    assert.not.match(info, "Paxlock");
    for (const field of ["maxmemory_policy:noeviction", "loading:0", "evicted_keys:0"])
      assert.match(info, field);
    assert.not.match(info, /used_memory_rss|total_commands_processed|connected_clients/);
  });

  test("nobody logs in as a user of a tenant at a Redlock port", () => {
    const cluster = new Cluster();
    cluster.tenant("orders");
    const session = fakeSession({ authenticated: false, listener: "redlock", db: 16 });
    assert.match(cluster.text("AUTH orders-user x", session), "NOPERM users of a tenant cannot");
    assert.not.ok(session.authenticated);
  });

  test("AUTH in a transaction switches the tenant for the following commands", () => {
    const cluster = new Cluster();
    const tenant = cluster.tenant("orders");
    const session = fakeSession();
    for (const line of ["SET k everybody's", "MULTI", "AUTH orders-user x", "GET k", "SET k its"]) {
      cluster.run(line, session);
    }
    assert.is((cluster.run("EXEC", session) as readonly Reply[])[1], null);
    assert.is(session.db, tenant.db);
    for (const line of ["MULTI", "GET k", "AUTH default x", "GET k"]) cluster.run(line, session);
    const replies = cluster.run("EXEC", session) as readonly Reply[];
    assert.equal([replies[0], replies[2]], ["its", "everybody's"]);
    assert.is(session.db, 0);
  });

  test("RESET returns a tenant's connection to database 0", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders");
    cluster.run("RESET", session);
    assert.is(session.db, 0);
  });

  test("tenants and their keys are there after a restart, limits among them", () => {
    const cluster = new Cluster();
    const session = cluster.tenant("orders", "LOCKS 1");
    cluster.run("SET k v", session);
    const disk = new Disk();
    disk.write(cluster.machine);

    const again = new Cluster();
    Object.assign(again, { machine: disk.restore({ commands: machineCommands, scripts: engine }) });
    assert.is(again.machine.digest(), cluster.machine.digest());
    assert.is(again.run("GET k", session), "v");
    assert.match(again.text("SET other v", session), "QUOTA tenant orders holds 1 locks");
  });

  test("a cluster has a bounded number of tenants", () => {
    const cluster = new Cluster();
    for (let index = 0; index < TENANTS_MAX; index += 1) cluster.run(`TENANT SET t${index}`);
    assert.match(cluster.text("TENANT SET more"), `LIMIT a cluster has ${TENANTS_MAX} tenants`);
  });
});
