/** The subscriptions in the state of a stream, and the work of encoding them. */
import * as assert from "uvu/assert";
import { STATE_BYTES_MAX } from "../../../src/agent/frames.ts";
import { ByteWriter } from "../../../src/base/encoding/bytes.ts";
import { Prng } from "../../../src/base/prng.ts";
import { PubSub } from "../../../src/server/messages/pubsub.ts";
import {
  BLOCK_NAMES_MAX,
  RecordedSubscriptions,
} from "../../../src/server/streams/recorded-subscriptions.ts";
import { decodeState } from "../../../src/server/streams/stream-state.ts";
import { suite } from "../../support/suite.ts";

import { TestLink, TestNode } from "./test-node.ts";

const channels = (count: number): string[] => Array.from({ length: count }, (_, at) => `ch:${at}`);

const commandsOf = (link: TestLink): unknown => decodeState(link.resumed().state)?.commands;

/** Counts how often `body` encodes a name of {@link channels}. */
function encodedNames(body: () => void): number {
  const { prototype } = ByteWriter;
  const text = Reflect.get(prototype, "text");
  let count = 0;
  prototype.text = function (value) {
    if (value.startsWith("ch:")) count += 1;
    return text.call(this, value);
  };
  try {
    body();
  } finally {
    prototype.text = text;
  }
  return count;
}

suite("the subscriptions of a stream", (test) => {
  test("a pipeline encodes each name once, and a single change only one block", () => {
    const link = new TestNode().run("PING");
    const names = channels(1_000);
    const send = (...commands: string[]) => encodedNames(() => link.send(link.data(...commands)));

    assert.is(send(...names.map((name) => `SUBSCRIBE ${name}`)), names.length);
    assert.ok(send("SUBSCRIBE ch:new") <= BLOCK_NAMES_MAX);
    assert.ok(send("UNSUBSCRIBE ch:0") <= BLOCK_NAMES_MAX);
    assert.equal(commandsOf(link), [["SUBSCRIBE", ...names.slice(1), "ch:new"]]);
  });

  test("a stream is resumable while its state fits and has no channel of the server", () => {
    const link = new TestNode().run(`SUBSCRIBE ${"a".repeat(30_000)}`);
    const isResumableAfter = (command: string): unknown => {
      link.send(link.data(command));
      return link.outputs.at(-1)?.isResumable;
    };
    isResumableAfter(`SUBSCRIBE ${"b".repeat(30_000)}`);
    const last = "c".repeat(STATE_BYTES_MAX - link.resumed().state.length - 2);
    const commands = [`${last}c`, "__k", last].flatMap((name) => [
      `SUBSCRIBE ${name}`,
      `UNSUBSCRIBE ${name}`,
    ]);

    assert.equal(commands.map(isResumableAfter), [false, true, false, true, true, true]);
    assert.ok(link.outputs.some(({ state }) => state?.length === STATE_BYTES_MAX));
  });

  test("a resumed stream keeps its earlier subscriptions in later states, until RESET", () => {
    const node = new TestNode();
    const first = node.run("SUBSCRIBE a b", "PSUBSCRIBE c*");
    const second = new TestLink(node);
    second.send(first.resumed(), second.data("UNSUBSCRIBE a"));
    assert.equal(commandsOf(second), [
      ["SUBSCRIBE", "b"],
      ["PSUBSCRIBE", "c*"],
    ]);

    second.send(second.data("RESET"));
    second.confirm();
    second.send(second.data("SUBSCRIBE d"));
    assert.equal(commandsOf(second), [["SUBSCRIBE", "d"]]);
  });

  test("the record has the subscriptions of its last update, in their order", () => {
    const [random, pubsub, names] = [new Prng("subscriptions"), new PubSub(), channels(300)];
    const session = { db: 0, channels: 0, patterns: 0, shardChannels: 0 };
    const subscriber = { session, push: () => undefined };
    const record = new RecordedSubscriptions(pubsub, subscriber);
    let expected: string[] = [];
    for (let step = 0; step < 3_000; step += 1) {
      const verb = random.chance(step % 1_000, 1_000) ? "unsubscribe" : "subscribe";
      pubsub.change({ kind: "subscription", verb, names: [random.pick(names)] }, subscriber);
      if (random.chance(1, 3)) {
        record.update();
        expected = [...(pubsub.subscriptionsOf(subscriber)?.channel ?? [])];
      }
      const writer = new ByteWriter();
      writer.varint(0);
      record.writeTo(writer);

      assert.is(decodeState(writer.written())?.commands[0]?.slice(1).join() ?? "", expected.join());
      assert.is(writer.length, 1 + record.bytes);
    }
  });
});
