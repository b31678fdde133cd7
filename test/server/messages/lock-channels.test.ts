/** Lock events are published as channel messages. The test supplies the events. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import type { LockEvent } from "../../../src/machine/events.ts";
import {
  LockChannels,
  lockMessage,
  mayMatchLocks,
} from "../../../src/server/messages/lock-channels.ts";
import type { Frame, Subscriber } from "../../../src/server/messages/subscriber.ts";
import { PubSub } from "../../../src/server/messages/pubsub.ts";
import { suite } from "../../support/suite.ts";
import { lockEvent } from "../../support/events.ts";
import { Subscriptions } from "../../../src/group/subscriptions.ts";

interface Stage {
  readonly pubsub: PubSub;
  readonly subscriber: Subscriber;
  readonly heard: (readonly Reply[])[];
  readonly table: Subscriptions;
  emit(...events: readonly LockEvent[]): void;
  join(kind: "channel" | "pattern", ...names: readonly string[]): void;
  leave(kind: "channel" | "pattern", ...names: readonly string[]): void;
}

function stage(): Stage {
  const pubsub = new PubSub();
  const table = new Subscriptions();
  new LockChannels(pubsub, table);
  const heard: (readonly Reply[])[] = [];
  const subscriber: Subscriber = {
    session: { db: 0, channels: 0, patterns: 0, shardChannels: 0 },
    push: (frame: Frame) => {
      heard.push(frame.reply.items);
    },
  };
  return {
    pubsub,
    subscriber,
    heard,
    table,
    emit: (...events) => {
      table.deliver("notify", events);
    },
    join: (kind, ...names) => {
      const verb = kind === "channel" ? "subscribe" : "psubscribe";
      pubsub.change({ kind: "subscription", verb, names }, subscriber);
    },
    leave: (kind, ...names) => {
      const verb = kind === "channel" ? "unsubscribe" : "punsubscribe";
      pubsub.change({ kind: "subscription", verb, names }, subscriber);
    },
  };
}

suite("server/lock-channels", (test) => {
  test("an event is published on the channel of its lock and database", () => {
    const { join, emit, heard } = stage();
    join("channel", "__lock@0__:k");
    join("pattern", "__lock@*__:or*");

    emit(lockEvent());
    emit(lockEvent({ db: 1 }));
    emit(lockEvent({ db: 15, key: "orders\xff", kind: "released" }));

    assert.equal(heard, [
      ["message", "__lock@0__:k", '{"event":"acquired","owner":"me","token":"12","slot":34}'],
      [
        "pmessage",
        "__lock@*__:or*",
        "__lock@15__:orders\xff",
        '{"event":"released","owner":"me","token":"12","slot":34}',
      ],
    ]);
  });

  test("events of several keys arrive in log order, once per Pub/Sub subscription", () => {
    const { join, emit, heard } = stage();
    join("channel", "__lock@0__:a", "__lock@0__:b\n");
    join("pattern", "__lock@0__:a*");

    emit(lockEvent({ key: "a" }), lockEvent({ key: "b\n" }), lockEvent({ key: "a" }));

    assert.equal(
      heard.map((items) => `${String(items[0])} ${String(items.at(-2)).slice(11)}`),
      ["message a", "pmessage a", "message b\n", "message a", "pmessage a"],
    );
  });

  test("lock events are built only while a subscription could match a lock channel", () => {
    const { join, leave, table, pubsub, subscriber } = stage();
    join("channel", "news", "_", "__lock");
    join("pattern", "news.*", "__keyspace@*");
    assert.not(table.demand.acquired);
    join("channel", "__lock@0__:a", "__lock@0__:b");
    join("pattern", "*");
    assert.ok(table.demand.acquired);
    leave("channel", "__lock@0__:a", "__lock@0__:b");
    assert.ok(table.demand.acquired);
    leave("pattern", "*");
    assert.not(table.demand.acquired);
    join("pattern", "__l*");
    assert.ok(table.demand.acquired);
    pubsub.leaveAll(subscriber);
    assert.not(table.demand.acquired);
  });

  test("a lock message omits empty fields and the session ID", () => {
    const session = "s".repeat(32);
    const waiter = lockEvent({ kind: "queued", token: "", queuePosition: 3, session });
    assert.is(lockMessage(waiter), '{"event":"queued","owner":"me","slot":34,"position":3}');
    const broken = lockEvent({ kind: "broken", reason: 'a "b"' });
    assert.is(
      lockMessage(broken),
      '{"event":"broken","owner":"me","token":"12","slot":34,"reason":"a \\"b\\""}',
    );
  });

  test("arbitrary bytes are encoded as ASCII-only JSON without loss", () => {
    const bytes = fc.string({ unit: fc.nat(255).map((code) => String.fromCharCode(code)) });
    fc.assert(
      fc.property(bytes, bytes, (owner, reason) => {
        const json = lockMessage(lockEvent({ owner, reason }));
        assert.match(json, /^[ -~]*$/);
        const read = JSON.parse(json) as Record<string, unknown>;
        assert.is(read["owner"], owner);
        assert.is(read["reason"] ?? "", reason);
      }),
    );
    assert.is(
      lockMessage(lockEvent({ owner: "\x00\n\x7f\xe9\\" })),
      '{"event":"acquired","owner":"\\u0000\\u000a\\u007f\\u00e9\\\\","token":"12","slot":34}',
    );
  });

  test("mayMatchLocks is true for every pattern that matches a lock channel", () => {
    const part = fc.constantFrom("__lock@", "__", "*", "?", "[_a]", "\\_", "lock@0__:", "x", "[^x");
    const pattern = fc.array(part, { maxLength: 6 }).map((parts) => parts.join(""));
    fc.assert(
      fc.property(pattern, fc.constantFrom("", "x", "lock@0__:x", "__lock@"), (text, key) => {
        const { pubsub, join, heard } = stage();
        join("pattern", text);
        pubsub.deliver(`__lock@0__:${key}`, "");
        if (heard.length > 0) assert.ok(mayMatchLocks(text), text);
      }),
      { numRuns: 1_000 },
    );
    assert.not(mayMatchLocks("__keyspace@0__:*"));
    assert.not(mayMatchLocks("__lock"));
    assert.not(mayMatchLocks("news"));
    assert.ok(mayMatchLocks("__lo?k@*"));
  });
});
