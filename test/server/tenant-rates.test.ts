/** A tenant's rate limit is shared among the nodes. The test controls the clock and the links. */
// runner: slow
import * as fc from "fast-check";
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { shareOf, TenantRates } from "../../src/server/tenants/tenant-rates.ts";
import { suite } from "../support/suite.ts";

const DB = 34;
const STEP_MS = 1;

/** Nodes that receive each other's reports with a delay, and may pause occasionally. */
class Nodes {
  nowMs = 0;
  readonly #random = new Prng("tenant rates");
  readonly #delayMs: number;
  readonly #stopsMs: number;
  /** The time until which each node is paused. */
  readonly #wakesMs: number[];
  readonly #nodes: TenantRates[] = [];
  readonly #said: { text: string; atMs: number }[];
  #underWay: { readonly atMs: number; readonly from: number; readonly report: string }[] = [];

  /** About once a second, each node stands still for up to `stopsMs`. */
  constructor(count: number, { delayMs = 20, stopsMs = 0 } = {}) {
    this.#delayMs = delayMs;
    this.#stopsMs = stopsMs;
    this.#wakesMs = Array.from({ length: count }, () => 0);
    this.#said = Array.from({ length: count }, () => ({ text: "", atMs: 0 }));
    const clock = { monotonicMs: () => this.nowMs };
    for (let self = 0; self < count; self += 1) {
      const node = new TenantRates(clock, {
        reports: () =>
          this.#said
            .filter((_, other) => other !== self)
            .map(({ text, atMs }) => ({ text, ageMs: this.nowMs - atMs })),
        tell: () => this.#tell(self),
      });
      this.#nodes.push(node);
    }
  }

  #tell(from: number): void {
    const report = this.#nodes[from]?.report() ?? "";
    this.#underWay.push({ atMs: this.nowMs + this.#delayMs, from, report });
  }

  /** Sends requests at the given rate per node. Returns how many were accepted. */
  run(durationMs: number, limit: number, rates: readonly number[]): number {
    let taken = 0;
    const owed = rates.map(() => 0);
    for (const endMs = this.nowMs + durationMs; this.nowMs < endMs; this.nowMs += STEP_MS) {
      const due = this.#underWay.filter(({ atMs }) => atMs <= this.nowMs);
      this.#underWay = this.#underWay.filter((report) => !due.includes(report));
      for (const { from, report: text } of due) this.#said[from] = { text, atMs: this.nowMs };
      // Simulates the periodic report that every node sends.
      if (this.nowMs % 1000 === 0) for (const index of rates.keys()) this.#tell(index);
      for (const [index, rate] of rates.entries()) {
        owed[index] = (owed[index] ?? 0) + (rate * STEP_MS) / 1000;
        if (!this.#isAwake(index)) continue;
        for (; (owed[index] ?? 0) >= 1; owed[index] = (owed[index] ?? 0) - 1) {
          if (this.#nodes[index]?.request(DB, limit) === 0) taken += 1;
        }
      }
    }
    return taken;
  }

  /** Sends a burst of requests to a node. Returns how many were accepted. */
  request(node: number, limit: number, count: number): number {
    let taken = 0;
    for (let sent = 0; sent < count; sent += 1) {
      if (this.#nodes[node]?.request(DB, limit) === 0) taken += 1;
    }
    return taken;
  }

  #isAwake(node: number): boolean {
    if (this.#stopsMs > 0 && this.#random.below(1000) < STEP_MS) {
      this.#wakesMs[node] = this.nowMs + this.#random.below(this.#stopsMs);
    }
    return this.nowMs >= (this.#wakesMs[node] ?? 0);
  }

  demand(node: number): number {
    return this.#nodes[node]?.demand(DB) ?? 0;
  }
}

function assertWithin(taken: number, wanted: number): void {
  assert.ok(Math.abs(taken - wanted) <= 0.05 * wanted, `${taken} were taken, ${wanted} may be`);
}

suite("server/tenant-rates", (test) => {
  test("under tenfold overload on three nodes, the admitted rate is within 5% of the limit", () => {
    for (const limit of [50, 1000]) {
      const nodes = new Nodes(3);
      const rates = [3, 3, 4].map((part) => part * limit);
      assertWithin(nodes.run(10_000, limit, rates), 10 * limit);
      assertWithin(nodes.run(10_000, limit, rates), 10 * limit);
    }
  });

  test("the admitted rate stays near the limit despite paused nodes and slow links", () => {
    for (const trouble of [{ delayMs: 200 }, { stopsMs: 500 }, { delayMs: 100, stopsMs: 300 }]) {
      for (const parts of [
        [3, 3, 4],
        [6, 0.6, 0.2],
      ]) {
        const nodes = new Nodes(3, trouble);
        const rates = parts.map((part) => part * 200);
        for (let run = 0; run < 3; run += 1) assertWithin(nodes.run(10_000, 200, rates), 2_000);
      }
    }
  });

  test("one busy node can use the whole rate, and a newly busy node gets its share immediately", () => {
    const nodes = new Nodes(3);
    assertWithin(nodes.run(10_000, 1000, [5000, 0, 0]), 10_000);
    assertWithin(nodes.run(10_000, 1000, [5000, 5000, 0]), 10_000);
    assertWithin(nodes.run(10_000, 1000, [0, 0, 5000]), 10_000);
  });

  test("traffic below the limit is almost never rejected, even if most of it is on one node", () => {
    const nodes = new Nodes(3);
    const taken = nodes.run(10_000, 1000, [800, 50, 50]);
    assert.ok(taken >= 9000 - 9, `${taken} of 9000 were taken`);
  });

  test("every node knows the cluster-wide request rate", () => {
    const nodes = new Nodes(3);
    nodes.run(5_000, Infinity, [100, 200, 0]);
    assertWithin(nodes.demand(2), 300);
  });

  test("a short burst from an otherwise idle tenant is admitted", () => {
    for (const limit of [10, 20, 50, 200]) {
      const nodes = new Nodes(3);
      for (let time = 0; time < 5; time += 1) {
        assert.is(nodes.request(1, limit, 8), 8, `a limit of ${limit}, time ${time}`);
        nodes.run(3_000, limit, [0, 0, 0]);
      }
    }
  });

  test("repeated bursts average out to about the limit, even if it is small", () => {
    const nodes = new Nodes(3);
    let taken = 0;
    for (let second = 0; second < 30; second += 2) {
      for (const node of [0, 1, 2]) taken += nodes.request(node, 10, 10);
      nodes.run(2_000, 10, [0, 0, 0]);
    }
    assert.ok(taken <= 330, `${taken} in 30 seconds`);
  });

  test("a rejection includes the delay after which a retry succeeds", () => {
    const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
    const rates = new TenantRates(clock, { reports: () => [], tell: () => undefined });
    for (let request = 0; request < 10; request += 1) assert.is(rates.request(DB, 10), 0);
    const waitMs = rates.request(DB, 10);
    // The debt from a burst is repaid at half the rate limit.
    assert.ok(waitMs > 0 && waitMs <= 200, `${waitMs} ms`);
    clock.nowMs += waitMs;
    assert.is(rates.request(DB, 10), 0);
  });

  test("the nodes' shares add up to the limit for any demand", () => {
    const demands = fc.array(fc.double({ min: 0, max: 1e6, noNaN: true }), {
      minLength: 1,
      maxLength: 9,
    });
    fc.assert(
      fc.property(demands, fc.integer({ min: 1, max: 1e6 }), (asked, limit) => {
        const shares = asked.map((own, index) => {
          const others = asked.filter((_, other) => other !== index);
          return shareOf(limit, own, others);
        });
        const sum = shares.reduce((total, share) => total + share, 0);
        assert.ok(Math.abs(sum - limit) < 1e-6 * limit, `${sum} of ${limit}`);
        assert.ok(shares.every((share) => share > 0));
      }),
    );
  });

  test("a large request is admitted, and the next one waits until the rate has paid for it", () => {
    let nowMs = 0;
    const peers = { reports: () => [], tell: () => undefined };
    const rates = new TenantRates({ monotonicMs: () => nowMs }, peers);
    assert.is(rates.request(DB, 100), 0);
    rates.charge(DB, 100, 300);
    while (rates.request(DB, 100) > 0) nowMs += 10;
    assert.ok(nowMs >= 2_500 && nowMs <= 4_500, `admitted after ${nowMs} ms`);
  });
});
