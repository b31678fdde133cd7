/** The retention period that a node applies right after a restart. */
import * as assert from "uvu/assert";
import { present } from "../../../src/base/assert.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { suite } from "../../support/suite.ts";
import { Sinks } from "./history-sinks.ts";
import { restart } from "../placement/placed-world.ts";

const DAY_MS = 86_400_000;

suite("cluster/history-retention", (test) => {
  test("a node that restarts with a longer retention never deletes with the old one", () => {
    const sinks = new Sinks(() => ["db"]);
    let keepMs = DAY_MS;
    const world = new ClusterWorld({
      history: (node, scheduler) => ({
        ...present(sinks.history(node, scheduler), "history is on"),
        keepMs,
      }),
    });
    const periodsAfterRestart = (ownMs: number): (number | null)[] => {
      keepMs = ownMs;
      sinks.retentions.clear();
      restart(world.node(1));
      world.pass(6_000);
      return [...sinks.retentions];
    };
    world.pass(6_000);

    assert.equal(periodsAfterRestart(DAY_MS / 2), [DAY_MS]);
    assert.equal(periodsAfterRestart(30 * DAY_MS), [30 * DAY_MS]);
    assert.equal(periodsAfterRestart(0), [null]);
  });
});
