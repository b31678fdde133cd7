/** MULTI, EXEC, DISCARD and WATCH on one group, run through the command table. */
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { errorReply, NIL_ARRAY, OK, status } from "../../../src/base/reply.ts";
import { OPERATION_BYTES_MAX } from "../../../src/base/limits.ts";
import type { Plan } from "../../../src/commands/plan.ts";
import { planCommand } from "../../../src/commands/table.ts";
import { isWrite } from "../../../src/machine/operations/table.ts";
import { Rig } from "../../machine/machine-fixture.ts";
import { suite } from "../../support/suite.ts";
import { fakeServer, fakeSession, textOf, words } from "../fakes.ts";

const QUEUED = status("QUEUED");

/** One connection to one group. */
class Client {
  readonly session = fakeSession();
  readonly #server;
  readonly #rig: Rig;

  constructor(rig: Rig, groups = 1) {
    this.#rig = rig;
    this.#server = fakeServer({ groups });
  }

  send(line: string | readonly string[]): Reply {
    const args = typeof line === "string" ? words(line) : line;
    return this.#carryOut(planCommand(args, this.session, this.#server));
  }

  #carryOut(plan: Plan): Reply {
    if (plan.kind === "reply") return plan.reply;
    if (plan.kind === "alone") return this.#carryOut(plan.plan());
    if (plan.kind === "lock-wait") return this.#rig.apply(plan.operation);
    if (plan.kind !== "operation") throw new Error(`a plan to ${plan.kind}`);
    const { operation, finish = (reply) => reply } = plan;
    return finish(isWrite(operation) ? this.#rig.apply(operation) : this.#rig.read(operation));
  }
}

suite("commands/transaction", (test) => {
  test("EXEC runs all queued commands, and one failure does not affect the others", () => {
    const client = new Client(new Rig());

    assert.equal(client.send("MULTI"), OK);
    for (const line of ["SET k 1", "LPUSH k x", "INCR k", "SET k 2 NOSUCH", "GET k"]) {
      assert.equal(client.send(line), QUEUED);
    }
    const [set, push, ...rest] = client.send("EXEC") as readonly Reply[];

    assert.equal(set, OK);
    assert.match((push as { text: string }).text, /^WRONGTYPE /);
    assert.equal(rest, [2, errorReply("ERR syntax error"), "2"]);
    assert.equal(client.send("GET k"), "2");
  });

  test("EXEC runs nothing if a command was rejected while it was being queued", () => {
    const client = new Client(new Rig());
    client.send("MULTI");
    client.send("SET k 1");
    assert.match((client.send("NOSUCH") as { text: string }).text, /^ERR unknown command/);
    assert.equal(client.send("SET k 2"), QUEUED);

    assert.match((client.send("EXEC") as { text: string }).text, /^EXECABORT /);
    assert.is(client.send("GET k"), null);
    assert.match((client.send("EXEC") as { text: string }).text, /^ERR EXEC without MULTI/);
  });

  test("EXEC does nothing where others have written a watched key, even to the same value", () => {
    for (const line of ["SET k 1", "PEXPIRE k 5000", "DEL k", "APPEND k x"]) {
      const rig = new Rig();
      const [client, other] = [new Client(rig), new Client(rig)];
      other.send("SET k 1 PX 10000");
      assert.equal(client.send("WATCH k absent"), OK);
      rig.pass(1);
      other.send(line);
      client.send("MULTI");
      client.send("SET k mine");
      client.send("SELECT 3");

      assert.equal(client.send("EXEC"), NIL_ARRAY, line);
      assert.is(client.session.db, 0);
      client.send("MULTI");
      client.send("SET k mine");
      assert.equal(client.send("EXEC"), [OK]);
    }
  });

  test("a failed WATCH aborts EXEC, because a pipelining client sees the error too late", () => {
    const rig = new Rig();
    const client = new Client(rig);
    const long = Array.from({ length: 10 }, (_, index) => `${index}${"k".repeat(60_000)}`);
    for (const refused of [
      ["WATCH", ...long],
      ["WATCH", "k".repeat(65_537)],
    ]) {
      assert.match(String(textOf(client.send(refused))), /^LIMIT /);
      client.send("MULTI");
      client.send("SET k mine");
      assert.equal(client.send("EXEC"), NIL_ARRAY);
    }
    const plan = planCommand(["WATCH", "k"], client.session, fakeServer({ groups: 1 }));
    assert.is(plan.kind, "operation");
    if (plan.kind === "operation") plan.finish?.(errorReply("CLUSTERDOWN no leader"));
    client.send("MULTI");
    client.send("SET k mine");
    assert.equal(client.send("EXEC"), NIL_ARRAY);
    assert.is(client.send("GET k"), null);
  });

  test("reading a watched key changes nothing, and UNWATCH forgets it", () => {
    const rig = new Rig();
    const [client, other] = [new Client(rig), new Client(rig)];
    other.send("SET k 1");
    client.send("WATCH k");
    other.send("GET k");
    client.send("MULTI");
    client.send("GET k");
    assert.equal(client.send("EXEC"), ["1"]);
    client.send("WATCH k");
    other.send("SET k 2");
    assert.equal(client.send("UNWATCH"), OK);
    client.send("MULTI");
    client.send("GET k");
    assert.equal(client.send("EXEC"), ["2"]);
  });

  test("SELECT and other connection commands take effect in order during EXEC", () => {
    const client = new Client(new Rig());
    client.send("MULTI");
    for (const line of [
      "SET k zero",
      "SELECT 1",
      "SET k one",
      "CLIENT SETNAME me",
      "SUBSCRIBE c",
    ]) {
      assert.equal(client.send(line), QUEUED);
    }
    assert.is(client.session.name, "");

    const replies = client.send("EXEC") as readonly Reply[];

    assert.equal(replies.slice(0, 4), [OK, OK, OK, OK]);
    assert.match((replies[4] as { text: string }).text, /not allowed inside a transaction/);
    assert.equal([client.session.db, client.session.name], [1, "me"]);
    assert.is(client.send("GET k"), "one");
  });

  test("in a transaction, WAIT is ignored and BIND is rejected", () => {
    const rig = new Rig();
    const [client, other] = [new Client(rig), new Client(rig)];
    other.send("SET k other");
    client.send("MULTI");
    client.send("LOCK.ACQUIRE k me 1000 WAIT 5000");
    client.send("LOCK.ACQUIRE free me 1000 BIND");

    const [waited, bound] = client.send("EXEC") as readonly Reply[];

    assert.is(waited, null);
    assert.match((bound as { text: string }).text, /not allowed inside a transaction/);
  });

  test("a transaction above the size limit is rejected, and its memory is freed", () => {
    const client = new Client(new Rig());
    const value = "x".repeat(1024 * 1024);
    client.send("MULTI");
    const replies = Array.from({ length: OPERATION_BYTES_MAX / value.length }, () =>
      client.send(["SET", "k", value]),
    );

    assert.equal(replies.slice(0, -1), Array(replies.length - 1).fill(QUEUED));
    const reply = replies.at(-1);
    assert.match((reply as { text: string }).text, /^LIMIT a transaction/);
    assert.is(client.session.transaction?.bytes, 0);
    assert.match((client.send("EXEC") as { text: string }).text, /^EXECABORT /);
  });

  test("a new waiter does not trigger WATCH, but a reader's release does", () => {
    const rig = new Rig();
    const [client, other] = [new Client(rig), new Client(rig)];
    other.send("SET k me");
    client.send("WATCH k");
    other.send("LOCK.ACQUIRE k you 1000 WAIT 500");
    client.send("MULTI");
    client.send("DEL k");
    assert.equal(client.send("EXEC"), [1]);

    for (const owner of ["a", "b"]) other.send(`LOCK.ACQUIRE shared ${owner} 1000 SHARED`);
    client.send("WATCH shared");
    other.send("LOCK.RELEASE shared a");
    client.send("MULTI");
    client.send("DEL shared");
    assert.equal(client.send("EXEC"), NIL_ARRAY);
  });

  test("replies beyond the size limit become errors that say whether the command ran", () => {
    const client = new Client(new Rig());
    client.send(["SET", "k", "x".repeat(1024 * 1024)]);
    client.send("MULTI");
    for (let sent = 0; sent < 10; sent += 1) client.send("GET k");
    client.send("INCR n");
    client.send("GETDEL k");

    const replies = client.send("EXEC") as readonly Reply[];

    const texts = replies.map((reply) => (typeof reply === "string" ? "" : textOf(reply)));
    assert.equal(texts.slice(0, 7), Array(7).fill(""));
    assert.match(String(texts[7]), /^LIMIT not read, /);
    assert.match(String(texts[9]), /^LIMIT not read, /);
    assert.is(replies[10], 1);
    assert.match(String(texts[11]), /^LIMIT done, but not answered, /);
    assert.is(client.send("EXISTS k"), 0);
  });

  test("the size of watched keys and the number of queued commands are limited", () => {
    const client = new Client(new Rig());
    const keys = Array.from({ length: 10 }, (_, index) => `${index}${"k".repeat(60_000)}`);
    assert.match(String(textOf(client.send(["WATCH", ...keys]))), /^LIMIT a list of watched keys/);
    client.send("MULTI");
    for (let sent = 0; sent < 4096; sent += 1) client.send("PING");
    assert.match(String(textOf(client.send("PING"))), /^LIMIT a transaction has 4096 commands/);
  });

  test("CLIENT REPLY OFF and SCRIPT FLUSH return errors inside a transaction", () => {
    const client = new Client(new Rig());
    client.send("MULTI");
    client.send("CLIENT REPLY OFF");
    client.send("SCRIPT FLUSH");

    const replies = client.send("EXEC") as readonly Reply[];

    for (const reply of replies) assert.match(String(textOf(reply)), /not allowed inside/);
    assert.is(client.session.replyMode, "on");
  });

  test("DBSIZE in a transaction returns CROSSSLOT if there are several groups", () => {
    const client = new Client(new Rig(), 8);
    client.send("MULTI");
    client.send("DBSIZE");

    const [reply] = client.send("EXEC") as readonly Reply[];

    assert.match((reply as { text: string }).text, /^CROSSSLOT /);
  });
});
