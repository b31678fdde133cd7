/** Libraries of four languages behind `paxlock agent`, with every combination of fault, role, slot moves and tenant limits. */
// runner: release
// runner: timed (nodes under load must reply within the libraries' timeouts)
// runner: online
import { TOOLCHAINS } from "../sdk/projects.ts";
import { FAULTS, ROLES } from "../without-agent/node-faults.ts";
import { both, otherRecipes } from "../without-agent/programs.ts";
import { suite } from "../support/suite.ts";
import { nodeDefaults, otherWaiters, surviveBehindAgent } from "./default-clients.ts";

const FAILURES = [false, true].flatMap((movesSlots) =>
  ROLES.flatMap((role) => FAULTS.map((fault) => ({ fault, role, movesSlots }))),
);

suite(
  "agent/all-default-clients",
  (test) => {
    for (const [languages, build] of [
      ["Python, Go and Java", both(otherRecipes, otherWaiters)],
      ["Node.js", nodeDefaults],
    ] as const) {
      for (const hasLimits of [true, false]) {
        test(`${languages} libraries notice no node failure, ${hasLimits ? "with" : "without"} the manual's limits`, async () => {
          await surviveBehindAgent(
            build,
            FAILURES.map((failure) => ({ ...failure, hasLimits })),
          );
        });
      }
    }
  },
  { timeoutMs: 900_000, needs: [...TOOLCHAINS, "openssl"] },
);
