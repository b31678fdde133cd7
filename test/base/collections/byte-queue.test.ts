/** The byte queue, compared with a list of buffers. */
import * as assert from "uvu/assert";
import { ByteQueue } from "../../../src/base/collections/byte-queue.ts";
import { Prng } from "../../../src/base/prng.ts";
import { suite } from "../../support/suite.ts";

/** Buffer lengths: empty, small, and close to the size of one and of two chunks. */
const LENGTHS = [0, 1, 100, 8_192, 16_383, 16_384, 16_385, 40_000];

interface Stored {
  readonly position: number;
  readonly bytes: Buffer;
}

suite("base/byte-queue", (test) => {
  test("queues that share chunks return what was appended, and copies never change", () => {
    const prng = new Prng("byte queue");
    const models = [0, 1].map(() => ({ queue: new ByteQueue(), stored: [] as Stored[] }));
    const copies: (readonly [copy: Uint8Array, expected: Buffer])[] = [];
    for (let step = 0; step < 300; step++) {
      for (const { queue, stored } of models) {
        const bytes = Buffer.alloc(LENGTHS[prng.below(LENGTHS.length)] ?? 0, `${prng.below(1e6)},`);
        stored.push({ position: queue.append(bytes), bytes });
        if (prng.below(4) === 0) {
          stored.splice(0, prng.below(stored.length + 1));
          queue.discardBefore(stored[0]?.position ?? queue.end);
        }
        const one = stored[prng.below(stored.length + 1)];
        if (one !== undefined) copies.push([queue.read(one.position, one.bytes.length), one.bytes]);
      }
    }
    assert.ok(copies.length > 300);
    for (const [copy, expected] of copies) assert.ok(expected.equals(copy));
  });

  test("bytes that were discarded or never appended cannot be read", () => {
    const queue = new ByteQueue();
    queue.append(new Uint8Array(10));
    queue.discardBefore(4);
    assert.throws(() => queue.read(3, 1), /the bytes are in the queue/);
    assert.throws(() => queue.read(4, 7), /the bytes are in the queue/);
  });

  test("a queue of constant length allocates no more memory", () => {
    const queue = new ByteQueue();
    const bytes = new Uint8Array(100_000);
    const before = process.memoryUsage().arrayBuffers;
    for (let step = 0; step < 200; step++) queue.discardBefore(queue.append(bytes));
    assert.ok(process.memoryUsage().arrayBuffers - before < 1_000_000);
  });
});
