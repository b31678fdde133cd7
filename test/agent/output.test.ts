/** The way of a stream's output from the node's outbox to the application. */
import * as assert from "uvu/assert";
import type { NodeFrame } from "../../src/agent/frames.ts";
import {
  decodeNodeFrame,
  FrameSplitter,
  PART_BYTES_MAX,
  REVISIONS,
  WINDOW_BYTES,
} from "../../src/agent/frames.ts";
import { StreamOutput } from "../../src/agent/stream-output.ts";
import { present } from "../../src/base/assert.ts";
import { AGENT_OUTPUT_BYTES_MAX } from "../../src/base/limits.ts";
import { StreamOutbox } from "../../src/server/streams/stream-outbox.ts";
import { suite } from "../support/suite.ts";

const ignore = (): void => undefined;

const LARGE = 1_000_000;

/** `usedBytes` is the memory that the agent's other streams use. The application reads nothing until `read`. */
function connected(revision: number, usedBytes = 0) {
  const inTransit: NodeFrame[] = [];
  const [sent, received]: [Uint8Array[], Uint8Array[]] = [[], []];
  const total = { bytes: usedBytes };
  let isReading = false;
  const outbox = new StreamOutbox({
    revision,
    send: (frame) => void inTransit.push(frame),
    sendEncoded: (frames) =>
      void new FrameSplitter(Infinity).push(
        frames,
        (body) => inTransit.push(present(decodeNodeFrame(body), "a valid frame")) > 0,
      ),
  });
  const write = (bytes: Uint8Array): boolean => (received.push(bytes), isReading);
  const output = new StreamOutput(
    { write, end: ignore, close: ignore, destroy: ignore, pause: ignore, resume: ignore },
    total,
  );
  const deliver = (most = Infinity): void => {
    for (let count = 0; count < most; count += 1) {
      assert.ok(outbox.credited(output.takeCredit()));
      const frame = inTransit.shift();
      if (frame?.kind === "part") output.addPart(frame.bytes);
      else if (frame?.kind === "out") output.complete(frame.bytes);
      else return;
    }
  };
  return {
    ...{ outbox, output, total, inTransit, deliver },
    receivedBytes: () => Buffer.concat(received).length,
    send: (length: number): void => {
      const bytes = Buffer.alloc(length, `reply ${sent.length}...`);
      sent.push(bytes);
      outbox.send({
        ...{ kind: "out", handle: 1, answered: 0, restart: 0, state: null, cursor: null },
        ...{ isResumable: true, isListening: false, bytes },
      });
    },
    read: (): void => {
      isReading = true;
      output.drained();
      deliver();
      assert.ok(Buffer.concat(received).equals(Buffer.concat(sent)));
      assert.equal([outbox.excessBytes, total.bytes, output.isInsideReply], [0, usedBytes, false]);
    },
  };
}

suite("agent: output", (test) => {
  for (const revision of Object.values(REVISIONS)) {
    test(`at revision ${revision}, output that the application does not read stays on the node`, () => {
      const stream = connected(revision);
      for (let count = 0; count < 1_000; count += 1) stream.send(1_024);
      stream.send(LARGE);
      stream.deliver();

      assert.equal(
        [stream.receivedBytes(), stream.outbox.excessBytes],
        [WINDOW_BYTES, 1_024_000 + LARGE - WINDOW_BYTES],
      );
      stream.read();
    });
  }

  test("a large reply puts one window on the link, and a move leaves nothing of it behind", () => {
    const stream = connected(REVISIONS.v0_13);
    stream.send(LARGE);
    assert.is(stream.inTransit.length, Math.ceil(WINDOW_BYTES / PART_BYTES_MAX));

    stream.deliver(10);
    stream.output.detach();
    assert.equal(
      [stream.receivedBytes(), stream.total.bytes, stream.output.isInsideReply],
      [0, 0, false],
    );
  });

  test("an agent that is short of memory takes a large reply only as the application reads it", () => {
    const stream = connected(REVISIONS.v0_13, AGENT_OUTPUT_BYTES_MAX);
    stream.send(LARGE);
    stream.deliver();

    assert.ok(
      stream.output.isInsideReply && stream.receivedBytes() < WINDOW_BYTES + PART_BYTES_MAX,
    );
    stream.read();
  });
});
