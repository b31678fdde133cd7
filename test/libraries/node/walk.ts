/** Runs each lock operation in turn on a cluster that may have nodes down. Usage: `walk.ts LIBRARY MODE PORT…`. */
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster, Redis } from "ioredis";
import Redlock4 from "redlock4";
import Redlock5, { ExecutionError } from "redlock5";
import { EXTEND, UNLOCK, until } from "../support.ts";

const HOST = "127.0.0.1";
const KEY = "order:7";
/** The lease is long, so that no lock expires by accident on a slow machine. */
const LEASE_MS = 60_000;
const SHORT_LEASE_MS = 2_000;

/** Each method returns whether the lock was still held. */
interface Lock {
  readonly extend: (leaseMs: number) => Promise<boolean>;
  readonly release: () => Promise<boolean>;
}

/** Tries once; null when the lock is refused. */
type Acquire = (leaseMs: number) => Promise<Lock | null>;

const [library = "", mode = "", ...ports] = process.argv.slice(2);
const addresses = ports.map((port) => ({ host: HOST, port: Number(port) }));
const url = process.env["REDIS_URL"];
/** Each function returns the connections that a client currently uses for commands. */
const connections: (() => readonly Redis[])[] = [];

function withIoredis(): Acquire {
  const options = mode === "Sentinel" ? { sentinels: addresses, name: "locks" } : addresses[0];
  const single = (): Redis => (url === undefined ? new Redis({ ...options }) : new Redis(url));
  const client = mode === "cluster" ? new Cluster(addresses) : single();
  connections.push(() => (client instanceof Cluster ? client.nodes() : [client]));
  return async (leaseMs) => {
    const owner = randomUUID();
    if ((await client.set(KEY, owner, "PX", leaseMs, "NX")) === null) return null;
    return {
      extend: async (nextMs) => (await client.eval(EXTEND, 1, KEY, owner, nextMs)) === 1,
      release: async () => (await client.eval(UNLOCK, 1, KEY, owner)) === 1,
    };
  };
}

async function withRedlock(): Promise<Acquire> {
  // Commands to a server that is down fail at the next connection attempt.
  const options = { maxRetriesPerRequest: 0, retryStrategy: () => 50 };
  const clients = addresses.map((at) =>
    new Redis({ ...at, ...options }).on("error", () => undefined),
  );
  connections.push(() => clients);
  if (library === "redlock4") {
    return acquiring(new Redlock4(clients, { retryCount: 0 }).on("clientError", logReply));
  }
  const redlock = new Redlock5(clients, { retryCount: 0 }).on("error", logReply);
  // Without preloaded scripts, a slow server would receive the acquire request again after the release.
  for (const { value } of Object.values(redlock.scripts)) await clients[0]?.script("LOAD", value);
  return acquiring(redlock);
}

/** The libraries treat an error like a busy lock. Logging errors distinguishes the two when this program fails. */
function logReply(error: Error): void {
  if (error.name === "ReplyError") console.error(error.message);
}

function acquiring<Held>(redlock: {
  acquire(keys: readonly string[], leaseMs: number): Promise<Held>;
  extend(lock: Held, leaseMs: number): Promise<Held>;
  release(lock: Held): Promise<unknown>;
}): Acquire {
  return async (leaseMs) => {
    const lock = await redlock.acquire([KEY], leaseMs).catch(refusal);
    if (lock === null) return null;
    return {
      extend: async (nextMs) => (await redlock.extend(lock, nextMs).catch(refusal)) !== null,
      release: async () => (await redlock.release(lock).catch(refusal)) !== null,
    };
  };
}

function refusal(thrown: unknown): null {
  if (thrown instanceof ExecutionError || thrown instanceof Redlock4.LockError) return null;
  throw thrown;
}

async function waitFor(acquire: Acquire, leaseMs: number): Promise<Lock | null> {
  let lock: Lock | null = null;
  await until("the lock is granted", async () => (lock = await acquire(leaseMs)) !== null);
  return lock;
}

/** Makes the server close the client's connection. */
async function cut(client: Redis): Promise<void> {
  if (client.status !== "ready") return;
  const id = await client.client("ID");
  await Promise.all([
    once(client, "close"),
    client.call("CLIENT", "KILL", "ID", id, "SKIPME", "no"),
  ]);
}

function step(title: string, passed: boolean | undefined): void {
  if (passed !== true) throw new Error(`not so: ${title}`);
  console.log(`1 passed: ${title}`);
}

const connect = library === "ioredis" ? withIoredis : withRedlock;
const [first, second] = [await connect(), await connect()];

const held = await first(LEASE_MS);
step("a free lock is granted", held !== null);
step("a held one is refused", (await second(LEASE_MS)) === null);
const waiting = waitFor(second, SHORT_LEASE_MS);
step("another one waits", await Promise.race([waiting.then(() => false), sleep(300, true)]));
step("it is released", await held?.release());
const next = await waiting;
step("the other one gets it, and extends it", await next?.extend(LEASE_MS));
step("it cannot be released twice", (await held?.release()) === false);
await sleep(SHORT_LEASE_MS);
step("it is held past its first lease", (await first(LEASE_MS)) === null);
await Promise.all(connections.flatMap((clients) => clients().map(cut)));
step("a new connection is refused", (await first(LEASE_MS)) === null);
step("a new connection releases it", await next?.release());
const short = await waitFor(first, SHORT_LEASE_MS);
const last = await waitFor(second, LEASE_MS);
step("it is lost when its lease ends", (await short?.release()) === false);
step("its new owner has it still", await last?.release());
process.exit();
