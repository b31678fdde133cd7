/** An application that counts under a lock, with the default settings of ioredis. It prints each value and problem. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";

const RELEASE = `if redis.call("GET", KEYS[1]) == ARGV[1] then return redis.call("DEL", KEYS[1]) end`;

const report = (problem: unknown): void => console.log(`problem: ${String(problem)}`);

const redis = new Redis();
// The library would hide a disconnection by sending its requests again.
redis.on("error", report).on("close", () => report("the connection closed"));

async function count(): Promise<void> {
  const owner = randomUUID();
  if ((await redis.set("lock", owner, "PX", 60_000, "NX")) === null) return;
  const value = Number(await redis.get("counter")) + 1;
  await sleep(50);
  await redis.set("counter", value);
  console.log(value);
  if ((await redis.eval(RELEASE, 1, "lock", owner)) !== 1) report("the lock was lost");
}

for (; ; await sleep(Math.random() * 100)) await count().catch(report);
