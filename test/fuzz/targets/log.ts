/** Log segments and their entries. Each input is read as both. */
import fc from "fast-check";
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import { encodeMembers } from "../../../src/paxos/members.ts";
import {
  readSegment,
  SEGMENT_HEAD_BYTES,
  verifyFrame,
  writeFrame,
  writeSegmentHead,
} from "../../../src/storage/log-segment.ts";
import { encodeEntry } from "../../../src/wire/entry-codec.ts";
import { entry } from "../../wire/samples.ts";
import { fixedSamples } from "../checksums.ts";
import { readLogValue } from "../entries.ts";
import type { FuzzTarget } from "../target.ts";
import { goldenFiles } from "../target.ts";

const PLACE = { seed: 0, segment: 1 };

export const fuzz: FuzzTarget["fuzz"] = (input) => {
  readLogValue(input);
  // A segment ends with the zeros that it was created with.
  const bytes = Buffer.concat([input, Buffer.alloc(1024)]);
  readSegment({ ...PLACE, bytes, sequence: 1 }, ({ records }) => {
    for (const { value } of records) readLogValue(value);
  });
  verifyFrame(bytes.subarray(SEGMENT_HEAD_BYTES), { ...PLACE, position: SEGMENT_HEAD_BYTES });
};

function segmentOf(values: readonly Uint8Array[]): Uint8Array {
  const writer = new ByteWriter();
  writeSegmentHead(writer, PLACE.segment);
  for (const [at, value] of values.entries()) {
    const records = [{ group: at, index: at + 1, ballot: 257, value }];
    const content = { sequence: at + 1, records, promises: [{ group: at, ballot: 257 }] };
    writeFrame(writer, { ...PLACE, position: writer.length }, content);
  }
  return writer.take();
}

export const samples: FuzzTarget["samples"] = () => {
  const released = fixedSamples(goldenFiles(/^(log-v|receipts|named-waits|numbered)/), fuzz);
  const generated = fc.sample(entry, { seed: 1, numRuns: 100 }).map(encodeEntry);
  const members = encodeMembers([{ id: 1, voter: true, address: "node:7000" }]);
  const segments = generated.slice(0, 10).map((value) => segmentOf([members, value]));
  return [...released, ...generated, ...segments];
};
