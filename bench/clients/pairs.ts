/** The Node.js program of `main.ts`. */
import { randomUUID } from "node:crypto";
import { Redis } from "ioredis";
import { createClient } from "../../src/client/index.ts";

const [url = "", script = "", pairs, rounds] = process.argv.slice(2);
const redis = new Redis(url);
const client = createClient({ addresses: [url] });
const sha = String(await redis.script("LOAD", script));

async function plain(): Promise<void> {
  const value = randomUUID();
  await redis.set("node", value, "PX", 10_000, "NX");
  if ((await redis.evalsha(sha, 1, "node", value)) !== 1) throw new Error("the lock was not held");
}

async function own(): Promise<void> {
  await (await client.acquire("node")).release();
}

async function cpuTime(pair: () => Promise<void>): Promise<number> {
  const before = process.cpuUsage();
  for (let count = 0; count < Number(pairs); count += 1) await pair();
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

for (let round = 0; round < Number(rounds); round += 1)
  console.log(`${await cpuTime(plain)} ${await cpuTime(own)}`);
redis.disconnect();
await client.close();
