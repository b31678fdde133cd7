/** Keyspace notifications: the events that an entry publishes, which must not affect anything else. */
import * as assert from "uvu/assert";
import { ENTRY_KEY_EVENTS_MAX } from "../../../src/base/limits.ts";
import { Subscriptions } from "../../../src/group/subscriptions.ts";
import { EventMessages } from "../../../src/server/messages/event-messages.ts";
import { PubSub } from "../../../src/server/messages/pubsub.ts";
import { OK } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { parseKeyEvents } from "../../../src/machine/keyspace/key-events.ts";
import { suite } from "../../support/suite.ts";
import { evaluation, many, mset, Rig, set } from "../machine-fixture.ts";

/** A machine whose events go to a Pub/Sub stand-in. */
class NotifyingRig extends Rig {
  readonly messages: EventMessages;
  #published: string[] = [];
  readonly #table = new Subscriptions();

  constructor(letters: string) {
    super();
    const deliver = (channel: string, message: string): number =>
      this.#published.push(`${channel} ${message}`);
    this.messages = new EventMessages(
      this.#table,
      Object.assign(new PubSub(), { deliver }),
      letters,
    );
    this.machine.buildEventsFor(this.#table.demand);
  }

  /** Returns what the last entry publishes. */
  publish(): string[] {
    this.#published = [];
    this.#table.deliver("publish", this.machine.events);
    return this.#published;
  }
}

const told = (rig: NotifyingRig): string[] => rig.publish();

const rigWith = (letters: string): NotifyingRig => new NotifyingRig(letters);

suite("machine/key-events", (test) => {
  test("the configured flags select keyspace and keyevent notifications", () => {
    const both = rigWith("AKE");
    both.apply(set("k", "v"));
    assert.equal(told(both), ["__keyspace@0__:k set", "__keyevent@0__:set k"]);

    const deleted = rigWith("gE");
    deleted.apply(
      set("k", "v", { db: 3 }),
      many("delete", "k"),
      set("l", "v"),
      many("delete", "l"),
    );
    assert.equal(told(deleted), ["__keyevent@0__:del l"]);
    deleted.messages.configure("");
    deleted.apply(set("k", "v"), many("delete", "k"));
    assert.equal(told(deleted), []);
  });

  test("an expiry is published once, when an entry deletes the key", () => {
    const rig = rigWith("xE");
    rig.apply(set("k", "v", { expireMode: "after", expireMs: 100 }));
    rig.pass(101).apply(set("l", "v"));
    assert.equal(told(rig), ["__keyevent@0__:expired k"]);
    rig.apply(set("l", "v"));
    assert.equal(told(rig), []);
  });

  test("an aborted script publishes no events, and events never make a script fail", () => {
    const rig = rigWith("AE");
    const steps = [set("a", "v")];
    const script = (end: "aborted" | "done"): Operation => evaluation({ steps, end });
    rig.apply(set("b", "v"), script("aborted"), script("done"));
    assert.equal(told(rig), ["__keyevent@0__:set b", "__keyevent@0__:set a"]);

    const pairs = Array.from({ length: 2_000 }, (_, at) => [`k${at}`, "v"] as const);
    const [quiet, loud] = [new Rig(), rigWith("AKE")];
    for (const each of [quiet, loud]) {
      assert.equal(each.evaluate([mset(Object.fromEntries(pairs))]), [OK]);
    }
    assert.is(told(loud).length, 4_000);
    assert.is(quiet.machine.digest(), loud.machine.digest());
  });

  test("events beyond the limit per entry are dropped", () => {
    const rig = rigWith("AE");
    const operations: Operation[] = [];
    for (let at = 0; at < ENTRY_KEY_EVENTS_MAX + 10; at += 1) operations.push(set("k", "v"));
    rig.apply(...operations);
    assert.is(told(rig).length, ENTRY_KEY_EVENTS_MAX);
    rig.apply(set("k", "v"));
    assert.is(told(rig).length, 1);
  });

  test("flags are normalised as in Redis, and unsupported flags are rejected", () => {
    for (const [given, shown] of [
      ["", ""],
      ["KEA", "AKE"],
      ["xgE", "gxE"],
      ["Eg$lshzxetd", "AE"],
      ["Kx", "xK"],
    ] as const) {
      assert.equal(parseKeyEvents(given), { letters: shown });
    }
    assert.match(String(parseKeyEvents("Ky")), /^Invalid event class character/);
    assert.match(String(parseKeyEvents("KEAm")), /missed \(m\)/);
  });
});
