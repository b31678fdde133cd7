/** Runs recipes of `docs/without-an-agent.md` as the manual's example tenant. */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { withPrograms } from "../sdk/driver.ts";
import { addManualTenant, TENANT_LOGIN } from "../support/manual-tenant.ts";
import { withTestbed } from "./node-faults.ts";
import { acquire, withVariables, type Build } from "./programs.ts";
import { Workload } from "./workload.ts";

/** Every recipe renews its lock within this time. */
const RENEWAL_MS = 4_000;

/** Each program holds and renews one lock, while it takes and releases every kind of lock that has a lease. */
export async function runAsTenant(build: Build): Promise<void> {
  await withTestbed(async ({ cluster, scratch, ports }) => {
    await addManualTenant(cluster);
    const programs = withVariables(await build(scratch, ports), TENANT_LOGIN);
    const { LOCK_USER: username, LOCK_PASSWORD: password } = TENANT_LOGIN;
    const observer = new Redis({ port: cluster.clientPort(1), username, password });
    await withPrograms(programs, async (drivers) => {
      const held = await Promise.all(drivers.map(acquire));
      const workload = new Workload(drivers, observer);
      assert.equal(await workload.withLeasesOnly(async () => sleep(RENEWAL_MS)), []);
      for (const { job, key } of held) {
        assert.is(await observer.exists(key), 1, `${key} belongs to the tenant`);
        assert.is(await job.end(), "released", key);
      }
    }).finally(() => observer.disconnect());
  });
}
