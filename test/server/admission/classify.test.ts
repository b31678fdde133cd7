/** Which commands may renew or release a lock. */
import * as assert from "uvu/assert";
import { planCommand } from "../../../src/commands/table.ts";
import { classOf } from "../../../src/server/admission/classify.ts";
import { words } from "../../commands/fakes.ts";
import { Cluster } from "../../commands/tenant-fixture.ts";
import { suite } from "../../support/suite.ts";

/** Each entry has the commands of one connection, of which the last one is checked. */
function assertAll(expected: string, entries: readonly string[]): void {
  const cluster = new Cluster();
  cluster.tenant("shop");
  for (const entry of entries) {
    const session = cluster.login("shop-user");
    const plans = entry
      .split("; ")
      .map((line) => planCommand(words(line), session, cluster.server));
    const plan = plans.at(-1) ?? assert.unreachable();
    assert.ok(plan && (plan.kind !== "reply" || /PING|SETNAME|MULTI/.test(entry)), entry);
    assert.is(classOf(plan, session), expected, entry);
  }
}

suite("server/classify", (test) => {
  test("renewals, releases and the commands that set up a connection are upkeep", () => {
    assertAll("upkeep", [
      ...["LOCK.RENEW k me 1000", "LOCK.RELEASE k me", "LOCK.SESSION", "LOCK.CANCEL 0-1"],
      ...["DEL k", "UNLINK k", "DELEX k IFEQ me", "DELIFEQ k me", "GETDEL k"],
      ...["PEXPIRE k 1000", "EXPIREAT k 1", "PERSIST k", "GETEX k PX 1000"],
      ...["SET k me IFEQ me PX 1000", "SET k me XX PX 1000"],
      ...["HDEL k me", "HGETDEL k FIELDS 1 me", "ZREM k me", "SREM k me", "LREM k 1 me"],
      ...["HPEXPIRE k 1000 FIELDS 1 me", "HGETEX k EX 1 FIELDS 1 me", "ZADD k XX 1 me"],
      ...["HSETEX k FXX EX 1 FIELDS 1 me 1", "UNSUBSCRIBE"],
      ...["PING", "CLIENT SETNAME me", "MULTI; DEL k"],
    ]);
  });

  test("scripts and transactions, which may be either, are ambiguous", () => {
    assertAll("ambiguous", [
      ...["EVAL return 0", `EVALSHA ${"a".repeat(40)} 0`, "SCRIPT LOAD return"],
      ...["WATCH k", "WATCH k; GET k", "MULTI; DEL k; EXEC"],
    ]);
  });

  test("a push that may return a permit is ambiguous, and any other is work", () => {
    assertAll("ambiguous", ["RPUSH k permit", "LPUSH k permit"]);
    assertAll("work", ["RPUSH k a b", `LPUSH k ${"x".repeat(65)}`]);
  });

  test("acquisitions and reads are work", () => {
    assertAll("work", [
      ...[
        "SET k me NX PX 1000",
        "SET k me",
        "LOCK.ACQUIRE k me 1000",
        "BLPOP k 1",
        "HSETNX k me 1",
      ],
      ...["HSETEX k FNX EX 1 FIELDS 1 me 1", "ZADD k 1 me", "HTTL k FIELDS 1 me", "GETEX k"],
      ...["GET k", "KEYS *", "LOCK.LIST", "EVAL_RO return 0", "PUBLISH c m", "SUBSCRIBE c"],
    ]);
  });
});
