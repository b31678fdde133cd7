/** `+switch-master` is published under every name that clients use, within a limit. */
import * as assert from "uvu/assert";
import { SENTINEL_NAME_BYTES_MAX, SENTINEL_NAMES_MAX } from "../../../src/base/limits.ts";
import type { ListenerKind } from "../../../src/commands/session.ts";
import { isTenantDatabase } from "../../../src/machine/namespace.ts";
import { announceSwitch, MasterNames } from "../../../src/server/discovery/master-names.ts";
import type { Frame } from "../../../src/server/messages/subscriber.ts";
import { PubSub } from "../../../src/server/messages/pubsub.ts";
import { suite } from "../../support/suite.ts";

const TENANT = Array.from({ length: 2_000 }, (_, db) => db).find(isTenantDatabase) ?? 0;

/** Subscribes to all channels. */
function listen(pubsub: PubSub, db: number, listener: ListenerKind = "sentinel") {
  const messages: unknown[] = [];
  const subscriber = {
    session: { db, listener, channels: 0, patterns: 0, shardChannels: 0 },
    push: ({ reply }: Frame) => void messages.push(reply.items.at(-1)),
  };
  pubsub.change({ kind: "subscription", verb: "psubscribe", names: ["*"] }, subscriber);
  return { messages, subscriber };
}

suite("server/master-names", (test) => {
  test("+switch-master is published once per master name, and a tenant's names go only to that tenant", () => {
    const [pubsub, asked] = [new PubSub(), new MasterNames()];
    const [own, tenant] = [listen(pubsub, 0), listen(pubsub, TENANT)];
    for (const name of ["locks", "mymaster", "locks"]) asked.remember(0, name);
    asked.remember(TENANT, "orders");

    announceSwitch(pubsub, { configured: "mymaster", asked }, "a 1 b 2");

    assert.equal(own.messages, ["mymaster a 1 b 2", "locks a 1 b 2"]);
    assert.equal(tenant.messages, ["mymaster a 1 b 2", "orders a 1 b 2"]);
  });

  test("an announcement for some connections reaches no others, also on an isolated port", () => {
    const [pubsub, asked] = [new PubSub(), new MasterNames()];
    pubsub.isolateSentinelPort();
    const [waiting, other] = [listen(pubsub, 0), listen(pubsub, 0)];
    asked.remember(0, "locks");

    const sessions = new Set([waiting.subscriber.session]);
    announceSwitch(pubsub, { configured: "mymaster", asked }, "b 2 b 2", sessions);

    assert.equal([waiting.messages, other.messages], [["mymaster b 2 b 2", "locks b 2 b 2"], []]);
  });

  test("a Sentinel master name that is too long or would add fields to the message is not remembered", () => {
    const names = new MasterNames();
    for (const name of ["", "locks a 1 c 3", "a\nb", "x".repeat(SENTINEL_NAME_BYTES_MAX + 1)]) {
      names.remember(0, name);
    }
    assert.equal([...names], []);
  });

  test("at the limit, the database with the most Sentinel master names loses its least recently used one", () => {
    const names = new MasterNames();
    names.remember(0, "locks");
    for (let index = 0; index < 3 * SENTINEL_NAMES_MAX; index += 1) {
      names.remember(TENANT, `name-${index}`);
      if (index % 10 === 0) names.remember(TENANT, "name-0");
    }
    const kept = [...names].map(({ name }) => name);

    assert.is(kept.length, SENTINEL_NAMES_MAX);
    assert.equal(
      ["locks", "name-0", "name-1"].map((name) => kept.includes(name)),
      [true, true, false],
    );
  });

  test("subscribers of an isolated Sentinel port receive announcements and nothing else", () => {
    const pubsub = new PubSub();
    pubsub.isolateSentinelPort();
    const [sentinel, plain] = [listen(pubsub, 0), listen(pubsub, 0, "plain")];

    pubsub.deliver("news", "private");
    pubsub.announce("+switch-master", "public");
    pubsub.leaveAll(sentinel.subscriber);
    pubsub.announce("+switch-master", "late");

    assert.equal(sentinel.messages, ["public"]);
    assert.equal(plain.messages, ["private", "public", "late"]);
  });
});
