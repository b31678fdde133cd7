/** The warning of `paxlock status` about scripts that can cause an election. */
import * as assert from "uvu/assert";
import { readStatus, statusReply } from "../../src/admin/status.ts";
import { present } from "../../src/base/assert.ts";
import { OK } from "../../src/base/reply.ts";
import { viewCluster } from "../../src/commands/paxos/cluster-view.ts";
import type { ScriptEngine } from "../../src/machine/script/port.ts";
import { SlowScripts } from "../../src/replica/slow-scripts.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld } from "./cluster-world.ts";

const MANY_STEPS = 10_000_000;

/** Runs one script on a cluster with an election timeout of 600 ms, and returns the warnings about it. */
function warningsAfter(nodes: number, tookMs: number, steps: number): string[] {
  let pendingMs = tookMs;
  const scripts: ScriptEngine = {
    compile: () => null,
    run(_run, host) {
      // All nodes share one clock, so only the first run advances it.
      world.clock.monotonic += pendingMs;
      pendingMs = 0;
      host.spent?.(steps);
      return { kind: "done", reply: OK };
    },
  };
  const world = ClusterWorld.ready({ nodes, scripts });
  world.pass(2_000);
  const leader = world.leader(0);
  const script = { kind: "eval", db: 0, sha: "a".repeat(40), keys: [], args: [] } as const;
  world.answered(leader.write(0, { ...script, body: "", readOnly: false }));
  return world.nodes.flatMap(({ core }) => {
    const status = present(readStatus(statusReply(core.status())), "the status is valid");
    return viewCluster(status, []).warnings.filter((text) => text.includes("script"));
  });
}

suite("replica/slow-scripts", (test) => {
  test("status warns about a script that takes over half of the election timeout", () => {
    assert.match(
      warningsAfter(3, 450, MANY_STEPS).join("\n"),
      /^a script or transaction took 450 ms on node \d .* --election-timeout to at least 900ms$/,
    );
  });

  test("a faster script, a pause during a short script and a single node cause no warning", () => {
    assert.equal(warningsAfter(3, 300, MANY_STEPS), []);
    assert.equal(warningsAfter(3, 450, 100), []);
    assert.equal(warningsAfter(1, 450, MANY_STEPS), []);
  });

  test("the warning ends an hour after the last slow script", () => {
    const slow = new SlowScripts(600);
    slow.measured(MANY_STEPS, 450, 0);
    slow.measured(MANY_STEPS, 10, 1_000);
    assert.equal(slow.latest(3_599_000), { tookMs: 450, neededMs: 900 });
    assert.is(slow.latest(3_600_000), null);
  });
});
