/** Broadcasting published messages to other nodes, with links and ticks controlled by the test. */
import * as assert from "uvu/assert";
import { PUBLISHED_BYTES_PER_TICK_MAX, VALUE_BYTES_MAX } from "../../src/base/limits.ts";
import { Broadcast } from "../../src/router/broadcast.ts";
import type { PeerContext } from "../../src/group/context.ts";
import type { PeerMessage } from "../../src/wire/peer-messages.ts";
import { suite } from "../support/suite.ts";

interface Stage {
  readonly broadcast: Broadcast;
  readonly sent: (readonly [number, PeerMessage])[];
  readonly heard: (readonly [string, string])[];
  readonly linked: Set<number>;
  tick: number;
  wakes: number;
}

/** Node 2 of three. */
function stage(): Stage {
  const sent: (readonly [number, PeerMessage])[] = [];
  const heard: (readonly [string, string])[] = [];
  // A real transport has no link to its own node. This fake has one, to detect any attempt to use it.
  const linked = new Set([1, 2, 3]);
  const context = {
    self: 2,
    members: [{ id: 1 }, { id: 2 }, { id: 3 }],
    get tick() {
      return made.tick;
    },
    outbound: {
      isConnected: (to: number) => linked.has(to),
      add: (to: number, message: PeerMessage) => {
        sent.push([to, message]);
      },
    },
    wake: () => {
      made.wakes += 1;
    },
  };
  const broadcast = new Broadcast(
    context as unknown as PeerContext,
    (channel, message, sharded) => {
      heard.push([sharded ? `shard ${channel}` : channel, message]);
    },
  );
  const made: Stage = { broadcast, sent, heard, linked, tick: 1, wakes: 0 };
  return made;
}

suite("router/broadcast", (test) => {
  test("a message is sent once to every linked node, without delay", () => {
    const made = stage();
    assert.ok(made.broadcast.publish("c", "\xff"));
    const message = { kind: "publish", channel: "c", message: "\xff" } as const;
    assert.equal(made.sent, [
      [1, message],
      [3, message],
    ]);
    assert.is(made.wakes, 1);
    made.linked.delete(1);
    made.broadcast.publish("c", "\xff");
    assert.equal(made.sent.slice(2), [[3, message]]);
    assert.equal(made.heard, []);
  });

  test("a message from another node is delivered locally, and is not forwarded", () => {
    const { broadcast, heard, sent } = stage();
    broadcast.received({ kind: "publish", channel: "c", message: "m" });
    assert.equal(heard, [["c", "m"]]);
    assert.equal(sent, []);
  });

  test("a shard message goes to the other nodes, and arrives as a shard message", () => {
    const { broadcast, heard, sent } = stage();
    assert.ok(broadcast.publish("c", "m", true));
    const message = { kind: "shard-publish", channel: "c", message: "m" };
    assert.equal(sent, [
      [1, message],
      [3, message],
    ]);
    broadcast.received({ kind: "shard-publish", channel: "c", message: "m" });
    assert.equal(heard, [["shard c", "m"]]);
  });

  test("messages beyond the byte limit of a tick are rejected until the next tick", () => {
    const made = stage();
    const large = "x".repeat(VALUE_BYTES_MAX);
    let taken = 0;
    while (made.broadcast.publish("c", large)) taken += 1;
    assert.is(taken, Math.ceil(PUBLISHED_BYTES_PER_TICK_MAX / (2 * VALUE_BYTES_MAX)));
    assert.is(made.sent.length, 2 * taken);
    assert.not(made.broadcast.publish("c", ""));
    made.tick += 1;
    assert.ok(made.broadcast.publish("c", ""));
    // A node on its own sends nothing, however much is published.
    made.linked.clear();
    for (let count = 0; count < 100; count += 1) assert.ok(made.broadcast.publish("c", large));
  });
});
