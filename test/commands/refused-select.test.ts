/** What a connection may do after its SELECT was refused. */
import * as assert from "uvu/assert";
import { DATABASES } from "../../src/base/limits.ts";
import { suite } from "../support/suite.ts";
import { fakeSession } from "./fakes.ts";
import { Cluster } from "./tenant-fixture.ts";

const REFUSED = /ERR .*remove the database number from the .*URL/;

const ON_KEYS = [
  ...["FLUSHDB", "FLUSHALL", "DBSIZE", "SCAN 0", "KEYS *", "WATCH job", "GET job", "DEL job"],
  ...["EVAL return 0", "BLPOP list 1", "LOCK.RELEASE job me"],
];

/** Returns a connection of a tenant that holds the lock `job`. */
function setUp() {
  const cluster = new Cluster();
  const session = cluster.tenant("shop");
  cluster.run("SET job me", session);
  const send = (line: string): string => JSON.stringify(cluster.run(line, session));
  return { cluster, send };
}

suite("commands/refused-select", (test) => {
  test("commands on keys are rejected until a SELECT succeeds", () => {
    const { send } = setUp();
    for (const index of ["1", "16", "-1", "cache"]) {
      assert.match(send(`SELECT ${index}`), "ERR");
      for (const line of ON_KEYS) assert.match(send(line), REFUSED, line);
      for (const line of ["PING", "CLIENT SETNAME cache", "AUTH shop-user x"])
        assert.not.match(send(line), "error", line);
      assert.match(send("GET job"), REFUSED);
      send("SELECT 0");
      assert.is(send("GET job"), '"me"');
    }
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
    for (const start of ["MULTI,SELECT 1", "SELECT 1,MULTI"]) {
      const { send } = setUp();
      assert.match([...start.split(","), "FLUSHDB", "EXEC"].map(send).join(), REFUSED);
      assert.match(send("FLUSHDB"), REFUSED);
      send("SELECT 0");
      assert.is(send("GET job"), '"me"');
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

  test("a tenant whose record lacks the mark of release 0.14.0 is restricted too", () => {
    const { cluster, send } = setUp();
    const record = cluster.machine.inspect.tenant("shop") as Map<string, string>;
    assert.ok(record.delete("select"));
    send("SELECT 1");

    for (const line of ON_KEYS) assert.match(send(line), REFUSED, line);
  });

  test("a Redlock port is restricted too, and the default databases behave as in Redis", () => {
    const cluster = new Cluster();
    const [plain, redlock] = [fakeSession(), fakeSession({ db: DATABASES })];
    for (const session of [plain, redlock])
      assert.match(cluster.text("SELECT 99", session), "out of range");

    for (const line of ON_KEYS) assert.match(cluster.text(line, redlock), REFUSED, line);
    assert.is(cluster.text("FLUSHDB", plain), "OK");
    cluster.run("SELECT 0", redlock);
    assert.is(cluster.run("GET job", redlock), null);
  });
});
