/** The frames of a link share the node's time budget, and their wait counts towards the age limit. */
import * as assert from "uvu/assert";
import type { AgentFrame } from "../../../src/agent/frames.ts";
import { Stream } from "../../../src/server/streams/stream.ts";
import { suite } from "../../support/suite.ts";
import { OPEN, TestLink, TestNode } from "./test-node.ts";

const REFUSED = /^-TRYAGAIN this node is overloaded/;

/** A link to a node whose cluster has settled, and on which each frame and each command takes a millisecond. */
class SlowLink extends TestLink {
  #handle = 0;

  constructor(node = new TestNode()) {
    node.pass(4_000);
    node.slowDownClientWork(1);
    super(node);
  }

  /** Returns the frames of new streams, with one command each. */
  streams(commands: readonly string[], isResent = false): AgentFrame[] {
    return commands.flatMap((command) => {
      const handle = (this.#handle += 1);
      const data = { ...this.data(command), handle };
      const resentThrough = isResent ? data.bytes.length : 0;
      return [{ ...OPEN, handle, id: String(handle).padEnd(16, "."), resentThrough }, data];
    });
  }

  /** The position of a stream's first reply among all replies. */
  rankOf(handle: number): number {
    return this.outputs.findIndex((frame) => frame.handle === handle);
  }

  get replies(): string[] {
    const outputs = this.outputs.toSorted((one, other) => one.handle - other.handle);
    return outputs.map(({ bytes }) => Buffer.from(bytes).toString("latin1").trim());
  }
}

function acquisitions(count: number, prefix = "k"): string[] {
  return Array.from({ length: count }, (_, at) => `SET ${prefix}${at} me NX`);
}

suite("server/streams/link-backlog", (test) => {
  test("a probe, the log and the replies do not wait until all streams are open", () => {
    const link = new SlowLink();
    const before = link.frames.length;
    link.send(...link.streams(Array<string>(200).fill("PING")), { kind: "probe", isUrgent: true });

    const frames = link.frames.slice(before);
    const answer = frames.findIndex((frame) => frame.kind === "status" && frame.isReply);
    assert.ok(answer >= 0 && answer < 20, `frame ${answer}`);
    assert.equal(link.replies, Array<string>(200).fill("+PONG"));
    assert.ok(link.writes > 10, `${link.writes} writes`);
  });

  test("a burst that nothing follows is served completely, however long it takes", () => {
    const link = new SlowLink();
    link.send(...link.streams(acquisitions(900)));

    assert.equal(link.replies, Array<string>(900).fill("+OK"));
  });

  test("behind a second of input, acquisitions are refused, but not releases or resent commands", () => {
    const link = new SlowLink();
    link.followUp = () => (link.outputs.length < 600 ? link.streams(["PING"]) : []);
    link.send(
      ...link.streams(acquisitions(600)),
      ...link.streams(["DEL k0"]),
      ...link.streams(acquisitions(1, "resent"), true),
    );

    const { replies } = link;
    assert.is(replies[200], "+OK");
    assert.match(replies[599] ?? "", REFUSED);
    assert.equal(replies.slice(600, 602), [":1", "+OK"]);
  });

  test("a link that stays behind still has some of its acquisitions served", () => {
    const link = new SlowLink();
    link.followUp = () => (link.outputs.length < 600 ? link.streams(["PING"]) : []);
    link.send(...link.streams(acquisitions(600)));

    const { replies } = link;
    const firstRefusal = replies.findIndex((reply) => REFUSED.test(reply));
    const late = replies.slice(firstRefusal, 600);
    const served = late.filter((reply) => reply === "+OK").length;
    assert.ok(served >= late.length / 20 && served <= late.length / 4, `${served}, ${late.length}`);
  });

  test("a holder's stream overtakes the others, but a poller's does not", () => {
    const node = new TestNode();
    node.run("SET a me NX", "SET b me NX", "SET c me NX");
    const link = new SlowLink(node);
    const holders = ["SET a me IFEQ me PX 9000", "GET b", "DEL c"];
    const others = ["SET a you NX", "SET a you IFEQ you PX 9000", "DEL free"];
    link.send(...link.streams([...acquisitions(200), ...holders, ...others]));

    const isEarly = [201, 202, 203, 204, 205, 206].map((handle) => link.rankOf(handle) < 50);
    assert.equal(isEarly, [true, true, true, false, false, false]);
  });

  test("a stream that overtakes keeps its own order, also if a command spans frames", () => {
    const node = new TestNode();
    node.run("SET a me NX");
    const link = new SlowLink(node);
    const part = (text: string): AgentFrame => ({
      ...link.data(),
      handle: 201,
      bytes: Buffer.from(text),
    });
    link.send(
      ...link.streams([...acquisitions(200), "EXISTS a"]),
      ...["*2\r\n$3\r\nDE", "L\r\n$1\r\na\r\n", "EXISTS a\r\n"].map(part),
    );

    assert.ok(link.rankOf(201) < 50);
    assert.is(link.replies.slice(200).join("\r\n"), ":1\r\n:1\r\n:0");
  });

  test("a stream's input does not overtake its restamp", () => {
    const node = new TestNode();
    node.run("SET a me NX", "RPUSH jobs one");
    const link = new SlowLink(node);
    link.send(...link.streams(["BLPOP jobs 0"]));
    const { stamp } = link.data();
    const answered = link.outputs.at(-1)?.answered ?? 0;
    const release = { ...link.data("DEL a"), answered };
    link.send(...link.streams(acquisitions(200)), { kind: "restamp", handle: 1, stamp }, release);

    assert.not.ok(link.socket.destroyed);
    assert.is(node.run("EXISTS a").text, ":0\r\n");
  });

  test("many holders do not starve the other streams", () => {
    const node = new TestNode();
    node.run("SET a me NX");
    const link = new SlowLink(node);
    const repeated = (command: string, count: number) => Array<string>(count).fill(command);
    link.send(...link.streams([...repeated("PING", 60), ...repeated("GET a", 400)]));

    assert.ok(link.rankOf(60) > 100 && link.rankOf(60) < 350, `reply ${link.rankOf(60)}`);
  });

  test("a handle that is out of order closes the link, also in a backlog", () => {
    for (const wrong of ["open", "data"] as const) {
      const link = new SlowLink();
      const frame =
        wrong === "open" ? { ...OPEN, handle: 50 } : { ...link.data("PING"), handle: 51 };
      link.send(...link.streams(acquisitions(50)), frame, ...link.streams(["PING"]));

      assert.ok(link.socket.destroyed, wrong);
    }
  });

  test("an old stamp alone refuses nothing", () => {
    const node = new TestNode();
    const link = new SlowLink(node);
    node.pass(2_000);
    link.send(...link.streams(acquisitions(100)));

    assert.equal(link.replies, Array<string>(100).fill("+OK"));
  });

  test("the waiting commands of a stream that has left never run", () => {
    const node = new TestNode();
    const link = new SlowLink(node);
    link.send(...link.streams(acquisitions(50)), { kind: "leave", handle: 49 });

    assert.is(node.run("EXISTS k48", "EXISTS k49").text, ":0\r\n:1\r\n");
    assert.not.ok(link.socket.destroyed);
  });

  test("a client that closes right after sending has its waiting command run", () => {
    const node = new TestNode();
    const link = new SlowLink(node);
    link.send(...link.streams(acquisitions(200)), { kind: "end", handle: 200 });

    assert.is(link.replies[199], "+OK");
    assert.ok(link.rankOf(200) < 50);
  });

  test("the waiting commands of clients that closed during a pause never run", () => {
    const node = new TestNode(3);
    const link = new SlowLink(node);
    const open = link.streams(["PING", "PING"]);
    link.send(...open);
    const write = (handle: number): AgentFrame => ({ ...link.data(`SET late${handle} 1`), handle });
    node.freeze(1_000);
    link.send(
      ...[write(1), ...link.streams(acquisitions(200)), write(2)],
      ...link.streams(["SET late203 1"]),
      ...[1, 2, 203].map((handle) => ({ kind: "end", handle }) as const),
    );
    node.pass(3_000);

    const check = node.run("EXISTS late1 late2 late203", "EXISTS k199");
    node.pass(500);
    assert.is(check.text, ":0\r\n:1\r\n");
    const closed = link.frames.flatMap((frame) => (frame.kind === "close" ? frame.handle : []));
    assert.equal(new Set(closed), new Set([1, 2, 203]));
  });

  test("a departure does not pass the confirmation of a delivery", () => {
    const node = new TestNode();
    const link = new SlowLink(node);
    node.run("RPUSH jobs one");
    link.send(...link.streams(["BLPOP jobs 0"]));
    const echo = link.frames.filter((frame) => frame.kind === "tie");
    const all = [...node.frontEnd.server.connections()];
    const stream = all.find(({ session }) => session.lastCommand === "blpop")?.stream;
    assert.ok(stream instanceof Stream);
    let confirmed = 0;
    const { ties } = stream;
    const confirm = ties.confirmed.bind(ties);
    ties.confirmed = (offset) => ((confirmed += 1), confirm(offset));
    link.send(...link.streams(acquisitions(50)), ...echo, { kind: "leave", handle: 1 });

    assert.is(confirmed, 1);
  });

  test("a link that has ended does not run its commands late", () => {
    const node = new TestNode();
    const link = new SlowLink(node);
    link.sendAndEnd(...link.streams(acquisitions(200)));

    assert.ok(link.socket.destroyed);
    assert.is(node.run("EXISTS k199").text, ":0\r\n");
  });

  test("the frames that precede the end of a link are still handled", () => {
    const node = new TestNode();
    const link = new SlowLink(node);
    link.sendAndEnd(...link.streams(acquisitions(50)));

    assert.ok(link.socket.destroyed);
    assert.is(node.run("EXISTS k0 k40").text, ":2\r\n");
  });
});
