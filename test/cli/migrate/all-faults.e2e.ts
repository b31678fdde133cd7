/** Every fault at every step of `paxlock migrate`, in both directions. */
// runner: release
import { suite } from "../../support/suite.ts";
import { FAULTS, interruptMoves } from "./faults.ts";

suite(
  "cli/migrate/all-faults",
  (test) => {
    for (const fault of FAULTS)
      test(`${fault} at any step: no lock is lost or held twice`, async () =>
        interruptMoves(fault));
  },
  { timeoutMs: 900_000, needs: ["redis-server"] },
);
