/** Encoding of the data directory's own metadata: round trips, corruption and golden bytes. */
import * as assert from "uvu/assert";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import {
  decodeCounter,
  decodeCheckpoint,
  decodeDropMark,
  decodeFolderMeta,
  decodeLogHead,
  decodePeer,
  encodeCounter,
  encodeDropMark,
  encodeFolderMeta,
  encodeLogHead,
  encodePeer,
  writeCheckpointHead,
  type CheckpointHead,
} from "../../src/storage/format.ts";
import { golden, released } from "../support/golden.ts";
import { suite } from "../support/suite.ts";
import { bitFlips, truncations } from "../wire/damage.ts";
import { META } from "./support.ts";

function encodeCheckpoint(head: CheckpointHead, meta: Uint8Array): Uint8Array {
  const writer = new ByteWriter();
  writeCheckpointHead(writer, head);
  writer.bytes(meta);
  return writer.take();
}

suite("storage/format", (test) => {
  test("a directory's identity round-trips, and is rejected if truncated or corrupted", () => {
    const bytes = encodeFolderMeta(META);

    assert.equal(decodeFolderMeta(bytes), { kind: "meta", meta: META });
    for (const part of truncations(bytes)) assert.is(decodeFolderMeta(part), null);
    for (const [flipped, bit] of bitFlips(bytes)) {
      assert.is.not(decodeFolderMeta(flipped)?.kind, "meta", `bit ${bit}`);
    }
  });

  test("a newer format is recognised by its number alone", () => {
    assert.equal(decodeFolderMeta(Uint8Array.of(6, 255, 255)), { kind: "newer", format: 6 });
  });

  test("directory metadata round-trips, and is rejected if truncated or corrupted", () => {
    const check = <T>(
      value: T,
      encode: (value: T) => Uint8Array,
      decode: (bytes: Uint8Array) => T | null,
    ): void => {
      const bytes = encode(value);
      assert.equal(decode(bytes), value);
      for (const part of truncations(bytes)) assert.is(decode(part), null);
      for (const [flipped, bit] of bitFlips(bytes)) assert.is(decode(flipped), null, `bit ${bit}`);
    };
    check(1_000, encodeCounter, decodeCounter);
    check(
      { firstSegment: 3, firstSequence: 1_000, lastSequence: 2 ** 40 },
      encodeLogHead,
      decodeLogHead,
    );
    check({ node: 300, incarnation: "00ff", boot: 300, session: "ff" }, encodePeer, decodePeer);
    check({ group: 300, promised: 513, through: 2 ** 40 }, encodeDropMark, decodeDropMark);
  });

  test("a checkpoint round-trips, and a flipped bit in its header is detected", () => {
    const head = { group: 3, appliedIndex: 2 ** 40, cutThrough: 2 ** 40 - 1, side: 1 as const };
    const meta = Uint8Array.of(1, 2, 3);
    const bytes = encodeCheckpoint(head, meta);

    assert.equal(decodeCheckpoint(bytes)?.head, head);
    assert.equal(Uint8Array.from(decodeCheckpoint(bytes)?.meta ?? []), meta);
    for (const [flipped, bit] of bitFlips(bytes)) {
      if (bit < (bytes.length - meta.length) * 8) assert.is(decodeCheckpoint(flipped), null);
    }
  });

  test("format 5 has its golden bytes", () => {
    const mark = { group: 2, promised: 70_001, through: 1_000_000 };
    const markBytes = golden("folder-v5/drop-mark", () => encodeDropMark(mark));
    const metaBytes = golden("folder-v5/meta", () => encodeFolderMeta(META, true));

    assert.equal(decodeDropMark(markBytes), mark);
    assert.equal(encodeDropMark(mark), markBytes);
    assert.equal(decodeFolderMeta(metaBytes), { kind: "meta", meta: META });
    assert.equal(encodeFolderMeta(META, true), metaBytes);
  });

  test("the unreleased format 1 is recognised by its number", () => {
    assert.equal(decodeFolderMeta(released("folder-v1/meta")), { kind: "older", format: 1 });
    assert.is(decodeCheckpoint(released("folder-v1/checkpoint")), null);
  });

  test("the golden values of formats 2 to 4 decode correctly, and encode to the same bytes", () => {
    const head = { group: 2, appliedIndex: 1_000_000, cutThrough: 999_000, side: 1 as const };
    const same = <T>(
      name: string,
      value: T,
      encode: (value: T) => Uint8Array,
      decode: (bytes: Uint8Array) => unknown,
    ): void => {
      const bytes = golden(`folder-v2/${name}`, () => encode(value));
      assert.equal(decode(bytes), value);
      assert.equal(encode(value), bytes);
    };
    const members = { ...META, initialMembers: "1=a.example:7379,2=b.example:7379" };

    assert.equal(decodeFolderMeta(released("folder-v2/meta")), { kind: "meta", meta: members });
    assert.equal(decodeFolderMeta(released("folder-v3/meta")), { kind: "meta", meta: members });
    const meta = golden("folder-v4/meta", () => encodeFolderMeta(members));
    assert.equal(decodeFolderMeta(meta), { kind: "meta", meta: members });
    assert.equal(encodeFolderMeta(members), meta);
    same("boot", 1_000, encodeCounter, decodeCounter);
    same(
      "log",
      { firstSegment: 3, firstSequence: 1_000, lastSequence: 2_000 },
      encodeLogHead,
      decodeLogHead,
    );
    const start = { incarnation: "fedcba9876543210", boot: 1_000, session: "0123456789abcdef" };
    same("peer-start", { node: 2, ...start }, encodePeer, decodePeer);
    assert.equal(
      decodePeer(released("folder-v2/peer")),
      { node: 2, incarnation: start.incarnation, boot: 0, session: "" },
      "a value of the first builds, without the start",
    );
    const checkpoint = golden("folder-v2/checkpoint", () =>
      encodeCheckpoint(head, Uint8Array.of(9)),
    );
    assert.equal(decodeCheckpoint(checkpoint)?.head, head);
    assert.equal(encodeCheckpoint(head, Uint8Array.of(9)), checkpoint);
  });
});
