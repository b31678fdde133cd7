/** The client works with servers that do not support numbered requests. */
import { FEATURES } from "../../src/machine/feature-level.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { exerciseUnnumbered } from "./unnumbered-requests.ts";

suite(
  "client/older servers",
  (test) => {
    test("every kind of request works while the feature level is held", async () => {
      const args = ["--hold-feature-level", String(FEATURES.numberedRequests - 1)];
      await withPaxlock({ args }, exerciseUnnumbered);
    });
  },
  { timeoutMs: 120_000 },
);
