/** When a node reports that it is saturated and has nearly all the clients. */
import * as assert from "uvu/assert";
import type { Saturation } from "../../../src/admin/status.ts";
import { SaturationWatch } from "../../../src/cluster/status/saturation.ts";
import { suite } from "../../support/suite.ts";

/** Node 1 and the totals that it knows. */
class Scene {
  readonly totals = new Map<number, { boot: number; atMs: number; commands: number }>();
  #nowMs = 0;
  #busyMs = 0;
  readonly #watch = new SaturationWatch({
    self: 1,
    clock: { monotonicMs: () => this.#nowMs },
    activity: { ofMembers: () => new Map(this.totals) },
    options: { busyMs: () => this.#busyMs },
  });

  /** `rates` has the commands per second of each node that reports. */
  pass(seconds: number, busyPercent: number, rates: readonly number[]): Saturation | null {
    for (let second = 0; second < seconds; second += 1) {
      this.#nowMs += 1_000;
      this.#busyMs += 10 * busyPercent;
      for (const [index, rate] of rates.entries()) {
        const { boot = 1, atMs = 0, commands = 0 } = this.totals.get(index + 1) ?? {};
        this.totals.set(index + 1, { boot, atMs: atMs + 1_000, commands: commands + rate });
      }
      this.#watch.tick();
    }
    return this.#watch.current;
  }
}

const SKEWED = [9_000, 600, 400];
const EVEN = [3_000, 3_000, 3_000];

suite("cluster/saturation", (test) => {
  test("the report ignores a burst, and ends when the clients spread or the load falls", () => {
    const scene = new Scene();
    assert.is(scene.pass(10, 50, SKEWED), null);
    assert.is(scene.pass(2, 95, SKEWED), null);
    assert.equal(scene.pass(5, 95, SKEWED), { busyPercent: 95, commandsPercent: 90 });
    assert.is(scene.pass(5, 95, EVEN), null);
    assert.ok(scene.pass(5, 95, SKEWED));
    assert.is(scene.pass(2, 10, SKEWED), null);
  });

  test("a busy node reports nothing if it is alone, has few commands, or works for another node's clients", () => {
    for (const rates of [[9_000], [5, 0, 0], [0, 0, 0], SKEWED.toReversed()])
      assert.is(new Scene().pass(10, 100, rates), null, rates.join());
  });

  test("a silent peer does not hide the saturation", () => {
    const scene = new Scene();
    scene.pass(10, 100, EVEN);
    assert.ok(scene.pass(10, 100, [9_000, 0]));
  });

  test("peers that restart or reset their statistics do not look idle", () => {
    for (const reset of [
      { boot: 1, atMs: 20_000 },
      { boot: 2, atMs: 0 },
    ]) {
      const scene = new Scene();
      scene.pass(20, 100, EVEN);
      scene.totals.set(2, { ...reset, commands: 0 });
      for (let second = 0; second < 6; second += 1) assert.is(scene.pass(1, 100, EVEN), null);
    }
  });
});
