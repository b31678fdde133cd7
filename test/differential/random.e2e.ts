/** Random programs on a real Redis 7.0 and on Paxlock: every answer is the same. */
import { withBothServers } from "./both-servers.ts";
import { ANY_KEYS, TAGGED_KEYS } from "./commands.ts";
import { compareRandom, timeLimit } from "./compare-random.ts";
import {
  connectionProgram,
  dataProgram,
  leaseProgram,
  passwordProgram,
  scriptProgram,
  transactionProgram,
} from "./programs.ts";
import { suite } from "../support/suite.ts";

suite(
  "differential/random",
  (test) => {
    for (const [name, program, programs] of [
      ["data", dataProgram, 150],
      ["scripts", scriptProgram, 250],
      ["connections", connectionProgram, 200],
      ["leases", leaseProgram, 12],
      ["transactions", transactionProgram, 200],
    ] as const) {
      test(`with one group, the programs for ${name} behave as in Redis`, async () => {
        await withBothServers({}, async (sides) => {
          await compareRandom(sides, program(ANY_KEYS), { name, programs });
        });
      });
    }

    test("with eight groups, data, scripts and leases of tagged keys are as in Redis", async () => {
      await withBothServers({ groups: 8 }, async (sides) => {
        const keys = TAGGED_KEYS;
        const several = { severalGroups: true };
        await compareRandom(sides, dataProgram(keys), {
          ...several,
          name: "data in groups",
          programs: 120,
        });
        await compareRandom(sides, scriptProgram(keys), {
          ...several,
          name: "scripts in groups",
          programs: 150,
        });
        await compareRandom(sides, leaseProgram(keys), {
          ...several,
          name: "leases in groups",
          programs: 8,
        });
      });
    });

    test("unauthenticated clients are treated as in Redis", async () => {
      const password = "secret";
      await withBothServers({ password }, async (sides) => {
        await compareRandom(sides, passwordProgram(ANY_KEYS), {
          name: "strangers",
          programs: 150,
          password,
        });
      });
    });
  },
  { needs: "redis-server", timeoutMs: timeLimit(90_000) },
);
