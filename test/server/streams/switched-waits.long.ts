/** Waits on a stream that changes its link, in virtual time. */
import * as assert from "uvu/assert";
import type { AgentFrame } from "../../../src/agent/frames.ts";
import { RECEIPT_KEPT_MS, WAIT_SWITCH_GRACE_MS } from "../../../src/base/limits.ts";
import { suite } from "../../support/suite.ts";
import { OPEN, TestLink, TestNode } from "./test-node.ts";

const ACQUIRE = "LOCK.ACQUIRE k me 100000 WAIT 100000";
const POPPED = "*2\r\n$1\r\nl\r\n$1\r\nx\r\n";
const LEAVE = { kind: "leave", handle: 1 } as const;
const END = { kind: "end", handle: 1 } as const;

const historyOf = (attempt: number, waitedMs = 0) => ({
  tiedThrough: 0,
  waitedMs,
  attempt,
});

const stampOf = (node: TestNode): number => new TestLink(node).data().stamp;

/** Returns a function that sends the same commands on a new link with each call. Further frames follow at once. */
function copiesOf(node: TestNode, ...commands: readonly string[]) {
  const data = new TestLink(node).data(...commands);
  const sinceMs = node.events.nowMs;
  let attempt = 0;
  return (...frames: readonly AgentFrame[]): TestLink => {
    const link = new TestLink(node);
    const resentThrough = attempt === 0 ? 0 : data.bytes.length;
    const history = historyOf(attempt, Math.floor(node.events.nowMs - sinceMs));
    attempt += 1;
    link.send({ ...OPEN, resentThrough, history }, data, ...frames);
    return link;
  };
}

suite("waits on a switched stream", (test) => {
  test("every kind of wait continues on the next link, and takes effect once", () => {
    const [push, add] = ["RPUSH l x y", "ZADD l 1 x 2 y"];
    for (const [wait, wake, check] of [
      ...["BLPOP m l 0", "BRPOP l 0", "BLMPOP 0 1 l LEFT"].map((pop) => [pop, push, "LLEN l"]),
      ...["BLMOVE l m LEFT LEFT 0", "BRPOPLPUSH l m 0"].map((pop) => [pop, push, "LLEN m"]),
      ...["BZPOPMIN l 0", "BZPOPMAX l 0", "BZMPOP 0 1 l MIN"].map((pop) => [pop, add, "ZCARD l"]),
      ...["REENTRANT", "SHARED", "SEQ id 1"].map((more) => [
        `${ACQUIRE} ${more}`,
        "DEL k",
        "EXISTS k",
      ]),
      ["LOCK.ACQUIREALL 2 j k me 100000 WAIT 100000", "DEL k", "EXISTS j"],
    ] as [string, string, string][]) {
      const node = new TestNode();
      node.run("SET k other");
      const send = copiesOf(node, wait);
      const [first, second] = [send(), send()];
      first.send(LEAVE);
      node.pass(2 * WAIT_SWITCH_GRACE_MS);
      node.run(wake);
      const withoutLease = ({ text }: TestLink): string => text.replace(/:\d{5,}/, "");

      assert.match(second.text, /^[*$]\d/, wait);
      assert.is(withoutLease(send()), withoutLease(second), wait);
      assert.is(node.run(check).text, ":1\r\n", wait);
    }
  });

  test("[S10] the commands behind a long wait start only with a new stamp, and count as new", () => {
    const node = new TestNode();
    const send = copiesOf(node, "BLPOP l 0", "INCR n", "PUBLISH c m");
    send();
    node.run("INCR other");
    node.pass(2 * RECEIPT_KEPT_MS);
    node.run("RPUSH l x");
    const link = send();
    assert.equal([link.text, link.outputs.at(-1)?.endsWait], [POPPED, true]);
    assert.is(node.run("EXISTS n").text, ":0\r\n");

    link.send({ kind: "restamp", handle: 1, stamp: stampOf(node) });
    assert.is(link.text, `${POPPED}:1\r\n:0\r\n`);
  });

  test("[S10] a rejected wait also delays the commands behind it", () => {
    assert.match(copiesOf(new TestNode(), "BLPOP l never", "PING")().text, /^-ERR[^\n]*\n$/);
  });

  test("a new stamp without the end of a wait closes the link", () => {
    const link = copiesOf(new TestNode(), "BLPOP l 0")({ kind: "restamp", handle: 1, stamp: 1 });

    assert.ok(link.socket.destroyed);
  });

  test("a waiter gets nothing once its application or its agent has gone", () => {
    for (const isAgentGone of [false, true]) {
      const node = new TestNode();
      const link = copiesOf(node, "BLPOP l 0")();
      if (isAgentGone) node.frontEnd.process.post(0, () => link.socket.emit("end"));
      else link.send(END);
      node.pass(20);

      assert.is(node.run("RPUSH l x", "LLEN l").text, ":1\r\n:1\r\n");
    }
  });

  test("a pop keeps its turn while its stream switches", () => {
    for (const pop of ["BLPOP l 0", "BLMOVE l {l}taken LEFT LEFT 0"]) {
      const node = new TestNode();
      const send = copiesOf(node, pop);
      const first = send();
      const later = node.run(pop);
      first.send(LEAVE);
      node.run("RPUSH l x");
      node.pass(1_000);
      const second = send();
      node.pass(2 * WAIT_SWITCH_GRACE_MS);

      assert.equal([first.text, second.text.endsWith("x\r\n"), later.text], ["", true, ""], pop);
    }
  });

  test("a one-second signal reaches the next waiter if a switching stream never arrives", () => {
    for (let afterMs = 0; afterMs < 2 * WAIT_SWITCH_GRACE_MS; afterMs += 500) {
      const node = new TestNode();
      const first = copiesOf(node, "BLPOP l 0")();
      const later = node.run("BLPOP l 0");
      first.send(LEAVE);
      node.pass(afterMs);
      node.run("MULTI", "RPUSH l x", "PEXPIRE l 1000", "EXEC");
      node.pass(1_000);

      assert.is(later.text, POPPED, `after ${afterMs} ms`);
    }
  });

  test("[S9] a result that its node could not deliver is undone, unless a resend claims it", () => {
    for (const isResent of [false, true]) {
      for (const [command, check, kept] of [
        ["BLPOP l 0", "LLEN l", 0],
        [ACQUIRE, "EXISTS k", 1],
        ["LOCK.ACQUIRE k me 100000", "EXISTS k", 1],
      ] as const) {
        const node = new TestNode();
        node.run("RPUSH l x");
        const send = copiesOf(node, command);
        send(LEAVE);
        assert.is(node.run(check).text, `:${kept}\r\n`, command);
        if (isResent) assert.match(send().text, /^\*\d/, command);
        node.pass(2 * WAIT_SWITCH_GRACE_MS);

        assert.is(node.run(check).text, `:${isResent ? kept : 1 - kept}\r\n`, command);
      }
    }
  });

  test("a resent lock request that times out leaves no lock behind, and its client never sees one", () => {
    const node = new TestNode(3);
    node.run("SET other 1");
    const send = copiesOf(node, "LOCK.ACQUIRE k me 100000");
    send();
    node.pass(4_600);
    node.freezePeers(550);
    const link = send();
    while (link.text === "") node.pass(1);
    link.send(link.data("EXISTS k"));
    node.pass(1_000);

    assert.match(link.text, /^-UNKNOWN.*\r\n:0\r\n$/);
    assert.is(node.run("EXISTS k").text, ":0\r\n");
  });

  test("only its own connection downgrades an upgraded lock, even after a change of session", () => {
    const [exclusive, shared] = ["LOCK.ACQUIRE k me 100000", "LOCK.ACQUIRE k me 100000 SHARED"];
    for (const commands of [
      ["LOCK.SESSION", shared],
      ["LOCK.ACQUIRE j me 100000 BIND", shared],
      ["LOCK.ACQUIRE j me 100000 ASYNC", shared],
      ["AUTH ann secret", shared],
      [`${shared} BIND`],
    ]) {
      for (const isOwn of [true, false]) {
        const node = new TestNode();
        node.run("ACL SETUSER ann on >secret ~* +@all");
        const own = copiesOf(node, shared, exclusive)();
        const link = isOwn ? own : new TestLink(node);
        if (!isOwn) link.send({ ...OPEN, id: "x".repeat(16), history: historyOf(0) });
        link.send(link.data(...commands));
        link.confirm();

        assert.not.match(link.text, /^-/m, commands[0]);
        assert.match(node.run("LOCK.INFO k").text, isOwn ? "shared" : "exclusive", commands[0]);
      }
    }
  });

  test("CLIENT UNBLOCK ends a wait that has switched", () => {
    const node = new TestNode();
    node.run("SET k other");
    const send = copiesOf(node, "CLIENT ID", ACQUIRE);
    send();
    const link = send();
    node.run(`CLIENT UNBLOCK ${link.text.slice(1, -2)} ERROR`);

    assert.match(link.text, "-UNBLOCKED");
    assert.is(node.run("LOCK.QUEUE k").text, "*0\r\n");
  });

  test("a switch does not revive a wait that CLIENT UNBLOCK has ended", () => {
    for (const wait of [ACQUIRE, "BLPOP l 0"]) {
      for (const [how, reply] of [
        ["ERROR", /\n-UNBLOCKED/],
        ["TIMEOUT", /\n[*$]-1\r\n$/],
      ] as const) {
        const node = new TestNode();
        node.run("SET k other");
        const send = copiesOf(node, "CLIENT ID", wait);
        node.run(`CLIENT UNBLOCK ${send().text.slice(1, -2)} ${how}`);

        assert.match(send().text, reply, wait);
      }
    }
  });

  test("LOCK.WATCH keeps its deadline", () => {
    const node = new TestNode();
    const [, version] = /:(\d+)/.exec(node.run("LOCK.WATCH k 0").text) ?? [];
    const send = copiesOf(node, `LOCK.WATCH k ${version} WAIT 3000`);
    send();
    node.pass(2_000);
    const link = send();
    node.pass(800);
    assert.is(link.text, "");
    node.pass(300);
    assert.match(link.text, /^[*$]-1\r\n$/);
  });

  test("a RESP3 connection learns of a lost lock after a switch", () => {
    const node = new TestNode();
    const [first, second] = [copiesOf(node, "HELLO 3", ACQUIRE)(), new TestLink(node)];
    first.confirm();
    first.send(LEAVE);
    second.send({ ...first.resumed(), history: historyOf(1) });
    node.run("LOCK.BREAK k");

    assert.ok(first.outputs.at(-1)?.isListening);
    assert.match(second.text, "lock-lost");
  });

  test("a graceful stop gives no waiter an error, even one that cannot switch", () => {
    for (const wait of ["BLPOP l 0", ACQUIRE, `${ACQUIRE} BIND`, "LOCK.WATCH k 999999"]) {
      const node = new TestNode();
      node.run("SET k other");
      const [link, ofOldAgent] = [copiesOf(node, "PING", wait)(), node.run("PING", wait)];
      link.send(...link.frames.filter((frame) => frame.kind === "tie"));
      node.frontEnd.stopGracefully();
      node.pass(200);

      for (const { text, isStreamClosed } of [link, ofOldAgent])
        assert.equal([text, isStreamClosed], ["+PONG\r\n", true], wait);
      assert.is(link.outputs.at(-1)?.isResumable, !wait.endsWith("BIND"), wait);
    }
  });
});
