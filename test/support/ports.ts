/** TCP ports for servers under test. */
import { once } from "node:events";
import { createServer, type Server } from "node:net";
import { CORE_PAIRS } from "./cores.ts";
import { until } from "./until.ts";

/** The ports already handed out in this process, which may not have a listener yet. */
const given = new Set<number>();

/** Below the ephemeral port range, so that no outgoing connection can take a chosen port. */
const FIRST = 10_000;
const COUNT = 22_000;

/** Concurrent test processes use disjoint ports, also across checkouts: each lane has `WIDTH` of every `PERIOD`. */
const LANES = CORE_PAIRS > 2 ? 20 : 10;
const WIDTH = 20;
const PERIOD = LANES * WIDTH;

const below = (bound: number): number => Math.floor(Math.random() * bound);

let ownLane: Promise<number> | undefined;

/** A process owns a lane while it listens on that lane's port below `FIRST`. If all are taken, it shares one. */
async function claimLane(): Promise<number> {
  for (let lane = 0; lane < LANES; lane += 1) {
    if ((await listen(FIRST - 1 - lane))?.unref() !== undefined) return lane;
  }
  return below(LANES);
}

/** The first of `count` ports in a row, below `end`. */
async function draw(count: number, end: number): Promise<number> {
  const start = FIRST + WIDTH * (await (ownLane ??= claimLane()));
  return start + PERIOD * below((end - FIRST) / PERIOD) + below(Math.max(1, WIDTH + 1 - count));
}

/**
 * Returns a loopback port that was free a moment ago, and never the same one twice. Another process may take
 * it first, so the caller should retry if its server cannot bind.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = await draw(1, FIRST + COUNT);
    if (given.has(port) || !(await isFree(port))) continue;
    given.add(port);
    return port;
  }
}

/**
 * Returns the first of `count` consecutive loopback ports that were free a moment ago, as was the port
 * `distance` above each. None of them has been handed out in this process before.
 */
export async function freePortRange(count: number, distance: number): Promise<number> {
  for (;;) {
    const first = await draw(count, FIRST + COUNT - distance);
    const ports = Array.from({ length: count }, (_, step) => [
      first + step,
      first + step + distance,
    ]);
    if (ports.flat().some((port) => given.has(port))) continue;
    if (!(await Promise.all(ports.flat().map(isFree))).every(Boolean)) continue;
    for (const port of ports.flat()) given.add(port);
    return first;
  }
}

/** Waits until nobody listens on a loopback port. */
export async function untilFree(port: number, limitMs: number): Promise<void> {
  await until(`port ${port} is free`, async () => isFree(port), limitMs);
}

async function isFree(port: number): Promise<boolean> {
  const server = await listen(port);
  if (server !== null) await once(server.close(), "close");
  return server !== null;
}

/** Returns null if the port is in use. */
function listen(port: number): Promise<Server | null> {
  const server = createServer((socket) => socket.destroy());
  return once(server.listen(port, "127.0.0.1"), "listening").then(
    () => server,
    () => null,
  );
}
