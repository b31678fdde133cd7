/** A tenant's rate limit is shared among the nodes. The test controls the clock and the links. */
// runner: slow
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import { RATE_DELAY_MS_MAX, TenantRates } from "../../../src/server/tenants/tenant-rates.ts";
import { suite } from "../../support/suite.ts";

const DB = 34;
const STEP_MS = 1;
const NO_PEERS = { reports: () => [], tell: () => undefined };

/** Nodes that receive each other's reports with a delay, and may pause occasionally. */
class Nodes {
  nowMs = 0;
  /** The accepted requests by node. */
  readonly taken: number[] = [];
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
    for (let self = 0; self < count; self += 1) {
      const node = new TenantRates({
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
    const report = this.#nodes[from]?.report(this.nowMs).join(" ") ?? "";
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
          if (this.#nodes[index]?.request(DB, limit, "refuse", this.nowMs) !== 0) continue;
          taken += 1;
          this.taken[index] = (this.taken[index] ?? 0) + 1;
        }
      }
    }
    return taken;
  }

  /** Sends a burst of requests to a node. Returns how many were accepted. */
  request(node: number, limit: number, count: number, isResent = false): number {
    let taken = 0;
    for (let sent = 0; sent < count; sent += 1) {
      if (this.#nodes[node]?.request(DB, limit, "refuse", this.nowMs, isResent) === 0) taken += 1;
    }
    return taken;
  }

  paused(node: number, ms: number): void {
    this.#nodes[node]?.paused(ms, this.nowMs);
  }

  #isAwake(node: number): boolean {
    if (this.#stopsMs > 0 && this.#random.below(1000) < STEP_MS) {
      this.#wakesMs[node] = this.nowMs + this.#random.below(this.#stopsMs);
    }
    return this.nowMs >= (this.#wakesMs[node] ?? 0);
  }

  demand(node: number): number {
    return this.#nodes[node]?.demand(DB, this.nowMs) ?? 0;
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
      assertWithin(nodes.run(10_000, limit, rates), 11 * limit);
      assertWithin(nodes.run(10_000, limit, rates), 10 * limit);
    }
  });

  test("a tenant within its rate loses no request in two pauses", () => {
    const nodes = new Nodes(3);
    for (const seconds of [5, 2]) {
      assertWithin(nodes.run(10_000, 100, [80, 0, 0]), 800);
      nodes.run(1_000 * seconds, 100, [0, 0, 0]);
      nodes.paused(0, 1_000 * seconds);
      assert.is(nodes.request(0, 100, 80 * seconds), 80 * seconds);
    }
  });

  test("what the peers admitted while a node was frozen leaves no debt there", () => {
    let taken = 0;
    const rates = new TenantRates({
      ...NO_PEERS,
      reports: () => [{ text: `${DB}=80:${taken}`, ageMs: 0 }],
    });
    rates.request(DB, 100, "refuse", 0);
    rates.paused(3_000, 3_000);
    for (let nowMs = 3_000; nowMs < 20_000; nowMs += 100) {
      assert.is(rates.request(DB, 100, "refuse", nowMs), 0);
      taken = (80 * nowMs) / 1_000;
    }
  });

  test("a gap in a peer's reports does not count as a burst", () => {
    let report = { text: "", ageMs: 0 };
    const rates = new TenantRates({ ...NO_PEERS, reports: () => [report] });
    for (let nowMs = 0; nowMs < 10_000; nowMs += 100) {
      const sentMs = nowMs < 4_000 ? 0 : nowMs;
      report = { text: `${DB}=80:${(80 * sentMs) / 1_000}`, ageMs: nowMs - sentMs };
      assert.is(rates.request(DB, 100, "refuse", nowMs), 0);
    }
  });

  test("false resends at idle nodes do not raise the lasting rate", () => {
    const nodes = new Nodes(3);
    const round = (): number =>
      nodes.run(12_000, 100, [100, 0, 0]) +
      nodes.run(3_000, 100, [0, 0, 0]) +
      nodes.request(1, 100, 500, true) +
      nodes.request(2, 100, 500, true);
    round();
    const taken = round() + round();
    assert.ok(taken <= 1.05 * 3_000, `${taken} were taken`);
  });

  test("the admitted rate stays near the limit despite paused nodes and slow links", () => {
    for (const trouble of [{ delayMs: 200 }, { stopsMs: 500 }, { delayMs: 100, stopsMs: 300 }]) {
      for (const parts of [
        [3, 3, 4],
        [6, 0.6, 0.2],
      ]) {
        const nodes = new Nodes(3, trouble);
        const rates = parts.map((part) => part * 200);
        nodes.run(5_000, 200, rates);
        for (let run = 0; run < 3; run += 1) assertWithin(nodes.run(10_000, 200, rates), 2_000);
      }
    }
  });

  test("a node counts the requests in the first report that it reads from a peer", () => {
    let text = "";
    const peer = new TenantRates({ reports: () => [], tell: () => undefined });
    const own = new TenantRates({ reports: () => [{ text, ageMs: 0 }], tell: () => undefined });
    const admitted = (rates: TenantRates, count: number, nowMs: number): number =>
      Array.from({ length: count }).filter(() => rates.request(1, 100, "refuse", nowMs) === 0)
        .length;
    assert.is(admitted(own, 1, 0), 1);
    assert.is(admitted(peer, 60, 0), 60);
    text = peer.report(0).join(" ");

    assert.is(admitted(own, 100, 10), 40);
  });

  test("one busy node can use the whole rate, and a newly busy node is not starved", () => {
    const nodes = new Nodes(3);
    assertWithin(nodes.run(10_000, 1000, [5000, 0, 0]), 11_000);
    assertWithin(nodes.run(10_000, 1000, [5000, 5000, 0]), 10_000);
    assert.ok((nodes.taken[1] ?? 0) > 2_000, String(nodes.taken));
    assertWithin(nodes.run(10_000, 1000, [0, 0, 5000]), 10_000);
  });

  test("traffic below the limit is never rejected, even if most of it is on one node", () => {
    const nodes = new Nodes(3);
    const taken = nodes.run(10_000, 1000, [800, 50, 50]);
    assert.ok(taken >= 9000 - 3, `${taken} of 9000 were taken`);
  });

  test("every node knows the cluster-wide request rate", () => {
    const nodes = new Nodes(3);
    nodes.run(5_000, Infinity, [100, 200, 0]);
    assertWithin(nodes.demand(2), 300);
  });

  test("an idle tenant may send one second's requests at once, and no more", () => {
    for (const limit of [10, 20, 50, 200]) {
      const nodes = new Nodes(3);
      for (let time = 0; time < 5; time += 1) {
        assert.is(nodes.request(1, limit, 2 * limit), limit, `a limit of ${limit}, time ${time}`);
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
    const rates = new TenantRates(NO_PEERS);
    for (let request = 0; request < 10; request += 1) rates.request(DB, 10, "refuse", 0);
    assert.equal(
      [0, 99, 101].map((nowMs) => rates.request(DB, 10, "refuse", nowMs) > 0),
      [true, true, false],
    );
    assert.is(rates.request(DB, 10, "refuse", 101), 99);
  });

  test("renewals always pass, and hold up other requests for about one second at most", () => {
    const rates = new TenantRates(NO_PEERS);
    for (let request = 0; request < 1_000; request += 1)
      assert.is(rates.request(DB, 100, "admit", 0), 0);
    assert.is(rates.request(DB, 100, "refuse", 0), 1_010);
  });

  test("delayed requests are spaced at the rate, up to the longest delay", () => {
    const rates = new TenantRates(NO_PEERS);
    const delaysMs = Array.from({ length: 12 }, () => rates.request(DB, 4, "delay", 0));
    assert.equal(delaysMs.slice(0, 8), [0, 0, 0, 0, 250, 500, 750, 1_000]);
    assert.is(delaysMs.at(-1), RATE_DELAY_MS_MAX);
  });
});
