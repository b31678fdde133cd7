/** A list in `--history-keys`. */
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { Sinks } from "./history-sinks.ts";

suite("cluster/history-patterns", (test) => {
  test("every pattern of --history-keys applies", () => {
    const sinks = new Sinks(() => ["db"]);
    const world = new ClusterWorld({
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
    assert.equal(sinks.grants("db"), ["a1", "b1"]);
    assert.is(world.node(1).core.history.status().problem, "");
  });
});
