/** Runs the commands of `../driver.ts` with `paxlock/client`. */
import { EventEmitter, on } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import type { Client, ClientOptions, Leadership, Lock } from "../../../src/client/index.ts";
import {
  ClientClosedError,
  createClient,
  DeadlockError,
  LockLostError,
  NotAcquiredError,
  UnavailableError,
} from "../../../src/client/index.ts";

const clients = new Map<string, { readonly client: Client; readonly ttlMs: number }>();
const cancellations = new Map<string, AbortController>();
const inboxes = new EventEmitter();
let security: Pick<ClientOptions, "tls"> = {};

function outcome(error: unknown): string {
  if (error instanceof LockLostError) return "lost";
  if (error instanceof NotAcquiredError) return "not-acquired";
  if (error instanceof UnavailableError) return "unavailable";
  if (error instanceof ClientClosedError) return "closed";
  if (error instanceof DeadlockError) return "deadlock";
  return String(error);
}

async function work(
  job: string,
  lock: Pick<Lock, "signal" | "revoked" | "throwIfLost"> & Partial<Pick<Leadership, "proclaim">>,
  tokens: readonly unknown[],
): Promise<void> {
  console.log(`${job} granted ${tokens.join(" ")}`);
  lock.signal.addEventListener("abort", () => {
    const { reason } = lock.signal;
    if (reason instanceof LockLostError && reason.reason !== "resigned")
      console.log(`${job} notified`);
  });
  lock.revoked.addEventListener("abort", () => console.log(`${job} revoked`));
  for await (const [command, data] of on(inboxes, job)) {
    if (command === "proclaim") {
      const result = await lock.proclaim?.(data).then(() => "done", outcome);
      console.log(`${job} proclaimed ${result}`);
      continue;
    }
    if (command !== "check") return;
    try {
      lock.throwIfLost();
      console.log(`${job} checked held`);
    } catch (error) {
      console.log(`${job} checked ${outcome(error)}`);
    }
  }
}

interface Task {
  readonly job: string;
  readonly client: Client;
  readonly ttlMs: number;
  readonly key: string;
  readonly signal: AbortSignal;
  readonly args: readonly string[];
}

async function hold({ job, client, ttlMs, key, signal, args }: Task): Promise<string> {
  const [waitMs, ...pairs] = args;
  const terms = new Map(pairs.map((pair) => pair.split("=") as [string, string]));
  const number = (name: string): number => Number(terms.get(name) ?? 0);
  const wait = { waitMs: Number(waitMs), signal };
  const lease = {
    ttlMs: number("ttl") || ttlMs,
    maxHoldMs: number("hold") || Infinity,
    priority: number("priority"),
  };
  const owner = terms.get("owner");
  const candidate = terms.get("candidate");
  const semaphore = { permits: number("permits"), limit: number("limit") };
  const mode = terms.has("shared") ? "shared" : terms.has("limit") ? semaphore : "exclusive";
  const options = { ...lease, ...wait, mode, ...(owner !== undefined && { owner }) } as const;
  if (candidate !== undefined) {
    const election = client.elect(key, { ...lease, candidate, data: terms.get("data") ?? "" });
    await election.lead(async (lead) => work(job, lead, [lead.epoch]), wait);
  } else if (key.includes(",")) {
    await client.withLocks(key.split(","), options, async (set) =>
      work(job, set, [...set.tokens.values()]),
    );
  } else if (terms.has("handle")) {
    const lock = await client.acquire(key, options);
    await work(job, lock, [lock.token]);
    await lock.release();
    lock.throwIfLost();
  } else await client.withLock(key, options, async (lock) => work(job, lock, [lock.token]));
  return "released";
}

async function observe({ job, client, key, signal }: Task): Promise<string> {
  for await (const leader of client.elect(key, { candidate: job }).observe({ signal }))
    console.log(
      job,
      "leader",
      leader ? `${leader.candidate} ${leader.epoch} ${leader.data}` : "none",
    );
  return "done";
}

async function enablePriorities({ client, key }: Task): Promise<string> {
  await client.setOptions(key, { policy: "priority" });
  return "done";
}

async function setLimit({ client, key, args: [limit] }: Task): Promise<string> {
  await client.setOptions(key, { limit: Number(limit) });
  return "done";
}

async function close({ client }: Task): Promise<string> {
  await client.close();
  return "done";
}

function start(
  job: string,
  [name = "", key = "", ...args]: readonly string[],
  run: (task: Task) => Promise<string>,
): void {
  const found = clients.get(name);
  if (found === undefined) throw new Error(`there is no client ${name}`);
  const cancellation = new AbortController();
  cancellations.set(job, cancellation);
  run({ ...found, job, key, args, signal: cancellation.signal }).then(
    (result) => console.log(`${job} ended ${result}`),
    (error: unknown) =>
      console.log(`${job} failed ${String(error)}\n${job} ended ${outcome(error)}`),
  );
}

for await (const line of createInterface({ input: process.stdin })) {
  const [command, name = "", ...args] = line.split(" ");
  if (command === "tls") {
    const [identity] = args.map((path) => ({
      cert: readFileSync(`${path}.pem`),
      key: readFileSync(`${path}.key`),
    }));
    security = { tls: { ca: readFileSync(`${name}.pem`), ...identity } };
  } else if (command === "client") {
    // The other languages retry for the same time.
    const client = createClient({
      addresses: args.slice(1),
      requestTimeoutMs: 10_000,
      ...security,
    });
    clients.set(name, { client, ttlMs: Number(args[0]) });
  } else if (command === "acquire") start(name, args, hold);
  else if (command === "observe") start(name, args, observe);
  else if (command === "priorities") start(name, args, enablePriorities);
  else if (command === "limit") start(name, args, setLimit);
  else if (command === "close") start(name, args, close);
  else if (command === "cancel") cancellations.get(name)?.abort("cancelled");
  else inboxes.emit(name, command, args.join(" "));
}
process.exit(0);
