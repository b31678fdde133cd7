/** A short comparison with Redis through `paxlock agent`. `all-through-agent.e2e.ts` has the full one. */
import { suite } from "../support/suite.ts";
import { withBothServers } from "./both-servers.ts";
import { ANY_KEYS } from "./commands.ts";
import { compareRandom, timeLimit } from "./compare-random.ts";
import { connectionProgram, dataProgram, scriptProgram, transactionProgram } from "./programs.ts";

const PROGRAMS = {
  data: dataProgram,
  scripts: scriptProgram,
  connections: connectionProgram,
  transactions: transactionProgram,
};

suite(
  "differential/through-agent",
  (test) => {
    test("through an agent, data, scripts, connections and transactions are as in Redis", async () => {
      await withBothServers({ hasAgent: true }, async (sides) => {
        for (const [name, program] of Object.entries(PROGRAMS))
          await compareRandom(sides, program(ANY_KEYS), { name, programs: 40 });
      });
    });
  },
  { needs: "redis-server", timeoutMs: timeLimit(90_000) },
);
