/** TENANT MIGRATE across several groups, in virtual time. */
// runner: slow
import * as assert from "uvu/assert";
import { MIGRATION_PAGE_KEYS } from "../../src/base/limits.ts";
import { decodeKeyRecords } from "../../src/base/migration.ts";
import { OK } from "../../src/base/reply.ts";
import { planCommand } from "../../src/commands/table.ts";
import { databaseOf } from "../../src/machine/access/tenants.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { runSteps } from "../../src/server/group-plans.ts";
import { fakeServer, fakeSession } from "../commands/fakes.ts";
import { ClusterWorld } from "../replica/cluster-world.ts";
import { Answer } from "../replica/world.ts";
import { suite } from "../support/suite.ts";

suite("cluster/tenant migration", (test) => {
  test("[T4] concurrent LOADs store all keys, and the pages of DUMP have each once", () => {
    const world = ClusterWorld.ready({ groups: 2 });
    const { core } = world.node(1);
    const database = (): number => databaseOf(core.catalog.tenant("app") ?? new Map());
    const tenants = { ...fakeServer().tenants, database };
    const server = fakeServer({ groups: 2, featureLevel: () => FEATURE_LEVEL, tenants });
    const send = (line: string): Answer => {
      const plan = planCommand(`TENANT ${line}`.split(" "), fakeSession(), server);
      if (plan.kind !== "steps") throw new Error(JSON.stringify(plan));
      const answer = new Answer();
      runSteps(core, plan, answer);
      return answer;
    };
    const set = (step: number, phase: string): void =>
      assert.is(world.answered(send(`MIGRATE app SET ${step} ${phase} me l p 60000 0`)), step + 1);
    assert.equal(world.answered(send("SET app")), OK);
    world.pass(500);
    set(0, "redis");
    set(1, "leaving-redis");

    const keys = Array.from({ length: 2.4 * MIGRATION_PAGE_KEYS }, (_, index) => `k${index}`);
    const records = keys.map((key) => `${key} 60000 set 1 me 0`);
    const loads: Answer[] = [];
    while (records.length > 0)
      loads.push(send(`MIGRATE app LOAD 2 ${records.splice(0, 1_000).join(" ")}`));
    for (const load of loads) assert.equal(world.answered(load), OK);
    set(2, "paxlock");

    const pages: string[][] = [];
    for (let cursor = "0"; pages.length === 0 || cursor !== "0";) {
      const [next, page] = world.answered(send(`MIGRATE app DUMP 3 ${cursor}`)) as [
        string,
        string[],
      ];
      pages.push((decodeKeyRecords(page) ?? []).map(({ key }) => key));
      cursor = next;
    }
    assert.equal([pages.length, pages.flat().sort()], [2, keys.sort()]);
  });
});
