/** The accounts of CPU time and the deliveries that they pace, in virtual time. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { DELIVERY_WAIT_MS_MAX, SLICE_MS, TENANT_CPU_DEBT_MS_MAX } from "../../src/base/limits.ts";
import type { Reply } from "../../src/base/reply.ts";
import { matchesGlob, requiredText } from "../../src/machine/keyspace/glob.ts";
import { nameIn } from "../../src/machine/namespace.ts";
import { PubSub } from "../../src/server/pubsub.ts";
import type { Frame } from "../../src/server/subscriber.ts";
import { PushWriter } from "../../src/server/tenants/push-writer.ts";
import { TenantTime } from "../../src/server/tenants/tenant-time.ts";
import { suite } from "../support/suite.ts";
import { VirtualNode } from "./virtual-node.ts";

const [LOUD, QUIET] = [34, 35];

class Stage extends VirtualNode {
  readonly time = new TenantTime(this);
  readonly pubsub = new PubSub();

  constructor() {
    super();
    this.time.rateOf = (db) => (db === 0 ? Infinity : 500);
    this.pubsub.meter = this.time;
  }

  workFor(db: number, ms: number): void {
    const mark = this.time.start();
    this.work(ms);
    this.time.stop(db, mark);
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

suite("server/tenant-time", (test) => {
  test("work beyond a tenant's share delays only that tenant, on every node, until it is repaid", () => {
    const stage = new Stage();
    const other = new TenantTime(stage);
    other.rateOf = stage.time.rateOf;
    let text = "";
    stage.time.peers.tell = () => (text = ["34=1.0:1", ...stage.time.report()].join(" "));
    other.peers.reports = () => [{ text, ageMs: 0 }];
    for (let n = 0; n < 100; n += 1) stage.workFor(LOUD, 1);
    stage.wait(800);
    for (const node of [stage.time, other])
      assert.equal([node.delayMs(LOUD) > 0, node.delayMs(QUIET)], [true, 0]);
    stage.wait(200);
    for (const node of [stage.time, other]) assert.is(node.delayMs(LOUD), 0);
  });

  test("a tenant whose requests stall the node gets less than one percent of its time", () => {
    const stage = new Stage();
    for (; stage.clock.monotonicMs() < 60_000; stage.wait(stage.time.delayMs(LOUD)))
      stage.workFor(LOUD, 5);
    assert.ok(stage.cpuMs() > 300 && stage.cpuMs() < 600, `${stage.cpuMs()} ms`);
  });

  test("a runaway script delays its tenant, and rests for longer if it keeps failing", () => {
    const stage = new Stage();
    const { time } = stage;
    const run = (ms: number, hasFailed: boolean): void => {
      const mark = time.start();
      stage.work(ms);
      time.stop(LOUD, mark, hasFailed ? 0 : 1, "endless", hasFailed);
    };
    run(20, true);
    assert.equal([time.delayMs(LOUD), time.restMs(LOUD, "endless")], [TENANT_CPU_DEBT_MS_MAX, 0]);
    run(0, true);
    stage.wait(3_000);
    assert.equal(
      [time.delayMs(LOUD), time.restMs(LOUD, "endless"), time.restMs(LOUD, "other")],
      [0, 1_000, 0],
    );
    run(0, false);
    assert.is(time.restMs(LOUD, "endless"), 0);
  });

  test("one large request delays the next one, and the same bytes in small requests do not", () => {
    const { time } = new Stage();
    time.chargeBytes(LOUD, 1024 * 1024);
    for (let n = 0; n < 16; n += 1) time.chargeBytes(QUIET, 64 * 1024);
    assert.equal(
      [time.largeDelayMs(LOUD) > 1_000, time.delayMs(LOUD), time.largeDelayMs(QUIET)],
      [true, 0, 0],
    );
  });

  test("writes to the subscribers of a delayed tenant leave pauses, and reach each subscriber", () => {
    const stage = new Stage();
    for (let n = 0; n < 100; n += 1) stage.workFor(LOUD, 1);
    const writer = new PushWriter(LOUD, stage.time, stage.scheduler);
    for (let n = 0; n < 80; n += 1) writer.write({ flush: () => stage.work(0.25) });
    stage.wait(50);
    assert.ok(stage.cpuMs() <= 106, `${stage.cpuMs()} ms`);
    stage.wait(200);
    assert.is(stage.cpuMs(), 120);
  });

  test("a process pause, another tenant's nested work and a single long measurement cause no delay", () => {
    const stage = new Stage();
    stage.workFor(QUIET, 500);
    const mark = stage.time.start();
    stage.wait(500);
    for (let n = 0; n < 2; n += 1) stage.workFor(LOUD, 500);
    stage.time.stop(QUIET, mark);
    assert.equal(
      [stage.time.delayMs(QUIET), stage.time.delayMs(LOUD)],
      [0, TENANT_CPU_DEBT_MS_MAX],
    );
  });

  test("a tenant's messages arrive in order at the pace of its share, and delay no other tenant's", () => {
    const stage = new Stage();
    const loud = stage.subscribe(LOUD, 0.25);
    stage.subscribe(QUIET, 0);
    const messages = Array.from({ length: 1_000 }, (_, n) => String(n));
    for (const message of messages) stage.pubsub.deliver(nameIn(LOUD, "c"), message);
    const late = stage.subscribe(LOUD, 0);
    assert.is(loud.heard.length, 4);
    assert.is(stage.pubsub.deliver(nameIn(QUIET, "c"), "m"), 1);
    stage.wait(2_000);
    assert.ok(Math.abs(stage.cpuMs() - 150) <= 2, `${stage.cpuMs()} ms`);
    assert.ok(stage.time.delayMs(LOUD) > 0);
    stage.wait(2_200);
    assert.equal([loud.heard, late.heard, stage.time.delayMs(LOUD)], [messages, [], 0]);
  });

  test("without tenants, one message to many subscribers is delivered in slices and then counted", () => {
    const stage = new Stage();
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
      const [loud, quiet] = [stage.subscribe(LOUD, 1), stage.subscribe(QUIET, 0)];
      for (let n = 0; n < 2_000; n += 1) stage.pubsub.deliver(nameIn(LOUD, "c"), message);
      stage.wait(waitMs);
      assert.equal([loud.isKilled, quiet.isKilled], [true, false]);
      stage.wait(100);
      assert.is(stage.time.delayMs(LOUD), 0);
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
