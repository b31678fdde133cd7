/** The node count that an autoscaler follows. A node of the model serves 20,000 requests per second. */
import * as assert from "uvu/assert";
import { desiredNodes } from "../../../src/cluster/balance/desired-nodes.ts";
import type { DominantNode } from "../../../src/cluster/status/command-rates.ts";
import { suite } from "../../support/suite.ts";
import { even, MINUTE, Model, type Part } from "./model.ts";

const DOMINANT = { node: 2, commandsPerSecond: 50_000, commandsPercent: 99 };

const hot = (first: number, amount: number): Part => ({ first, size: 1, amount });

function loaded(nodes: number, ...requests: readonly Part[]): Model {
  const model = new Model(nodes);
  model.requests = requests;
  model.settle();
  model.run(MINUTE);
  return model;
}

function assertDesired(
  model: Model,
  count: number,
  warning = /^$/,
  dominant: DominantNode | null = null,
): void {
  const desired = desiredNodes(model.state(), dominant);
  assert.ok(desired);
  assert.is(desired.count, count);
  assert.match(desired.warnings.join(), warning);
}

suite("balancer: desired nodes", (test) => {
  test("the desired node count follows the larger of requests and memory", () => {
    const model = loaded(6, even(50_000));
    assertDesired(model, 9);
    model.requests = [];
    assertDesired(model, 3);
    model.stored = [even(0.8e9)];
    assertDesired(model, 6);
    model.fail(5, 6);
    assert.is(desiredNodes(model.state(), null), null);
  });

  test("clients on one node stop the growth for requests, but not for memory", () => {
    for (const nodes of [3, 6]) {
      const model = loaded(nodes, even(50_000));
      assertDesired(model, nodes, /node 2 receives 99%/, DOMINANT);
      model.requests = [even(5_000)];
      assertDesired(model, 3, /^$/, DOMINANT);
      model.stored = [even(1.5e9)];
      assertDesired(model, 9, /^$/, DOMINANT);
    }
  });

  test("a hot slot needs one group, and other load needs another only if it matters", () => {
    assertDesired(loaded(3, hot(7, 90_000), even(500)), 3, /--node-capacity .* hot slot 7/);
    assertDesired(loaded(3, hot(7, 50_000), hot(9, 50_000)), 6, /hot slot 9/);
    for (const nodes of [3, 6])
      assertDesired(loaded(nodes, hot(7, 90_000), even(15_000)), 6, /hot slot 7/);
  });

  test("slots that are used together need one group", () => {
    const model = loaded(3, hot(7, 15_000), hot(9, 15_000));
    assertDesired(model, 6);
    model.links = [[7, 9]];
    assertDesired(model, 3, /2 slots that are used together/);
  });

  test("a hot tenant can use more nodes, unless it combines unrelated keys", () => {
    const model = loaded(3, even(50_000, 1));
    model.tenants.set(1, "orders");
    assertDesired(model, 9);
    model.tangled = [1];
    assertDesired(model, 3, /keys that are used together/);
  });

  test("data in one slot needs one group", () => {
    const model = loaded(3);
    model.stored = [hot(7, 0.9e9)];
    assertDesired(model, 3, /memory limit .* slot 7/);
  });

  test("no node is added while the balancer is off", () => {
    const model = loaded(6, even(50_000));
    model.edit({ kind: "balancing", on: false });
    assertDesired(model, 6, /the balancer is off/);
  });
});
