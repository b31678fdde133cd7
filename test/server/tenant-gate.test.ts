/** When the commands of a tenant start, with fake connections in virtual time. */
import * as assert from "uvu/assert";
import { TENANT_LOCK_DELAY_MS_MAX, TENANT_WINDOW_START } from "../../src/base/limits.ts";
import { errorReply } from "../../src/base/reply.ts";
import type { Admission } from "../../src/commands/session.ts";
import type { Connection } from "../../src/server/connection.ts";
import { HeavyWindow } from "../../src/server/heavy-window.ts";
import { TenantGate } from "../../src/server/tenants/tenant-gate.ts";
import { TenantPacer } from "../../src/server/tenants/tenant-pacer.ts";
import { fakeServer } from "../commands/fakes.ts";
import { LockReserve } from "../../src/server/tenants/lock-reserve.ts";
import { suite } from "../support/suite.ts";
import { VirtualNode } from "./virtual-node.ts";

type Command = readonly string[];

const RATE = 100;
const PUBLISH = ["PUBLISH", "c", "m"];
const RENEW = ["EVAL", "return redis.call('pexpire', KEYS[1], 1000)", "1", "lock"];
const SCRIPT = ["EVAL", "return 1", "0"];

class Stage extends VirtualNode {
  delayMs = 0;
  weight = 1;
  restMs = 0;
  largeDelayMs = 0;
  random = 0;
  /** The requests that RATE still allows. */
  tokens = Infinity;
  /** The name of each command that has started, or `QUOTA`. */
  readonly started: string[] = [];
  readonly #inFlight: HeavyWindow[] = [];
  readonly #tenants = {
    ...fakeServer().tenants,
    rate: () => RATE,
    request: () => (this.tokens-- > 0 ? null : errorReply("QUOTA")),
  };
  readonly #gate = new TenantGate(34, {
    clock: this.clock,
    scheduler: this.scheduler,
    time: {
      delayMs: () => this.delayMs,
      weightOf: () => this.weight,
      restMs: () => this.restMs,
      largeDelayMs: () => this.largeDelayMs,
    },
    random: () => this.random,
    pacer: new TenantPacer(this.clock, this.scheduler, () => Infinity),
    port: fakeServer({ nodes: () => 1, tenants: this.#tenants }),
    dispatch: (args, { session: { admission }, input }) => {
      const runs =
        admission === "unchecked" ? this.#tenants.request() === null : admission === "counted";
      this.started.push(runs ? (args[0] ?? "") : "QUOTA");
      if (args !== SCRIPT) return;
      input.window.started(true);
      this.#inFlight.push(input.window);
    },
  });

  /** Sends a pipeline on a new connection. */
  send(...commands: Command[]): void {
    let held: (() => void) | undefined;
    const fake = {
      session: { rated: "each", admission: "unchecked" as Admission },
      input: { window: new HeavyWindow({ inFlight: 0 }), hasUnparsed: true },
      lifecycle: { isClosed: false, isEnding: false },
      isQuiet: false,
      pendingReplies: 0,
      holdBack: (command: () => void) => (held = command),
      release: (): void => {
        held?.();
        held = undefined;
        for (let args = commands.shift(); args !== undefined; args = commands.shift()) {
          fake.isQuiet = commands.length === 0;
          fake.input.hasUnparsed = !fake.isQuiet;
          const before = this.started.length;
          this.#gate.submit(args, fake as unknown as Connection);
          if (this.started.length === before) return;
        }
      },
    };
    fake.release();
  }

  answerScripts(): void {
    for (const window of this.#inFlight.splice(0)) window.answered(1, 0);
    this.wait(1);
  }
}

suite("server/tenant-gate", (test) => {
  test("a tenant in debt is delayed and not rejected, even if the delay causes a burst above RATE", () => {
    const stage = new Stage();
    stage.delayMs = 100;
    stage.send(PUBLISH, PUBLISH, PUBLISH, PUBLISH);
    stage.wait(5_000);
    assert.equal(stage.started, []);
    stage.delayMs = 0;
    for (const half of ["first", "second"]) {
      stage.tokens = 2;
      stage.wait(100);
      assert.equal(stage.started.splice(0), ["PUBLISH", "PUBLISH"], half);
    }
  });

  test("renewals and releases start at once in debt and above RATE, also during a flood of DEL", () => {
    for (const delayMs of [0, 100]) {
      const stage = Object.assign(new Stage(), { delayMs, tokens: 0 });
      for (let n = 0; n < 2 * RATE; n += 1) stage.send(["DEL", "k"]);
      assert.is(stage.started.splice(0).filter((name) => name === "DEL").length, RATE / 2);
      stage.send(
        RENEW,
        ["LOCK.RENEW", "k", "me", "1000"],
        ["SET", "k", "me", "IFEQ", "me"],
        ["LOCK.RELEASE", "k", "me"],
      );
      assert.equal(stage.started, ["EVAL", "LOCK.RENEW", "SET", "LOCK.RELEASE"]);
    }
  });

  test("many slow scripts leave the reserve of LOCK.RENEW, and rest after each run", () => {
    const reserve = new LockReserve({ script: () => "" }, (sha) =>
      sha.startsWith("slow") ? 20 : 1,
    );
    const take = (nowMs: number, ...args: [string, string]): boolean =>
      reserve.take(
        { name: args[0], args, sha: args[0] === "evalsha" ? args[1] : null },
        { nowMs, rate: 160, isDelayed: true, isRationed: true },
      );
    for (let index = 0; index < 20; index += 1) take(0, "evalsha", `slow ${index}`);

    assert.ok(take(0, "lock.renew", "key"));
    assert.equal(
      [1_000, 2_000, 3_000].map((nowMs) => take(nowMs, "evalsha", "slow 0")),
      [false, false, true],
    );
  });

  test("a slow lock script uses up its share of the reserve sooner, but not the shares of others", () => {
    const stage = Object.assign(new Stage(), { delayMs: 100, weight: 10 * RATE });
    for (const command of [RENEW, RENEW, ["DEL", "k"]]) stage.send(command);
    assert.equal(stage.started, ["EVAL", "DEL"]);
  });

  test("a slow lock script is spread out while its tenant is delayed, but not while it is only above RATE", () => {
    for (const [delayMs, started] of [
      [100, 2],
      [0, 5],
    ]) {
      const stage = Object.assign(new Stage(), { delayMs, tokens: 0, weight: 4 });
      for (let n = 0; n < 5; n += 1) stage.send(RENEW);
      stage.wait(200);
      assert.equal(stage.started, Array(started).fill("EVAL"));
    }
  });

  test("a slow lock script is still spread out for a second after a delay", () => {
    const stage = Object.assign(new Stage(), { delayMs: 100, weight: 4 });
    for (let n = 0; n < 20; n += 1) stage.send(RENEW);
    stage.delayMs = 0;
    stage.wait(200);
    assert.is(stage.started.length, 2);
    stage.wait(900);
    assert.is(stage.started.length, 20);
  });

  test("a resting script holds up a renewal only briefly, also on a new connection", () => {
    const stage = Object.assign(new Stage(), { restMs: 6_000 });
    stage.send(["EVAL", "while true do end", "0"], RENEW);
    stage.wait(TENANT_LOCK_DELAY_MS_MAX);
    assert.equal(stage.started, []);
    stage.wait(20);
    assert.equal(stage.started, ["QUOTA", "EVAL"]);
  });

  test("the debt of large requests delays only large requests", () => {
    const stage = Object.assign(new Stage(), { largeDelayMs: 100 });
    for (const command of [["SET", "k", "x".repeat(100_000)], PUBLISH]) stage.send(command);
    stage.largeDelayMs = 0;
    stage.wait(110);
    assert.equal(stage.started, ["PUBLISH", "SET"]);
  });

  test("nodes resume at different times after a delay, but renewals do not wait for that", () => {
    const stage = Object.assign(new Stage(), { delayMs: 2_000, random: 0.5 });
    stage.send(PUBLISH);
    stage.delayMs = 0;
    stage.send(RENEW);
    stage.wait(90);
    assert.equal(stage.started, ["EVAL"]);
    stage.wait(20);
    assert.equal(stage.started, ["EVAL", "PUBLISH"]);
  });

  test("above RATE, a small command is rejected and a large one waits", () => {
    const stage = Object.assign(new Stage(), { tokens: 0 });
    stage.send(PUBLISH, ["SET", "k", "x".repeat(100_000)]);
    stage.wait(1_000);
    stage.tokens = 1;
    stage.wait(10);
    assert.equal(stage.started, ["QUOTA", "SET"]);
  });

  test("delayed commands are rejected if they may keep a renewal waiting", () => {
    const stage = Object.assign(new Stage(), { delayMs: 100 });
    stage.send(["SET", "lock", "me", "NX"], PUBLISH, PUBLISH, RENEW, PUBLISH);
    stage.wait(TENANT_LOCK_DELAY_MS_MAX);
    assert.equal(stage.started.splice(0), ["SET"]);
    stage.wait(20);
    assert.equal(stage.started, ["QUOTA", "QUOTA", "EVAL"]);
  });

  test("a burst of scripts on many connections starts small, doubles, and starts small again after a debt", () => {
    const stage = new Stage();
    for (let n = 0; n < 100; n += 1) stage.send(SCRIPT);
    for (const factor of [1, 2, 4]) {
      assert.is(stage.started.splice(0).length, factor * TENANT_WINDOW_START);
      stage.answerScripts();
    }
    stage.started.length = 0;
    stage.delayMs = 100;
    stage.answerScripts();
    stage.delayMs = 0;
    stage.wait(10);
    assert.is(stage.started.length, TENANT_WINDOW_START);
  });

  test("after a delay, the waiting commands start gradually", () => {
    const stage = Object.assign(new Stage(), { delayMs: 100 });
    for (let n = 0; n < 100; n += 1) stage.send(PUBLISH);
    stage.delayMs = 0;
    stage.wait(50);
    assert.is(stage.started.length, 5 * TENANT_WINDOW_START);
    stage.wait(400);
    assert.is(stage.started.length, 100);
  });

  test("scripts without a reply do not stop the later ones, and a renewal goes first", () => {
    const stage = new Stage();
    for (let n = 0; n < 10; n += 1) stage.send(SCRIPT);
    stage.send(RENEW.with(0, "eval"));
    stage.wait(250);
    assert.is(stage.started.length, TENANT_WINDOW_START, "the first scripts may only be slow");
    stage.wait(100);
    assert.equal([stage.started.length, stage.started.indexOf("eval")], [11, TENANT_WINDOW_START]);
  });
});
