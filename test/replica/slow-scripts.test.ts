/** Followers run a script that may be slow while the leader does, so that clients wait for only one run. */
import * as assert from "uvu/assert";
import type { ScriptEngine } from "../../src/machine/script/port.ts";
import { suite } from "../support/suite.ts";
import { ClusterWorld } from "./cluster-world.ts";
import { echoEngine } from "./world.ts";

const SCRIPT = { db: 0, sha: "s".repeat(40), body: "body", keys: [], args: [], readOnly: false };

/** Returns the number of followers that run a script if the leader sends nothing once its own run has begun. */
function followerRuns(earlierRuns: number): number {
  let onRun = (): void => undefined;
  const scripts: ScriptEngine = {
    ...echoEngine,
    run: (script, host) => {
      onRun();
      return echoEngine.run(script, host);
    },
  };
  const world = ClusterWorld.ready({ groups: 1, scripts });
  world.pass(1_000);
  const leader = world.leader(0);
  const evaluate = (): void => {
    world.answered(leader.write(0, { kind: "eval", ...SCRIPT }));
    world.pass(200);
  };
  for (let run = 0; run < earlierRuns; run += 1) evaluate();

  let runs = 0;
  onRun = () => {
    runs += 1;
    world.linkMs = 10_000;
  };
  evaluate();
  return runs - 1;
}

suite("replica/slow scripts", (test) => {
  test("the leader announces the commit of a new script before it runs the script", () => {
    assert.is(followerRuns(0), 2);
  });

  test("a known script that was fast costs no additional message", () => {
    assert.is(followerRuns(1), 0);
  });
});
