/** Tests how a switch affects commands without receipts, client-side caching and timeouts, in virtual time. */
import * as assert from "uvu/assert";
import type { StreamHistory } from "../../../src/agent/frames.ts";
import { AGENT_PATIENCE_MS } from "../../../src/base/limits.ts";
import { CALL } from "../../sim/script-engine.ts";
import { suite } from "../../support/suite.ts";
import { OPEN, TestLink, TestNode } from "./test-node.ts";

const INVALIDATE_ALL = ">2\r\n$10\r\ninvalidate\r\n_\r\n";
const INVALIDATE_K = ">2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n";

/** Opens a stream whose commands another node has received `ageMs` ago. */
function resend(
  node: TestNode,
  commands: readonly string[],
  history: Partial<StreamHistory> = {},
  ageMs = 0,
): TestLink {
  const link = new TestLink(node);
  const data = link.data(...commands);
  const id = String(node.events.nowUs).padEnd(16, ".");
  link.send(
    {
      ...OPEN,
      id,
      resentThrough: data.bytes.length,
      history: { tiedThrough: 0, waitedMs: 0, attempt: 1, ...history },
    },
    { ...data, stamp: data.stamp - ageMs },
  );
  return link;
}

const tiesOf = (link: TestLink) => link.frames.filter((frame) => frame.kind === "tie");

suite("commands on a switched stream", (test) => {
  test("[S8] a command without a receipt, and those behind it, start only once the agent has agreed to stay", () => {
    const node = new TestNode();
    node.run("TENANT SET shop");
    for (const command of [
      ...["FLUSHDB", "FLUSHALL", "SCRIPT FLUSH", "ACL SETUSER ann", "PAXOS.GROUPS 1"],
      ...["TENANT CALL shop LOCK.BREAK k", "LOCK.CANCEL 0-1", "LOCK.TICKET 0-1", "LOCK.SESSION"],
      ...["LOCK.ACQUIRE m me 0 BIND", "CLIENT REPLY ON", "MONITOR"],
    ]) {
      const link = resend(node, ["PING", command, "ECHO behind"]);
      assert.is(link.text, "+PONG\r\n", command);

      link.send(...tiesOf(link));
      node.pass(100);
      assert.match(link.text, "behind", command);
      assert.not.match(link.text, "UNKNOWN", command);
    }
  });

  test("the forms of those commands that only report need no tie", () => {
    const reports = ["PAXOS.GROUPS", "PAXOS.STEPLIMIT", "ACL LOG", "TENANT CALL shop LOCK.INFO k"];
    const node = new TestNode();
    node.run("TENANT SET shop");
    const link = resend(node, [...reports, "ECHO behind"]);

    assert.match(link.text, "behind");
    assert.not.match(link.text, /^-/m);
  });

  test("[S8] a command that another node may have started never runs again", () => {
    const node = new TestNode();
    node.run("SET k 1");
    const history = { tiedThrough: 100 };
    const bound = resend(node, ["LOCK.ACQUIRE m me 0 BIND", "INCR k"], history);

    assert.equal([bound.text, bound.isStreamClosed], ["", true]);
    assert.match(resend(node, ["FLUSHDB", "INCR k"], history).text, /^-UNKNOWN.*\r\n:2\r\n$/);
  });

  test("[S8] a node asks again if it was frozen for so long that the agent may have left", () => {
    const node = new TestNode();
    node.run("SET k 1");
    const link = resend(node, ["FLUSHDB"]);
    node.freeze(AGENT_PATIENCE_MS);
    link.send(...tiesOf(link));
    node.pass(2 * AGENT_PATIENCE_MS);
    assert.is(node.run("EXISTS k").text, ":1\r\n");
    assert.is(tiesOf(link).length, 2);
  });

  test("[S8] only one node runs the administrative commands of a transaction", () => {
    const node = new TestNode();
    const commands = ["MULTI", "INCR k", "CONFIG SET timeout 77", "EXEC"];
    const switched = resend(node, commands, { tiedThrough: 100 });
    const link = resend(node, commands);
    assert.match(switched.text, /\*2\r\n:1\r\n-UNKNOWN.*\r\n$/);
    assert.not.match(node.run("CONFIG GET timeout").text, "77");

    link.send(...tiesOf(link));
    assert.match(link.text, /\*2\r\n:2\r\n\+OK\r\n$/);
    assert.equal(tiesOf(resend(node, ["MULTI", "PUBLISH c m", "FLUSHDB", "INFO", "EXEC"])), []);
  });

  test("[S10] the commands behind a login or an invalid SELECT start once the agent has its reply, even an error", () => {
    const node = new TestNode();
    const commands = ["AUTH ann wrong", "HELLO 4", "SELECT 99", "AUTH default any"];
    for (const [index, command] of commands.entries()) {
      const link = resend(node, [command, "INCR k"]);
      assert.equal([link.outputs.at(-1)?.endsWait, link.isStreamClosed], [true, false], command);
      assert.is(node.run("INCRBY k 0").text, `:${index}\r\n`, command);

      link.send({ kind: "end", handle: 1 });
      link.confirm();
      assert.match(link.text, `\n:${index + 1}\r\n`, command);
    }
  });

  test("[S1] a rejected login closes the connection if the commands behind it may have started without a name", () => {
    const link = resend(new TestNode(), ["AUTH ann wrong", "INCR k"], { tiedThrough: 100 });

    assert.match(link.text, /^-WRONGPASS.*\r\n$/);
    assert.ok(link.isStreamClosed);
  });

  test("[S1] the resent commands behind a rejected MULTI return UNKNOWN, and the connection continues", () => {
    const rejected = ["MULTI now", "SELECT 0", "INCR k", "EXEC"];
    const link = resend(new TestNode(), [...rejected, "MULTI", "INCR k"]);
    link.send({ ...link.data("INCR k", "EXEC", "INCR k"), answered: link.resumed().answered });

    assert.is(
      link.text.replace(/( .*)?\r\n/g, " "),
      "-ERR +OK -UNKNOWN -UNKNOWN +OK -UNKNOWN +QUEUED -EXECABORT :1 ",
    );
    assert.ok(link.outputs.at(-1)?.isResumable);
  });

  test("[S1] new commands do not run either until the agent has the rejection of a resent MULTI", () => {
    const node = new TestNode();
    const link = resend(node, ["MULTI now", "INCR k"]);
    link.send(link.data("INCR k"));

    assert.match(link.text, /^-ERR.*\r\n(-UNKNOWN.*\r\n){2}$/);
    assert.is(node.run("EXISTS k").text, ":0\r\n");
  });

  test("[S10] nothing runs behind a refused login or wait until the agent has its reply", () => {
    for (const command of ["AUTH default any", "BLPOP l 0"]) {
      const link = resend(new TestNode(), ["MULTI now", "PING"]);
      const { answered } = link.resumed();
      link.send(link.data(command), { ...link.data("INCR k"), answered });
      link.send({ ...link.data("INCR k"), answered: link.resumed().answered });

      assert.match(link.text, /-UNKNOWN.*\r\n:1\r\n$/, command);
    }
  });

  test("[S10] the barrier follows a transaction with a login or SELECT, and no later one", () => {
    for (const queued of ["AUTH ann wrong", "SELECT 1", "SELECT"]) {
      const link = resend(new TestNode(), ["MULTI", queued, "EXEC", "MULTI", "EXEC", "INCR k"]);
      assert.not.match(link.text, "*0", queued);

      link.confirm();
      assert.match(link.text, /\*0\r\n:1\r\n$/, queued);
    }
  });

  test("[S10] a client can write a long pipeline behind the barrier before it reads a reply", () => {
    const node = new TestNode();
    node.run(`SET v ${"x".repeat(25_000)}`);
    const link = resend(node, [...Array<string>(28).fill("GET v"), "AUTH default any"]);
    for (let count = 0; count < 100; count += 1) link.send(link.data(`ECHO ${"y".repeat(20_000)}`));

    const credits = link.frames.map((frame) => (frame.kind === "credit" ? frame.bytes : 0));
    assert.ok(credits.reduce((sum, bytes) => sum + bytes) > 1_900_000);
  });

  test("[S1] a resent write behind a SELECT that is now denied does not run in another database", () => {
    const node = new TestNode();
    assert.is(resend(node, ["SELECT 1", "INCR k"]).text, "+OK\r\n:1\r\n");
    node.run("ACL SETUSER default -select");
    const link = resend(node, ["SELECT 1", "INCR k"]);

    assert.match(link.text, /^-NOPERM.*\r\n-UNKNOWN.*\r\n$/);
    assert.equal([link.isStreamClosed, node.run("EXISTS k").text], [false, ":0\r\n"]);
  });

  test("[S1] a rejected SELECT or MULTI stops the resent write behind it although messages fill the output", () => {
    // Both amounts fill the agent's window, and the larger one also pauses the connection's input.
    for (const [redirect, messages] of [
      ["SELECT 1", 20],
      ["MULTI", 20],
      ["SELECT 1", 80],
    ] as const) {
      const node = new TestNode();
      const first = node.run("HELLO 3", "SUBSCRIBE c");
      const link = new TestLink(node);
      const data = link.data(redirect, "INCR k");
      const history = { tiedThrough: 0, waitedMs: 0, attempt: 1 };
      node.run("ACL SETUSER default -select -multi");
      link.send({ ...first.resumed(data.bytes.length), history });
      for (let count = 0; count < messages; count += 1) node.run(`PUBLISH c ${"x".repeat(25_000)}`);
      link.send(data);
      assert.not.match(link.text, "NOPERM", "the output is full");

      // The loop also visits the frames that each credit releases.
      for (const frame of link.frames) {
        if (frame.kind === "out" || frame.kind === "part")
          link.send({ kind: "credit", handle: 1, bytes: frame.bytes.length });
      }
      assert.match(link.text.slice(-500), /x\r\n-NOPERM.*\r\n-UNKNOWN.*\r\n$/, redirect);
      assert.equal([link.isStreamClosed, node.run("EXISTS k").text], [false, ":0\r\n"], redirect);
    }
  });

  test("[S1] new commands behind a rejected MULTI wait, because the next node could queue them", () => {
    const link = resend(new TestNode(), [""]);
    link.send(link.data("MULTI now", "INCR k"));
    assert.match(link.text, /^-ERR.*\r\n$/);

    link.confirm();
    assert.match(link.text, /\n:1\r\n$/);
  });

  test("a tied command runs although the application has closed its side", () => {
    const link = resend(new TestNode(), ["FLUSHDB"]);
    link.send({ kind: "end", handle: 1 }, ...tiesOf(link));

    assert.equal([link.text, link.isStreamClosed], ["+OK\r\n", true]);
  });

  test("a tie that the node has not requested closes the link", () => {
    const link = resend(new TestNode(), ["PING"]);
    link.send({ kind: "tie", handle: 1, offset: 6 });

    assert.ok(link.socket.destroyed);
  });

  test("[S5] OPTIN and OPTOUT continue after a switch, even directly after CLIENT CACHING", () => {
    for (const [before, after] of [
      [
        ["CLIENT TRACKING ON OPTIN", "CLIENT CACHING YES"],
        ["GET k", "GET l"],
      ],
      [["CLIENT TRACKING ON OPTOUT"], ["GET k", "CLIENT CACHING NO", "GET l"]],
    ] as const) {
      const node = new TestNode();
      const first = node.run("HELLO 3", ...before);
      const second = new TestLink(node);
      second.send(first.resumed(), second.data(...after));
      node.run("SET k 1", "SET l 1");

      assert.ok(first.outputs.at(-1)?.isResumable);
      assert.is(second.text.replace("+OK\r\n", ""), `${INVALIDATE_ALL}_\r\n_\r\n${INVALIDATE_K}`);
    }
  });

  test("[S5] a reply from a script's receipt is invalidated, because its keys are not tracked", () => {
    const node = new TestNode();
    const [first, second] = [new TestLink(node), new TestLink(node)];
    first.send(OPEN, first.data("HELLO 3", "CLIENT TRACKING ON OPTOUT"));
    first.confirm();
    const script = first.data(`EVAL "${CALL}" 1 k get k`);
    const open = first.resumed(script.bytes.length);
    first.send(script);
    second.send(open, script);

    assert.is(second.text, `${INVALIDATE_ALL}_\r\n${INVALIDATE_ALL}`);
  });

  test("a switch does not restart the timeout of a request", () => {
    const node = new TestNode(3);
    node.run("SET other 1");
    node.freezePeers(2_000);
    const late = resend(node, ["INCR k", "GET k"], { waitedMs: 4_000 }, 4_000);
    const wasQueued = resend(node, ["INCR l"], { waitedMs: 0 }, 4_000);
    node.pass(900);
    assert.is(late.text, "");
    node.pass(200);
    const expired = /^-UNKNOWN.*\r\n-TRYAGAIN.*\r\n$/;
    assert.match(late.text, expired);

    node.pass(4_000);
    assert.match(late.text, expired);
    assert.is(wasQueued.text, ":1\r\n");
    late.send(late.data("INCR l"));
    assert.match(late.text, /\n:2\r\n$/);
  });

  test("an overdue request still gets its result from a node that works", () => {
    assert.is(resend(new TestNode(), ["INCR k"], { waitedMs: 9_000 }, 9_000).text, ":1\r\n");
  });
});
