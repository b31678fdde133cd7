/** The way of a stream's output from the node's outbox to the application. */
import * as assert from "uvu/assert";
import type { NodeFrame, OutFrame } from "../../src/agent/frames.ts";
import { PART_BYTES_MAX, STATE_BYTES_MAX, WINDOW_BYTES } from "../../src/agent/frames.ts";
import { StreamOutput } from "../../src/agent/stream-output.ts";
import { AGENT_OUTPUT_BYTES_MAX } from "../../src/base/limits.ts";
import { StreamOutbox } from "../../src/server/streams/stream-outbox.ts";
import { suite } from "../support/suite.ts";

const ignore = (): void => undefined;

const LARGE = 1_000_000;

/** `usedBytes` is the memory that the agent's other streams use. The application reads nothing until `read`. */
function connected(usedBytes = 0) {
  const inTransit: NodeFrame[] = [];
  const [sent, received]: [Uint8Array[], Uint8Array[]] = [[], []];
  const total = { bytes: usedBytes };
  let isReading = false;
  const link = {
    isCongested: false,
    send: (frame: NodeFrame) => void inTransit.push(frame),
  };
  const outbox = new StreamOutbox(link);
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
    ...{ link, outbox, output, total, inTransit, deliver },
    receivedBytes: () => Buffer.concat(received).length,
    send: (length: number, more: Partial<OutFrame> = {}): void => {
      const bytes = Buffer.alloc(length, `reply ${sent.length}...`);
      sent.push(bytes);
      outbox.send({
        ...{ kind: "out", handle: 1, answered: 0, restart: 0, state: null, cursor: null },
        ...{ isResumable: true, isListening: false, bytes },
        ...more,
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
  test("output that the application does not read stays on the node", () => {
    const stream = connected();
    for (let count = 0; count < 1_000; count += 1) stream.send(1_024);
    stream.send(LARGE);
    stream.deliver();

    assert.equal(
      [stream.receivedBytes(), stream.outbox.excessBytes],
      [WINDOW_BYTES, 1_024_000 + LARGE - WINDOW_BYTES],
    );
    stream.read();
  });

  test("waiting replies share the latest state and cursor, which count as output", () => {
    const stream = connected();
    stream.send(WINDOW_BYTES);
    const [state, cursor] = [new Uint8Array(STATE_BYTES_MAX).fill(1), Uint8Array.of(2)];
    for (let count = 0; count < 1_000; count += 1)
      stream.send(35, { state: new Uint8Array(STATE_BYTES_MAX), cursor: Uint8Array.of(1) });
    stream.send(35, { state, cursor });
    stream.send(0, { answered: 7, isResumable: false });
    assert.is(stream.outbox.excessBytes, 1_001 * 35 + STATE_BYTES_MAX + 1);

    stream.inTransit.length = 0;
    stream.outbox.credited(WINDOW_BYTES);
    const [frame, ...others] = stream.inTransit as OutFrame[];
    assert.ok(frame?.state === state && frame.cursor === cursor);
    assert.equal([frame.answered, frame.isResumable, others], [7, false, []]);
  });

  test("states do not pile up in a link that the agent does not read", () => {
    const stream = connected();
    stream.link.isCongested = true;
    for (let count = 0; count < 100; count += 1) stream.send(5, { state: new Uint8Array(1_000) });
    assert.is(stream.inTransit.length, 0);

    stream.link.isCongested = false;
    stream.outbox.credited(0);
    assert.is(stream.inTransit.length, 1);
    stream.read();
  });

  test("a large reply puts one window on the link, and a switch leaves nothing of it behind", () => {
    const stream = connected();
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
    const stream = connected(AGENT_OUTPUT_BYTES_MAX);
    stream.send(LARGE);
    stream.deliver();

    assert.ok(
      stream.output.isInsideReply && stream.receivedBytes() < WINDOW_BYTES + PART_BYTES_MAX,
    );
    stream.read();
  });
});
