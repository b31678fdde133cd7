/** What a connection may do after its SELECT was refused. */
import * as assert from "uvu/assert";
import { DATABASES, IGNORED_SELECT_SHOWN_MS } from "../../src/base/limits.ts";
import { FEATURES } from "../../src/machine/feature-level.ts";
import { Tenants } from "../../src/server/tenants/tenants.ts";
import { suite } from "../support/suite.ts";
import { fakeSession } from "./fakes.ts";
import { Cluster } from "./tenant-fixture.ts";

const REFUSED = /ERR .*remove the database number from the .*URL/;

/** Returns a connection of a tenant that was created at `level` and holds the lock `job`. */
function setUp(level: number = FEATURES.strictSelect) {
  const earlier = new Cluster({ level });
  earlier.run("SET job me", earlier.tenant("shop"));
  const cluster = earlier.restarted();
  cluster.run("TENANT SET shop LOCKS 100");
  const usage = cluster.server.tenants.usage(0);
  const tenants = new Tenants(cluster.machine.inspect, {
    clock: { monotonicMs: () => cluster.nowMs },
    events: { subscribe: () => () => undefined },
    traffic: null as never,
    held: () => usage,
  });
  Object.assign(cluster.server, { tenants });
  const session = cluster.login("shop-user");
  const send = (line: string): string => JSON.stringify(cluster.run(line, session));
  return { cluster, tenants, session, send };
}

suite("commands/refused-select", (test) => {
  test("commands on keys are rejected until a SELECT succeeds", () => {
    const { send, tenants } = setUp();
    for (const index of ["1", "16", "-1", "cache"]) {
      assert.match(send(`SELECT ${index}`), "ERR");
      for (const line of [
        ...["FLUSHDB", "FLUSHALL", "DBSIZE", "SCAN 0", "KEYS *", "WATCH job", "GET job", "DEL job"],
        ...["EVAL return 0", "BLPOP list 1", "LOCK.RELEASE job me"],
      ])
        assert.match(send(line), REFUSED, line);
      for (const line of ["PING", "CLIENT SETNAME cache", "AUTH shop-user x"])
        assert.not.match(send(line), "error", line);
      assert.match(send("GET job"), REFUSED);
      send("SELECT 0");
      assert.is(send("GET job"), '"me"');
    }
    assert.equal(tenants.ignoringSelect(), []);
  });

  test("a SELECT that the ACL or the Cluster port refuses counts, unless it names database 0", () => {
    for (const listener of ["plain", "cluster"]) {
      const { cluster } = setUp();
      if (listener === "plain") cluster.run("ACL SETUSER shop-user -select");
      const session = Object.assign(cluster.login("shop-user"), { listener });
      cluster.run("SELECT 0", session);
      assert.is(cluster.run("GET job", session), "me");
      assert.match(cluster.text("SELECT 1", session), /NOPERM|cluster mode/);
      assert.match(cluster.text("FLUSHDB", session), REFUSED);
    }
  });

  test("a transaction cannot flush after a refused SELECT", () => {
    for (const level of [FEATURES.strictSelect - 1, FEATURES.strictSelect]) {
      for (const start of ["MULTI,SELECT 1", "SELECT 1,MULTI"]) {
        const { send } = setUp(level);
        assert.match([...start.split(","), "FLUSHDB", "EXEC"].map(send).join(), REFUSED);
        assert.match(send("FLUSHDB"), REFUSED);
        send("SELECT 0");
        assert.is(send("GET job"), '"me"');
      }
    }
  });

  test("a script of an older tenant cannot flush after a refused SELECT, and keeps its permissions", () => {
    for (const rules of ["+@all", "-del"]) {
      const { cluster } = setUp(FEATURES.strictSelect - 1);
      cluster.run(`ACL SETUSER shop-user ${rules}`);
      const session = cluster.login("shop-user");
      const call = (...args: string[]): string =>
        cluster.text(["EVAL", "return redis.call(unpack(ARGV))", "0", ...args], session);
      cluster.run("SELECT 1", session);
      assert.match(call("flushdb"), "can't run this command");
      assert.is(call("get", "job"), "me");
      assert.is(call("publish", "news", "x"), "0");
      assert.match(call("del", "other"), rules === "-del" ? /can't run this command/ : /^0$/);
      cluster.run("SELECT 0", session);
      assert.is(call("flushdb"), "OK");
    }
  });

  test("a SELECT before the login to a tenant counts as refused", () => {
    const rest = "AUTH shop-user x,FLUSHDB";
    for (const lines of [`SELECT 1,${rest}`, `SELECT 1,MULTI,${rest},EXEC`]) {
      const { cluster, send } = setUp();
      const session = fakeSession();
      const replies = lines.split(",").map((line) => cluster.run(line, session));
      assert.match(JSON.stringify(replies), REFUSED);
      assert.is(send("GET job"), '"me"');
    }
  });

  test("RESET and a login without a tenant end the restriction", () => {
    for (const line of ["RESET", "AUTH default x"]) {
      const { send } = setUp();
      assert.match(["SELECT 1", line, "FLUSHDB"].map(send).at(-1) ?? "", '"OK"');
    }
  });

  test("a tenant from an earlier release loses only FLUSHDB, and is reported for a while", () => {
    const { send, tenants, cluster } = setUp(FEATURES.strictSelect - 1);
    send("SELECT 1");
    assert.equal(tenants.ignoringSelect(), []);
    assert.match(send("FLUSHDB ASYNC"), REFUSED);
    assert.is(send("DEL job"), "1");
    assert.equal(tenants.ignoringSelect(), ["shop"]);
    cluster.nowMs += IGNORED_SELECT_SHOWN_MS;
    assert.equal(tenants.ignoringSelect(), []);
  });

  test("a Redlock port rejects only FLUSHDB, and the default databases behave as in Redis", () => {
    const cluster = new Cluster();
    for (const db of [0, DATABASES]) {
      const session = fakeSession({ db });
      assert.match(cluster.text("SELECT 99", session), "out of range");
      assert.is(cluster.run("GET job", session), null);
      assert.match(cluster.text("FLUSHDB", session), db === 0 ? /^OK$/ : REFUSED);
    }
  });
});
