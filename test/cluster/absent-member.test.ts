/** The feature level of a cluster in which a member's release is unknown. */
import * as assert from "uvu/assert";
import type { Transport } from "../../src/base/ports.ts";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { TestNode } from "../replica/cluster-world.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { suite } from "../support/suite.ts";

/** Node 3 never announces its release. */
class World extends ClusterWorld {
  override transportOf(from: TestNode): Transport {
    return {
      ...super.transportOf(from),
      featureLevelOf: (id) => (id === 3 ? undefined : this.featureLevelOf(id)),
    };
  }

  levelsAfter(ms: number): number[] {
    this.until("every group has a leader", () => this.allLed());
    this.pass(ms);
    return [...new Set(this.node(1).core.groups.map(({ summary }) => summary.level))];
  }
}

suite("cluster/absent-member", (test) => {
  test("a new cluster reaches its full level without a member that has never started", () => {
    const world = new World({ hasDirectories: true });
    world.node(3).kill();

    assert.equal(world.levelsAfter(1_000), [LEAST_FEATURE_LEVEL]);
    assert.equal(world.levelsAfter(5_000), [FEATURE_LEVEL]);
  });

  test("a member that has taken part keeps the level down while it is away", () => {
    const world = new World({ hasDirectories: true });
    world.until("the roster", () => world.node(1).core.catalog.roster.directories.size === 3);
    world.node(3).kill();

    assert.equal(world.levelsAfter(10_000), [LEAST_FEATURE_LEVEL]);
  });

  test("a new cluster keeps the level of a member with the previous release", () => {
    const world = new World({ hasDirectories: true, featureLevels: { 2: LEAST_FEATURE_LEVEL } });
    world.node(3).kill();

    assert.equal(world.levelsAfter(10_000), [LEAST_FEATURE_LEVEL]);
  });
});
