/** Which replies to forwarded requests share a message. */
import * as assert from "uvu/assert";
import { PEER_BODY_SPLIT_BYTES } from "../../src/base/limits.ts";
import { LevelPin } from "../../src/group/level-pin.ts";
import type { ReplyAddress, Verdict } from "../../src/group/outbound.ts";
import { Outbound } from "../../src/group/outbound.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { decodePeerBody } from "../../src/wire/peer-codec.ts";
import type { PeerMessage } from "../../src/wire/peer-messages.ts";
import { batchLength } from "../../src/wire/peer-messages.ts";
import { suite } from "../support/suite.ts";

const ADDRESS: ReplyAddress = { origin: 2, group: 0, boot: 1, sequence: 1, attempt: 1 };
const VERDICT: Verdict = { outcome: "reply", leader: 1, reply: 1, bytes: 4 };

/** Returns the batch lengths of the messages in each body that is sent. */
function bodiesOf(queue: (outbound: Outbound) => void): number[][] {
  const bodies: number[][] = [];
  const transport = {
    isConnected: () => true,
    featureLevelOf: () => FEATURE_LEVEL,
    setPeers: () => undefined,
    send: (_: number, body: Uint8Array) =>
      bodies.push((decodePeerBody(body) as PeerMessage[]).map(batchLength)) > 0,
  };
  const pin = new LevelPin(() => FEATURE_LEVEL);
  const outbound = new Outbound({ transport, storage: { logEnd: 0 } }, pin, () => undefined);
  queue(outbound);
  outbound.flush();
  return bodies;
}

function afterFirst(change: Partial<ReplyAddress & Verdict>): number[][] {
  return bodiesOf((outbound) => {
    outbound.reply(ADDRESS, VERDICT);
    outbound.reply({ ...ADDRESS, sequence: 2, ...change }, { ...VERDICT, ...change });
  });
}

suite("group/outbound", (test) => {
  test("a reply joins the message of the previous sequence number", () => {
    assert.equal(afterFirst({}), [[2]]);
  });

  test("a reply joins no message with another header", () => {
    const changes = [
      ...[{ sequence: 1 }, { sequence: 3 }, { group: 1 }, { boot: 2 }, { attempt: 2 }],
      ...[{ leader: 3 }, { outcome: "refused" } as const],
    ];
    for (const change of changes)
      assert.equal(afterFirst(change), [[1, 1]], JSON.stringify(change));
    assert.equal(afterFirst({ origin: 3 }), [[1], [1]]);
  });

  test("a reply does not overtake another message", () => {
    const bodies = bodiesOf((outbound) => {
      outbound.reply(ADDRESS, VERDICT);
      outbound.add(ADDRESS.origin, { kind: "publish", channel: "c", message: "m" });
      outbound.reply({ ...ADDRESS, sequence: 2 }, VERDICT);
    });

    assert.equal(bodies, [[1, 1, 1]]);
  });

  test("a reply joins no message that a full body has already sent", () => {
    const bodies = bodiesOf((outbound) => {
      for (const [index, bytes] of [PEER_BODY_SPLIT_BYTES, 4, PEER_BODY_SPLIT_BYTES, 4].entries())
        outbound.reply({ ...ADDRESS, sequence: index + 1 }, { ...VERDICT, bytes });
    });

    assert.equal(bodies, [[1], [2], [1]]);
  });
});
