/** The balancer's planning functions, against a model of a cluster. `BALANCE_SEEDS` sets the number of random cases. */
// runner: slow
import * as assert from "uvu/assert";
import { HASH_SLOTS } from "../../../src/base/slots/hash-slot.ts";
import { KeySlots } from "../../../src/base/slots/key-slots.ts";
import { Prng } from "../../../src/base/prng.ts";
import { planNext } from "../../../src/cluster/balance/plan.ts";
import { replacementOutlook, zoneConflicts } from "../../../src/cluster/balance/repairs.ts";
import { removalError } from "../../../src/cluster/members/drains.ts";
import { hostsOf } from "../../../src/machine/cluster/placement.ts";
import { suite } from "../../support/suite.ts";
import type { Part } from "./model.ts";
import { even, MINUTE, Model } from "./model.ts";

const SEEDS = Number(process.env["BALANCE_SEEDS"] ?? 2);
const EVEN = [even(50_000)];

function settled(nodes: number, options: ConstructorParameters<typeof Model>[1] = {}): Model {
  const model = new Model(nodes, options);
  model.requests = EVEN;
  model.settle();
  return model;
}

function assertEven(model: Model, parts: readonly Part[], limit = 1.2): void {
  const ratios = model.ratios(parts);
  const isEven = Math.max(...ratios) <= limit && Math.min(...ratios) > 0.6;
  assert.ok(isEven, `${ratios.map((ratio) => ratio.toFixed(2)).join(" ")}\n${model.describe()}`);
}

function assertQuiet(model: Model, ms: number): ReturnType<Model["run"]> {
  const before = model.steps.length;
  const plan = model.run(ms, MINUTE);
  assert.is(model.steps.length, before, model.describe());
  return plan;
}

/** Asserts that no slot moves twice within ten minutes, unless hosts have changed in between. */
function assertCooldown(model: Model): void {
  let recent: Model["steps"] = [];
  for (const step of model.steps) {
    recent = recent.filter(
      ({ atMs }) => step.edit.kind === "move" && step.atMs - atMs < 10 * MINUTE,
    );
    for (const { slots } of recent)
      assert.is(slots.intersection(step.slots).size, 0, model.describe());
    recent.push(step);
  }
}

suite("balancer: growing and shrinking", (test) => {
  test("three nodes keep their slots in group 0", () => {
    assert.equal(settled(3).steps, []);
  });

  test("six idle nodes become two disjoint groups with half of the slots each", () => {
    const model = settled(3);
    model.requests = [];
    for (const node of [4, 5, 6]) model.add(node);
    model.settle();
    assert.equal(model.layout, ["1,2,3", "4,5,6"]);
    assert.equal(
      model.slots.map((slots) => slots.sizeIn(0)),
      [0, 8_192, 8_192],
    );
  });

  test("nodes that are added one by one end in the same layout", () => {
    const model = settled(3);
    for (const node of [4, 5, 6]) {
      model.add(node);
      model.settle();
      assertEven(model, EVEN);
    }
    assert.equal(model.layout.toSorted(), ["1,2,3", "4,5,6"]);
  });

  test("a cluster is balanced even if its node count is not a multiple of the replica count", () => {
    for (const nodes of [7, 8]) assertEven(settled(nodes), EVEN);
    assertEven(settled(7, { replicas: 5 }), EVEN);
  });

  test("thirty nodes reach balance and then make no move for an hour of even load", () => {
    const model = settled(30);
    assert.is(model.layout.length, 10);
    assertEven(model, EVEN);
    assertCooldown(model);
    assert.is(assertQuiet(model, 60 * MINUTE).state, "balanced");
  });

  test("a shrinking cluster merges its groups, and reuses them when it grows again", () => {
    const model = settled(6);
    for (const node of [4, 5, 6]) model.remove(node);
    model.settle();
    assert.equal([model.nodes, model.layout], [[1, 2, 3], ["1,2,3"]]);
    for (const node of [7, 8, 9]) model.add(node);
    model.settle();
    assert.equal([model.slots.length, model.layout.toSorted()], [3, ["1,2,3", "7,8,9"]]);
  });

  test("without load, stored data is divided evenly, even if it is in few slots", () => {
    const model = new Model(6);
    model.stored = [{ first: 1_000, size: 2_000, amount: 1e6 }];
    model.settle();
    assertEven(model, model.stored, 1.1);
  });

  test("a removal is rejected if too few nodes or too little memory would remain", () => {
    const model = settled(4);
    assert.is(removalError(model.state(), [4]), null);
    model.stored = [even(1.1e9)];
    assert.match(removalError(model.state(), [4]) ?? "", "do not fit in the memory");
    model.remove(3);
    assert.match(removalError(model.state(), [4]) ?? "", "only 2 nodes would remain");
  });
});

suite("balancer: skewed load", (test) => {
  test("a hot slot is isolated, and a quiet night does not undo that", () => {
    const model = settled(6);
    model.requests = [...EVEN, { first: 77, size: 1, amount: 45_000 }];
    model.run(12 * MINUTE, MINUTE);
    assertEven(model, model.requests);
    assert.match(model.describe(), "isolates hot slot 77");
    assertCooldown(model);
    model.requests = [];
    assertQuiet(model, 30 * MINUTE);
  });

  test("a slot that is too hot for any group is reported, and not passed around", () => {
    const model = settled(6);
    model.requests = [...EVEN, { first: 77, size: 1, amount: 500_000 }];
    model.run(12 * MINUTE, MINUTE);
    assert.match(assertQuiet(model, 25 * MINUTE).warnings.join(), "hot slot 77 cannot be divided");
  });

  test("a hot tenant stays in one group if it fits, and is spread if it does not", () => {
    for (const [amount, groups] of [
      [40_000, 1],
      [400_000, 2],
    ] as const) {
      const model = new Model(6);
      model.tenants.set(1, "orders");
      model.requests = [...EVEN, even(amount, 1)];
      model.settle();
      assertEven(model, model.requests);
      assert.is(model.slots.filter((slots) => slots.sizeIn(1) > 0).length, groups);
    }
  });

  test("[B2] slots that are used together move together", () => {
    const model = new Model(9);
    model.requests = EVEN;
    model.links = Array.from({ length: 300 }, (_, index) => [index, HASH_SLOTS - 1 - index]);
    model.settle();
    assertEven(model, EVEN);
    for (const [one, other] of model.links) assert.is(model.ownerOf(one), model.ownerOf(other));
  });

  test("[B2] a workload of multi-key requests on random keys stays in one group, with a warning", () => {
    const model = new Model(6);
    model.requests = EVEN;
    model.tangled = [0];
    model.settle();
    assert.is(model.slots.filter((slots) => slots.sizeIn(0) > 0).length, 1);
    assert.match(assertQuiet(model, 25 * MINUTE).warnings.join(), "hash tag");
  });

  test("a node that runs out of memory gives data away, whatever the requests", () => {
    const model = settled(6);
    model.stored = [{ first: 0, size: 4_000, amount: 0.9e9 }];
    model.run(25 * MINUTE, MINUTE);
    assert.ok(
      model.state().groups.every(({ bytes }) => bytes < 0.72e9),
      model.describe(),
    );
    assertQuiet(model, 25 * MINUTE);
  });
});

suite("balancer: failures and operators", (test) => {
  test("a lost node is replaced after ten minutes, and nothing moves before", () => {
    const model = settled(6);
    model.fail(5);
    assert.is(assertQuiet(model, 9 * MINUTE).detail, "node 5 is unreachable");
    model.run(MINUTE);
    model.settle();
    assert.match(model.describe(), "node 5 is unreachable, and has been for 10 min");
    assert.not.ok(model.slots.some((_, id) => hostsOf(model.map, id).includes(5)));
  });

  test("the countdown to a replacement runs only if the replacement will happen", () => {
    const model = settled(6);
    const reason = (): string => replacementOutlook(model.state(), 5).notReplaced ?? "";
    model.fail(5);
    model.nowMs += 4 * MINUTE;
    assert.equal(replacementOutlook(model.state(), 5), { replaceInMs: 6 * MINUTE });
    model.fail(3, 6);
    assert.match(reason(), /^node 5 .* half of the nodes/);
    model.edit({ kind: "balancing", on: false });
    assert.match(reason(), "balancing is off");
  });

  test("a balancer action counts each hash slot once, however many tenants there are", () => {
    const model = new Model(6);
    for (const namespace of [1, 2, 3]) model.tenants.set(namespace, `tenant-${namespace}`);
    model.settle();
    const counts = model.steps.flatMap(
      ({ action }) => /^move (\d+) hash slots/.exec(action)?.[1] ?? [],
    );
    assert.ok(
      counts.length > 0 && counts.every((count) => Number(count) <= HASH_SLOTS),
      counts.join(),
    );
  });

  test("an unreachable new node gets nothing and does not hold up the others", () => {
    const model = new Model(7);
    model.fail(4);
    const { state, warnings } = model.run(MINUTE);
    assert.is(state, "working");
    assert.match(warnings.join(), "node 4 is unreachable");
    assert.equal(model.layout, ["1,2,3", "5,6,7"]);
  });

  test("a failed zone is not evacuated, but a node is replaced within its zone", () => {
    const model = settled(6, { zones: "abcabc" });
    model.fail(3, 6);
    assert.match(assertQuiet(model, 20 * MINUTE).warnings.join(), "would share a zone");
    model.failedAtMs.delete(6);
    model.settle();
    assert.equal(model.layout.toSorted(), ["1,2,6", "4,5,6"]);
  });

  test("no replica is replaced while half of the nodes are unreachable", () => {
    const model = settled(6);
    model.fail(3, 5, 6);
    assert.match(assertQuiet(model, 20 * MINUTE).warnings.join(), "half of the nodes");
  });

  test("replicas that share a zone are spread, also the voters of group 0", () => {
    const model = settled(6, { zones: "aabbcc" });
    for (const id of model.slots.keys())
      assert.is(zoneConflicts(model.map, hostsOf(model.map, id)), 0);
    assertEven(model, EVEN);
  });

  test("an operator's open move is left alone", () => {
    const model = new Model(6);
    const { text } = KeySlots.ofHashSlots(0, 9);
    model.change({ kind: "move", subject: "x", slots: text, counted: text, to: { group: 0 } });
    assert.is(assertQuiet(model, 2 * MINUTE).detail, "move 1 is in progress");
  });

  test("no slot moves while a load report is missing or a group has no leader", () => {
    const model = settled(6);
    model.nowMs += 20 * MINUTE;
    model.requests = [{ first: 0, size: 4_000, amount: 50_000 }];
    const state = model.state();
    assert.is(planNext(state).step?.edit.kind, "move");
    for (const stale of [
      { load: null },
      { hasLeader: false },
      { slots: KeySlots.ofNamespace(0) },
    ]) {
      const groups = state.groups.map((group) => (group.id === 2 ? { ...group, ...stale } : group));
      assert.is(planNext({ ...state, groups }).step, null);
    }
  });

  test("while balancing is off, only a drain makes progress", () => {
    const model = settled(6);
    model.edit({ kind: "balancing", on: false });
    model.fail(1);
    model.add(7);
    assertQuiet(model, 15 * MINUTE);
    model.remove(6);
    assert.is(model.settle().state, "off");
    assert.equal(model.layout, ["1,2,3", "4,5,7"]);
  });

  test("a host that has left the cluster without a drain is replaced", () => {
    const model = settled(6);
    model.edit({ kind: "balancing", on: false });
    model.add(7);
    model.nodes = model.nodes.filter((node) => node !== 6);
    model.settle();
    assert.equal(model.layout, ["1,2,3", "4,5,7"]);
  });

  test("random clusters, zones and workloads converge to a stable layout", () => {
    for (let seed = 1; seed <= SEEDS; seed += 1) {
      const random = new Prng(`balance ${seed}`);
      const zoneCount = random.below(5);
      const zone = (): string => (zoneCount === 0 ? "" : "abcd".charAt(random.below(zoneCount)));
      const nodes = random.between(3, 12);
      const zones = Array.from({ length: nodes }, zone).join("");
      const model = new Model(nodes, { seed, zones });
      for (let phase = 0; phase < 2; phase += 1) {
        model.requests = Array.from({ length: random.between(1, 4) }, () => ({
          ...{ first: random.below(8_000), size: random.between(500, 8_000) },
          amount: random.between(5_000, 50_000),
        }));
        if (model.nodes.length > 3 && random.chance(1, 2))
          model.remove(model.nodes[random.below(model.nodes.length)] ?? 0);
        else model.add(20 + phase, zone());
        model.settle(40 * MINUTE);
        // The true load can be slightly above the limit while the sampled load is below it.
        if (zoneCount < 2) assertEven(model, model.requests, 1.3);
      }
      model.run(12 * MINUTE, MINUTE);
      model.settle(40 * MINUTE);
      assertCooldown(model);
      assertQuiet(model, 12 * MINUTE);
    }
  });
});
