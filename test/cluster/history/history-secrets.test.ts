/** The secret with which the nodes digest values: in a new cluster, during an upgrade and after a split. */
// runner: slow
import * as assert from "uvu/assert";
import { OK } from "../../../src/base/reply.ts";
import { FEATURE_LEVEL, FEATURES } from "../../../src/machine/feature-level.ts";
import { allSecrets } from "../../../src/machine/history/secrets.ts";
import { ClusterWorld } from "../../replica/cluster-world.ts";
import { setNx } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";
import { restart } from "../placement/placed-world.ts";
import { SplitWorld } from "../split/split-world.ts";
import { Sinks } from "./history-sinks.ts";

/** Takes a lock under each node's absence, so that several nodes export. Returns the secrets that they have used. */
function secretsInUse(world: ClusterWorld, sinks: Sinks, prefix: string): string[] {
  for (const id of [1, 2, 3]) {
    restart(world.node(id));
    world.pass(4_000);
    assert.is(world.answered(world.node(id).write(0, setNx(prefix + id, "owner"))), OK);
    world.pass(1_000);
  }
  const grants = sinks.stored.filter(
    ({ key, kind }) => key.startsWith(prefix) && kind === "granted",
  );
  assert.is(grants.length, 3);
  return [...new Set(grants.map(({ secret }) => secret))];
}

suite("cluster/history-secrets", (test) => {
  test("a new cluster uses one secret from its first event, on every node and through restarts", () => {
    const sinks = new Sinks(() => ["db"]);
    const world = new ClusterWorld({ history: sinks.history });
    world.pass(3_000);
    const [secret = ""] = secretsInUse(world, sinks, "k");

    assert.equal([...new Set(sinks.stored.map((event) => event.secret))], [secret]);
    assert.match(secret, /^[0-9a-f]{32}$/);
    for (const { core, events } of world.up) {
      assert.is(allSecrets(core.catalog)[0], secret);
      const shown = [events, core.history.status(), core.history.settings];
      assert.not.match(JSON.stringify(shown), secret);
    }
  });

  test("below the feature level, the nodes share an interim secret, which queries still use afterwards", () => {
    const sinks = new Sinks(() => ["db"]);
    const level = FEATURES.keyedDigests - 1;
    const featureLevels = { 1: level, 2: level, 3: level };
    const world = new ClusterWorld({ history: sinks.history, featureLevels, hasDirectories: true });
    world.pass(3_000);
    const before = secretsInUse(world, sinks, "old");
    assert.is(before.length, 1);
    assert.is(world.node(1).core.catalog.historySecrets, "");

    Object.assign(featureLevels, { 1: FEATURE_LEVEL, 2: FEATURE_LEVEL, 3: FEATURE_LEVEL });
    for (const node of world.up) restart(node);
    world.pass(5_000);
    const after = secretsInUse(world, sinks, "new");

    for (const { core } of world.up) assert.equal(allSecrets(core.catalog), [...after, ...before]);
  });

  test("both clusters of a split keep the secret", () => {
    const sinks = new Sinks(() => ["db"]);
    const rig = new SplitWorld({ history: sinks.history });
    rig.complete(1);
    rig.assertServes([4], ["a"]);
    rig.world.pass(3_000);
    const [parent = [], child = []] = [1, 4].map((id) =>
      allSecrets(rig.world.node(id).core.catalog),
    );

    assert.is(new Set(sinks.stored.map(({ cluster }) => cluster)).size, 2);
    assert.is(new Set(sinks.stored.map(({ secret }) => secret)).size, 1);
    assert.equal(child.slice(0, parent.length), parent);
  });
});
