/** The queue of deliveries, in virtual time. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { DELIVERY_WAIT_MS_MAX, SLICE_MS } from "../../../src/base/limits.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { matchesGlob, requiredText } from "../../../src/machine/keyspace/glob.ts";
import { nameIn } from "../../../src/machine/namespace.ts";
import type { Connection } from "../../../src/server/connections/connection.ts";
import { PubSub } from "../../../src/server/messages/pubsub.ts";
import type { Frame } from "../../../src/server/messages/subscriber.ts";
import { SHARED_SLICE_MS } from "../../../src/server/tenants/delivery-queue.ts";
import { TimeBudget } from "../../../src/server/admission/time-budget.ts";
import { TenantTraffic } from "../../../src/server/admission/tenant-traffic.ts";
import { suite } from "../../support/suite.ts";
import { VirtualNode } from "../virtual-node.ts";

const [LOUD, QUIET] = [34, 35];

class Stage extends VirtualNode {
  readonly traffic = new TenantTraffic({
    clock: this.clock,
    scheduler: this.scheduler,
    budget: new TimeBudget(this),
    detectPause: () => undefined,
  });
  readonly pubsub = new PubSub();

  constructor(active: readonly number[] = [LOUD, QUIET]) {
    super();
    this.pubsub.meter = this.traffic;
    const { flows } = this.traffic;
    for (const db of active) flows.activate(flows.get(db), 0);
  }

  /** Adds a subscriber to all channels, for which each message takes `ms`. */
  subscribe(db: number, ms: number): { heard: Reply[]; isKilled: boolean } {
    const subscriber = {
      session: { db, channels: 0, patterns: 0, shardChannels: 0 },
      heard: [] as Reply[],
      isKilled: false,
      push: ({ reply }: Frame): void => {
        this.work(ms);
        subscriber.heard.push(reply.items.at(-1) ?? null);
      },
      kill: (): void => {
        subscriber.isKilled = true;
      },
    };
    this.pubsub.change({ kind: "subscription", verb: "psubscribe", names: ["*"] }, subscriber);
    return subscriber;
  }
}

suite("server/delivery-queue", (test) => {
  test("a tenant's messages arrive in order, and another tenant's overtake them in the next slice", () => {
    const stage = new Stage();
    const [loud, quiet] = [stage.subscribe(LOUD, 0.25), stage.subscribe(QUIET, 0.25)];
    const messages = Array.from({ length: 1_000 }, (_, n) => String(n));
    for (const message of messages) stage.pubsub.deliver(nameIn(LOUD, "c"), message);
    const late = stage.subscribe(LOUD, 0);
    stage.pubsub.deliver(nameIn(QUIET, "c"), "m");
    assert.equal([loud.heard.length, quiet.heard], [SHARED_SLICE_MS / 0.25, []]);
    stage.wait(1);
    assert.equal(quiet.heard, ["m"]);
    stage.wait(400);
    assert.equal([loud.heard, late.heard], [messages, []]);
    assert.is(stage.traffic.flows.get(LOUD).workMs, 250);
  });

  test("two backlogs get equal time, whatever their messages cost", () => {
    const stage = new Stage();
    const [loud, quiet] = [stage.subscribe(LOUD, 1), stage.subscribe(QUIET, 0.125)];
    for (const db of [LOUD, QUIET])
      for (let n = 0; n < 1_000; n += 1) stage.pubsub.deliver(nameIn(db, "c"), "m");
    stage.wait(150);
    assert.ok(loud.heard.length > 40);
    assert.ok(Math.abs(loud.heard.length - quiet.heard.length / 8) <= SHARED_SLICE_MS + 1);
  });

  test("writes to subscribers take turns with other work, but do not wait for a backlog of messages", () => {
    const stage = new Stage();
    const loud = stage.subscribe(LOUD, 1);
    for (let n = 0; n < 1_000; n += 1) stage.pubsub.deliver(nameIn(LOUD, "c"), "m");
    let writes = 0;
    const flush = (): void => {
      stage.work(0.25);
      writes += 1;
    };
    const connection = { hasPushes: true, session: { db: LOUD }, flush } as unknown as Connection;
    for (let n = 0; n < 80; n += 1) stage.traffic.flush(connection);
    assert.is(writes, 0);
    stage.wait(80);
    assert.equal([writes, loud.heard.length < 100], [80, true]);
  });

  test("without tenants, one message to many subscribers is delivered in slices and then counted", () => {
    const stage = new Stage([]);
    const all = Array.from({ length: 10_000 }, () => stage.subscribe(0, 0.02));
    const counts: number[] = [];
    assert.is(
      stage.pubsub.deliver("c", "m", false, (count) => counts.push(count)),
      undefined,
    );
    assert.ok(stage.cpuMs() < 1.5 * SLICE_MS);
    stage.wait(250);
    assert.equal(counts, [10_000]);
    assert.ok(all.every(({ heard }) => heard.length === 1));
  });

  test("a backlog that is too large or too old disconnects only that tenant's subscribers", () => {
    for (const [message, waitMs] of [
      ["x".repeat(20_000), 0],
      ["x", DELIVERY_WAIT_MS_MAX + 100],
    ] as const) {
      const stage = new Stage();
      const [loud, quiet] = [stage.subscribe(LOUD, 20), stage.subscribe(QUIET, 0)];
      for (let n = 0; n < 2_000; n += 1) stage.pubsub.deliver(nameIn(LOUD, "c"), message);
      stage.wait(waitMs);
      assert.equal([loud.isKilled, quiet.isKilled], [true, false]);
    }
  });

  test("every channel that a pattern matches contains the pattern's required text", () => {
    const text = fc
      .array(fc.constantFrom(..."aab**?[]^-\\".split("")), { maxLength: 5 })
      .map((all) => all.join(""));
    const holds = (pattern: string, name: string): boolean =>
      !matchesGlob(pattern, name) || name.includes(requiredText(pattern));
    fc.assert(fc.property(text, text, holds), { numRuns: 10_000 });
  });
});
