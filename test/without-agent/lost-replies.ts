/** Finds out what each recipe does when a request has run but its reply is lost, and when a request runs late. */
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { withPrograms, type Driver } from "../sdk/driver.ts";
import { withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { withMutingRelay, type MutingRelay } from "./muting-relay.ts";
import { acquire, attempt, isGranted, LEASE_MS, type Build, type Programs } from "./programs.ts";

interface Outcome {
  readonly acquire: "succeeds" | "fails" | "waits for its own lease" | "counts twice";
  readonly unlock: "succeeds" | "fails";
}

async function replay({ port }: Paxlock, request: Buffer): Promise<void> {
  const socket = connect(port, "127.0.0.1");
  socket.write(request);
  socket.write("QUIT\r\n");
  await socket.toArray();
}

async function loseAcquireReply(
  driver: Driver,
  node: Paxlock,
  relay: MutingRelay,
): Promise<Outcome["acquire"]> {
  const observer = await node.client();
  // A library's time limit starts before the relay sees its request.
  const startMs = performance.now();
  const { job, key } = attempt(driver);
  await relay.loseReply(key);
  const hasLock = await isGranted(driver, job);
  const hasWaited = performance.now() - startMs > 0.9 * LEASE_MS;
  if (hasLock) await job.end();
  const remains = (await observer.call("EXISTS", key)) === 1;
  await until(
    `${key} is free`,
    async () => (await observer.call("EXISTS", key)) === 0,
    2 * LEASE_MS,
  );
  if (hasWaited) return "waits for its own lease";
  if (!hasLock) return "fails";
  return remains ? "counts twice" : "succeeds";
}

async function outcomeOf(driver: Driver, node: Paxlock, relay: MutingRelay): Promise<Outcome> {
  const observer = await node.client();
  // Load the library's scripts, so that the lost reply is not NOSCRIPT.
  const first = await acquire(driver);
  await sleep(LEASE_MS / 2);
  await first.job.end();

  const { job, key } = await acquire(driver);
  const leaseMs = async () => Number(await observer.call("PTTL", key));
  const token = await observer.call("LOCK.TOKEN", key);
  await sleep(1_000);
  const renewal = await relay.loseReply(key);
  await sleep(LEASE_MS / 2);
  // Right after a renewal, the next request is certain to be the unlock.
  await until(`${key} is renewed`, async () => (await leaseMs()) > LEASE_MS - 500);
  assert.ok((await leaseMs()) <= LEASE_MS, key);
  assert.is(await observer.call("LOCK.TOKEN", key), token, key);
  await sleep(200);

  const [release, ending] = await Promise.all([relay.loseReply(key), job.end()]);
  await replay(node, renewal);
  assert.is(await observer.call("EXISTS", key), 0, `${key} stays free`);
  await observer.call("SET", key, "rival");
  for (const request of [renewal, release]) await replay(node, request);
  assert.is(await leaseMs(), -1, `late requests do not change the next owner's ${key}`);

  return {
    acquire: await loseAcquireReply(driver, node, relay),
    unlock: ending === "released" ? "succeeds" : "fails",
  };
}

/** Returns the outcomes by recipe. Every recipe must survive the lost reply to a renewal. */
export async function loseReplies(
  build: Build,
  relayed: "port" | "cluster-port" = "port",
): Promise<Record<string, Outcome>> {
  const [port, sentinel, cluster] = [await freePort(), await freePort(), await freePort()];
  const play = async (programs: Programs, relay: MutingRelay) => {
    const args = [
      `--sentinel-port=${sentinel}`,
      `--cluster-port=${cluster}`,
      `--announce-${relayed}=${relay.port}`,
    ];
    return withPaxlock({ port, args }, async (node) =>
      withPrograms(programs, async (drivers) => {
        const outcomes = drivers.map(
          async (driver) => [driver.language, await outcomeOf(driver, node, relay)] as const,
        );
        return Object.fromEntries(await Promise.all(outcomes));
      }),
    );
  };
  // Two more relays give the single node the three Sentinel addresses that the recipes list.
  return withMutingRelay(sentinel, async (second) =>
    withMutingRelay(sentinel, async (third) =>
      withMutingRelay(relayed === "port" ? port : cluster, async (relay) => {
        const ports = {
          main: [relay.port, relay.port, relay.port],
          cluster: [relay.port, relay.port, relay.port],
          sentinel: [sentinel, second.port, third.port],
        };
        return withTemporaryDirectory(async (scratch) => play(await build(scratch, ports), relay));
      }),
    ),
  );
}
