/** Runs the `withLock` of the module that its argument names. See `test/sdk/driver.ts` for the protocol. */
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { Redis } from "ioredis";

type Guard = AbortSignal | (() => Promise<unknown>);

type Work = (guard: Guard) => Promise<void>;

const [, , recipe = ""] = process.argv;
const { withLock, withPermit } = (await import(recipe)) as {
  withLock: (key: string, work: Work) => Promise<void>;
  withPermit: (key: string, limit: number, work: Work) => Promise<void>;
};
const releases = new Map<string, AbortController>();

async function count(job: string, key: string, release: AbortSignal): Promise<void> {
  const { redis } = (await import(join(recipe, "../connection.mjs"))) as { redis: Redis };
  for (let expected = 1; !release.aborted; expected += 1) {
    if ((await redis.incr(key)) !== expected) throw new Error("a request ran twice");
    if (expected === 1) console.log(`${job} granted`);
  }
}

async function hold(job: string, name: string): Promise<void> {
  const [key = "", kind] = name.split("/");
  const release = new AbortController();
  releases.set(job, release);
  const work: Work = async (guard) => {
    console.log(`${job} granted`);
    while (await sleep(3_000, true, { signal: release.signal }).catch(() => false)) {
      if (guard instanceof AbortSignal) guard.throwIfAborted();
      else await guard();
    }
  };
  try {
    if (kind === "counter") await count(job, key, release.signal);
    else await (kind === "semaphore" ? withPermit(key, 2, work) : withLock(key, work));
    console.log(`${job} ended released`);
  } catch (thrown) {
    console.log(`${job} ended ${String(thrown)}`);
  }
}

for await (const line of createInterface(process.stdin)) {
  const [command, job = "", , key = ""] = line.split(" ");
  if (command === "acquire") void hold(job, key);
  if (command === "release") releases.get(job)?.abort();
}
