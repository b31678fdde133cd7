/** The inputs of the two targets for link frames. */
import type { AgentFrame, NodeFrame } from "../../src/agent/frames.ts";
import { HEADER_BYTES, writeFrame } from "../../src/agent/frames.ts";
import { ByteWriter } from "../../src/base/encoding/bytes.ts";
import { joinParts, splitParts } from "./target.ts";

/** A part that starts with this byte is sent as it is, instead of as the body of a frame. */
const RAW = 0xff;

export function sampleOf(frames: readonly (AgentFrame | NodeFrame)[]): Buffer {
  const bodies = frames.map((frame) => {
    const writer = new ByteWriter();
    writeFrame(writer, frame);
    return writer.take().subarray(HEADER_BYTES);
  });
  return joinParts(bodies);
}

/** Returns the chunks that arrive on the link. */
export function chunksOf(input: Buffer): Buffer[] {
  return splitParts(input).map((part) => {
    if (part[0] === RAW) return part.subarray(1);
    const header = Buffer.alloc(HEADER_BYTES);
    header.writeUInt32LE(part.length);
    return Buffer.concat([header, part]);
  });
}
