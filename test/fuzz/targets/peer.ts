/**
 * What a node reads from a peer: the handshake, frames, and bodies with their entries, rows and reports. Each input is
 * read as all three. The messages are not executed, because a node must stop if its peers break the rules of Paxos.
 */
import fc from "fast-check";
import { assert } from "../../../src/base/assert.ts";
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import { PeerReports } from "../../../src/group/peer-reports.ts";
import { frameHeader, FrameReader } from "../../../src/transport/frame.ts";
import { HandshakeReader } from "../../../src/transport/handshake.ts";
import { decodePeerBody, encodePeerBody } from "../../../src/wire/peer-codec.ts";
import type { PeerMessage } from "../../../src/wire/peer-messages.ts";
import { decodeGroupMeta, decodeStateRow } from "../../../src/wire/state-codec.ts";
import { peerKinds, peerMessageOf } from "../../wire/peer-samples.ts";
import { fixedSamples } from "../checksums.ts";
import { readLogValue } from "../entries.ts";
import type { FuzzTarget } from "../target.ts";
import { goldenFiles } from "../target.ts";

function bodyOf(messages: readonly PeerMessage[]): Uint8Array {
  const writer = new ByteWriter();
  encodePeerBody(writer, messages);
  return writer.take();
}

function readBody(body: Uint8Array): void {
  const messages = decodePeerBody(body);
  if (typeof messages === "string") return;
  const again = decodePeerBody(bodyOf(messages));
  assert(typeof again !== "string", "a decoded body can be sent on");
  for (const message of messages) {
    if (message.kind === "admin") new PeerReports().received(2, message, 0);
    else if (message.kind === "paxos" && message.message.kind === "accept")
      readLogValue(message.message.value);
    else if (message.kind === "snapshot-chunk") {
      decodeGroupMeta(message.meta);
      for (const { bytes } of message.rows) decodeStateRow(bytes);
    }
  }
}

export const fuzz: FuzzTarget["fuzz"] = (input) => {
  readBody(input);
  const [handshakes, frames] = [new HandshakeReader(), new FrameReader()];
  const middle = input.length >> 1;
  for (const chunk of [input.subarray(0, middle), input.subarray(middle)]) {
    handshakes.push(chunk);
    while (handshakes.next().state === "message");
    frames.push(chunk);
    for (let body = frames.next(); body !== null; body = frames.next()) readBody(body);
  }
};

export const samples: FuzzTarget["samples"] = () => {
  const generated = peerKinds
    .flatMap((kind) => fc.sample(peerMessageOf(kind), { seed: 1, numRuns: 8 }))
    .map((message) => bodyOf([message]));
  const args = ["report", "health", "disk 1", "clients", "ready 1", "quarantined", "1,2"];
  const report = bodyOf([{ kind: "admin", id: 1, args }]);
  const framed = Buffer.concat([frameHeader(report), report]);
  return [...fixedSamples(goldenFiles(/^(peer|handshake)-/), fuzz), ...generated, framed];
};
