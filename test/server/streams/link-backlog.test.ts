/** The frames of a link share the node's time budget, and their wait counts towards the age limit. */
import * as assert from "uvu/assert";
import type { AgentFrame } from "../../../src/agent/frames.ts";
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

  test("a short burst is served completely", () => {
    const link = new SlowLink();
    link.send(...link.streams(acquisitions(200)));

    assert.equal(link.replies, Array<string>(200).fill("+OK"));
  });

  test("behind a second of frames, acquisitions are refused, but not releases or resent commands", () => {
    const link = new SlowLink();
    link.send(
      ...link.streams(acquisitions(600)),
      ...link.streams(["DEL k0"]),
      ...link.streams(acquisitions(1, "resent"), true),
    );

    const { replies } = link;
    assert.is(replies[200], "+OK");
    assert.match(replies[599] ?? "", REFUSED);
    assert.equal(replies.slice(600), [":1", "+OK"]);
  });

  test("an old stamp alone refuses nothing", () => {
    const node = new TestNode();
    const link = new SlowLink(node);
    node.pass(2_000);
    link.send(...link.streams(acquisitions(100)));

    assert.equal(link.replies, Array<string>(100).fill("+OK"));
  });

  test("the frames that precede the end of a link are still handled", () => {
    const node = new TestNode();
    const link = new SlowLink(node);
    link.sendAndEnd(...link.streams(acquisitions(50)));

    assert.ok(link.socket.destroyed);
    assert.is(node.run("EXISTS k0 k40").text, ":2\r\n");
  });
});
