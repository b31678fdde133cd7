/** TCP ports for servers under test. */
import { createServer } from "node:net";
import { CORE_PAIRS } from "./cores.ts";
import { until } from "./until.ts";

/** The ports already handed out in this process, which may not have a listener yet. */
const given = new Set<number>();

/** Below the ephemeral port range, so that no outgoing connection can take a chosen port. */
const FIRST = 10_000;
const COUNT = 22_000;

/** Concurrent test processes use disjoint ports: each gets 20 of every `PERIOD`. */
const PERIOD = 100 * 2 ** Math.ceil(Math.log2(CORE_PAIRS));
const OFFSET = (20 * Number(process.env["PAXLOCK_TEST_LANE"] ?? 0)) % PERIOD;

/** The first of `count` ports in a row, below `end`. */
function draw(count: number, end: number): number {
  const below = (bound: number): number => Math.floor(Math.random() * bound);
  return FIRST + PERIOD * below((end - FIRST) / PERIOD) + OFFSET + below(Math.max(1, 21 - count));
}

/**
 * Returns a loopback port that was free a moment ago, and never the same one twice. Another process may take
 * it first, so the caller should retry if its server cannot bind.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = draw(1, FIRST + COUNT);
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
    const first = draw(count, FIRST + COUNT - distance);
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

function isFree(port: number): Promise<boolean> {
  const server = createServer();
  return new Promise((resolve) => {
    server.once("error", () => {
      resolve(false);
    });
    server.listen(port, "127.0.0.1", () => {
      server.close(() => {
        resolve(true);
      });
    });
  });
}
