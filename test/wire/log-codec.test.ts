/** Encoding of log records and promises: round trips, every truncation, every bit flip and golden bytes. */
import * as assert from "uvu/assert";
import fc from "fast-check";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import type { AcceptedRecord, PromiseRecord } from "../../src/base/ports.ts";
import {
  decodePromise,
  decodeCommitRecord,
  writePromise,
  writeCommitRecord,
} from "../../src/wire/log-codec.ts";
import { golden, released } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { bitFlips, truncations } from "./damage.ts";

const record = fc.record(
  {
    group: fc.nat({ max: 4096 }),
    index: fc.maxSafeNat(),
    ballot: fc.maxSafeNat(),
    value: fc.uint8Array({ maxLength: 200 }),
  },
  { noNullPrototype: true },
);

const goldenRecords: readonly AcceptedRecord[] = [
  { group: 0, index: 1, ballot: 257, value: released("log-v1/entry") },
  { group: 7, index: 2 ** 40, ballot: 2 ** 53 - 1, value: Uint8Array.of(1, 2, 3) },
  { group: 7, index: 2 ** 40 + 1, ballot: 2 ** 53 - 1, value: new Uint8Array(0) },
];

const small: readonly AcceptedRecord[] = [
  { group: 3, index: 300, ballot: 257, value: Uint8Array.of(9, 8, 7) },
  { group: 0, index: 1, ballot: 257, value: new Uint8Array(0) },
];

function pack(sequence: number, records: readonly AcceptedRecord[]): Uint8Array {
  const writer = new ByteWriter(1);
  writeCommitRecord(writer, sequence, records);
  return writer.take();
}

function encodePromise(promise: PromiseRecord): Uint8Array {
  const writer = new ByteWriter(1);
  writePromise(writer, promise);
  return writer.take();
}

suite("wire/log-codec", (test) => {
  test("a batch of log records round-trips through its encoding", () => {
    fc.assert(
      fc.property(fc.maxSafeNat(), fc.array(record, { maxLength: 10 }), (sequence, records) => {
        assert.equal(decodeCommitRecord(pack(sequence, records)), { sequence, records });
      }),
      { numRuns: 300 },
    );
  });

  test("a promise round-trips through its encoding", () => {
    fc.assert(
      fc.property(fc.maxSafeNat(), fc.maxSafeNat(), (group, ballot) => {
        assert.equal(decodePromise(encodePromise({ group, ballot })), { group, ballot });
      }),
    );
  });

  test("a record batch that is truncated at any byte is rejected", () => {
    for (const part of truncations(pack(5, small))) {
      assert.type(decodeCommitRecord(part), "string");
    }
  });

  test("a record batch with any single bit flipped is rejected", () => {
    for (const [flipped, bit] of bitFlips(pack(5, small))) {
      assert.type(decodeCommitRecord(flipped), "string", `bit ${bit}`);
    }
  });

  test("a promise cut off or with any single bit flipped is refused", () => {
    const bytes = encodePromise({ group: 3, ballot: 70_000 });

    for (const part of truncations(bytes)) assert.type(decodePromise(part), "string");
    for (const [flipped, bit] of bitFlips(bytes)) {
      assert.type(decodePromise(flipped), "string", `bit ${bit}`);
    }
  });

  test("a damaged record is named by group and log index", () => {
    const bytes = pack(5, small).slice();
    bytes[bytes.indexOf(9)] = 10;

    assert.match(String(decodeCommitRecord(bytes)), /record 1 of 2 \(group 3, log index 300\)/);
  });

  test("a newer log format is rejected with an error that names its version", () => {
    const bytes = pack(5, small).slice();
    bytes[0] = 2;

    assert.match(String(decodeCommitRecord(bytes)), /format 2, .* reads 1/);
  });

  test("the encoding of a record batch does not depend on the bytes before it", () => {
    const writer = new ByteWriter(1);
    writer.u32(7);
    writeCommitRecord(writer, 5, small);

    assert.equal(writer.take().slice(4), pack(5, small));
  });

  test("a large record batch round-trips through its encoding", () => {
    const value = Uint8Array.from({ length: 300_000 }, (_, index) => index & 0xff);
    const records = [1, 2, 3].map((index) => ({ group: 1, index, ballot: 257, value }));

    assert.equal(decodeCommitRecord(pack(9, records).slice()), { sequence: 9, records });
    assert.equal(decodeCommitRecord(pack(10, small).slice()), { sequence: 10, records: small });
  });

  test("the golden record batch and promise of version 1 decode correctly, and encode to the same bytes", () => {
    const turn = golden("log-v1/turn", () => pack(2 ** 33, goldenRecords));
    const promise = golden("log-v1/promise", () => encodePromise({ group: 7, ballot: 65_793 }));

    assert.equal(decodeCommitRecord(turn), { sequence: 2 ** 33, records: goldenRecords });
    assert.equal(pack(2 ** 33, goldenRecords), turn);
    assert.equal(decodePromise(promise), { group: 7, ballot: 65_793 });
    assert.equal(encodePromise({ group: 7, ballot: 65_793 }), promise);
  });
});
