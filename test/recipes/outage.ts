/** Stops the only node for longer than the recipes' retries and leases. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { withPrograms, type Driver } from "../languages/driver.ts";
import { withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { acquire, attempt, LEASE_MS, type Build } from "./programs.ts";

async function play(node: Paxlock, drivers: readonly Driver[]): Promise<void> {
  const holders = await Promise.all(drivers.map(acquire));
  const library = drivers.find(({ language }) => language === "redis-semaphore");
  const permit = library && attempt(library, "semaphore").job;
  await permit?.until("granted");
  await node.kill();
  for (const [index, { job }] of holders.entries()) drivers[index]?.send(`release ${job.name}`);
  const old = library && attempt(library, "semaphore");
  await sleep(LEASE_MS);
  if (permit) assert.match(await permit.until("ended"), "Lost semaphore");
  await node.restart();

  await Promise.all(drivers.map(acquire));
  const observer = await node.client();
  if (old) {
    assert.match(await old.job.until("ended"), "timed out");
    assert.is(await observer.call("EXISTS", old.key), 0, "an old acquisition is not delivered");
  }
  for (const { key } of holders) {
    await until(
      `${key} is free`,
      async () => (await observer.call("EXISTS", key)) === 0,
      2 * LEASE_MS,
    );
  }
}

/** Every recipe must stop renewing a lock whose unlock has failed, and work again afterwards. */
export async function surviveOutage(build: Build): Promise<void> {
  const [port, sentinel, cluster] = [await freePort(), await freePort(), await freePort()];
  const hosts = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
  const ports = {
    hosts,
    main: hosts.map(() => port),
    sentinel: hosts.map(() => sentinel),
    cluster: hosts.map(() => cluster),
  };
  const args = [
    `--sentinel-port=${sentinel}`,
    `--cluster-port=${cluster}`,
    `--bind=${hosts.join()}`,
    "--announce-host=127.0.0.1",
  ];
  await withTemporaryDirectory(async (scratch) => {
    const programs = await build(scratch, ports);
    await withPaxlock({ port, args }, async (node) =>
      withPrograms(programs, async (drivers) => play(node, drivers)),
    );
  });
}
