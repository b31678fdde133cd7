/** A few simulations with all kinds of faults and all checkers. `features.long.ts` and `runs.long.ts` run more. */
import * as assert from "uvu/assert";
import { EXIT, runOnce } from "./outcome.ts";
import { options, passed } from "./short-runs.ts";
import { DRIFT_BEYOND, FAULT_KINDS } from "./swarm.ts";
import { Tally } from "./tally.ts";
import { suite } from "../support/suite.ts";

suite(
  "sim/smoke",
  (test) => {
    test("clusters of three and five nodes survive every kind of fault, and make progress", () => {
      const total = new Tally();
      for (const seed of ["one", "two", "three", "four", "five", "six"]) {
        total.merge(passed(seed, { faults: FAULT_KINDS }).tally);
      }
      for (const kind of ["grants", "crashes", "leader changes", "partitions"] as const) {
        assert.ok(total.of(kind) > 0, `no run had any ${kind}`);
      }
      assert.ok(total.of("entries decided") > 500, `${total.of("entries decided")} entries`);
      assert.ok(total.of("keys judged") > 10 * total.of("keys left unjudged"));
    });

    test("a cluster without faults answers every call", () => {
      const { tally } = passed("calm", { faults: [], nodes: 3, groups: 4, lockClients: 0 });
      assert.is(tally.of("unknown") + tally.of("timed out"), 0);
      assert.is(tally.of("crashes"), 0);
    });

    test("a single node survives crashes and disk faults", () => {
      passed("alone", { nodes: 1, faults: ["crash", "disk", "clock", "pause"] });
    });

    test("the checkers report a violation if clocks drift more than the nodes assume", () => {
      const given = { driftPpm: 20_000, driftFactor: DRIFT_BEYOND, faults: FAULT_KINDS };
      const outcome = runOnce(options("drift", given));
      assert.is(outcome.kind === "failed" ? outcome.exit : EXIT.ok, EXIT.correctness);
    });
  },
  { timeoutMs: 60_000 },
);
