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
