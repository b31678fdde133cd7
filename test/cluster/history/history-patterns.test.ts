/** A list in `--history-keys`, at and below the feature level that introduced lists. */
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { Sinks } from "./history-sinks.ts";
import { restart } from "../placement/placed-world.ts";

suite("cluster/history-patterns", (test) => {
  test("only the last --history-keys pattern applies until all nodes support lists, and the node reports that", () => {
    const sinks = new Sinks(() => ["db"]);
    const featureLevels = { 3: FEATURES.historyPatternLists - 1 };
    const world = new ClusterWorld({
      featureLevels,
      history: (node, scheduler) => ({
        ...present(sinks.history(node, scheduler), "history is on"),
        keys: "a*, b*",
      }),
    });
    const lock = (...keys: readonly string[]): void => {
      world.pass(6_000);
      for (const key of keys) world.answered(world.node(1).write(0, setNx(key, "owner")));
      world.pass(2_000);
    };
    lock("a1", "b1", "c1");
    assert.equal(sinks.grants("db"), ["b1"]);
    assert.match(world.node(1).core.history.status().problem, "only b* is recorded");

    featureLevels[3] += 1;
    restart(world.node(3));
    lock("a2", "b2", "c2");
    assert.equal(sinks.grants("db"), ["b1", "a2", "b2"]);
    assert.is(world.node(1).core.history.status().problem, "");
  });
});
