/**
 * Runs unmodified clients against real clusters of three and five nodes. Nodes are killed, paused,
 * partitioned and restarted, their wall clocks jump, and their disks fill up.
 *
 * `CHAOS_SEED=…` repeats a run. `CHAOS_MINUTES=…` runs for longer, half of the time with five nodes. The test
 * needs Linux and permission to create namespaces. `lab.ts` describes the environment.
 */
// runner: timed (needs both cores)
// runner: same-node (checks safety on the oldest Node)
import * as assert from "uvu/assert";
import { unmetNeeds } from "../support/needs.ts";
import { suite } from "../support/suite.ts";
import { inLab, LAB_PROGRAMS, runInLab } from "./lab.ts";

const needs = [...LAB_PROGRAMS, "namespaces"] as const;
const unmet = unmetNeeds(needs);

if (unmet.length > 0) {
  suite("chaos", (test) => test("the lab can be built", () => assert.equal(unmet, [])), { needs });
} else if (inLab()) {
  await import("./chaos-rules.ts");
} else {
  await runInLab(process.argv.slice(1));
}
