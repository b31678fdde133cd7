/** When a node warms up its Lua interpreter. */
import * as assert from "uvu/assert";
import { isError } from "../../src/base/reply.ts";
import type { ScriptEngine, ScriptOutcome } from "../../src/machine/script/port.ts";
import { warmScriptsForTenants } from "../../src/node/warm-scripts.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { newEngine } from "../machine/script/script-fixture.ts";
import { suite } from "../support/suite.ts";

const engine = await newEngine();

/** Starts the warm-up on a node, and returns the growing list of its results. */
function warmUp(world: ClusterWorld, node: number): ScriptOutcome[] {
  const outcomes: ScriptOutcome[] = [];
  const observed: ScriptEngine = {
    compile: () => null,
    run: (script, host) => {
      const outcome = engine.run(script, host);
      outcomes.push(outcome);
      return outcome;
    },
  };
  warmScriptsForTenants(world.node(node).core, observed, world.scheduler);
  world.pass(5_000);
  return outcomes;
}

function addTenant(world: ClusterWorld, name: string): void {
  const args = ["tenant", "set", name, "note", "groups", "1"];
  const answer = world.node(1).write(0, { kind: "command", db: 0, args, keys: [], write: true });
  assert.not.ok(isError(world.answered(answer)));
  world.pass(5_000);
}

suite("node/warm scripts", (test) => {
  test("the warm-up runs once, when the first tenant is created or a node starts with tenants", () => {
    const world = ClusterWorld.ready({ groups: 1 });
    const outcomes = warmUp(world, 2);
    assert.is(outcomes.length, 0);

    addTenant(world, "orders");
    const runs = outcomes.length;
    assert.ok(runs > 0);
    assert.ok(outcomes.every(({ kind, reply }) => kind === "done" && !isError(reply)));

    addTenant(world, "billing");
    assert.is(outcomes.length, runs);
    assert.is(warmUp(world, 3).length, runs);
  });
});
