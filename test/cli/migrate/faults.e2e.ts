/** A command that dies in the middle of its pause. `all-faults.e2e.ts` has every fault at every step. */
// runner: slow
import { suite } from "../../support/suite.ts";
import { interruptMoves } from "./faults.ts";

suite(
  "cli/migrate/faults",
  (test) => {
    test("the fleet returns to the source by itself, and a repeated command moves it", async () =>
      interruptMoves("command killed", (step) => ["LOAD", "write"].includes(step)));
  },
  { timeoutMs: 240_000, needs: ["redis-server"] },
);
