/** Runs the commands of `../driver.ts` with `paxlock/client`. */
import { EventEmitter, on } from "node:events";
import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import type { Client, ClientOptions, Lock } from "../../../src/client/index.ts";
import {
  createClient,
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
  return String(error);
}

async function work(job: string, lock: Lock): Promise<void> {
  console.log(`${job} granted ${lock.token}`);
  lock.signal.addEventListener("abort", () => {
    if (lock.signal.reason instanceof LockLostError) console.log(`${job} notified`);
  });
  for await (const [command] of on(inboxes, job)) {
    if (command !== "check") return;
    try {
      lock.throwIfLost();
      console.log(`${job} checked held`);
    } catch (error) {
      console.log(`${job} checked ${outcome(error)}`);
    }
  }
}

async function hold(job: string, [name = "", key = "", waitMs]: readonly string[]): Promise<void> {
  const found = clients.get(name);
  if (found === undefined) throw new Error(`there is no client ${name}`);
  const cancellation = new AbortController();
  cancellations.set(job, cancellation);
  const options = { ttlMs: found.ttlMs, waitMs: Number(waitMs), signal: cancellation.signal };
  const held = found.client.withLock(key, options, async (lock) => work(job, lock));
  await held.catch((error: unknown) => console.log(`${job} failed ${String(error)}`));
  console.log(`${job} ended ${await held.then(() => "released", outcome)}`);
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
  } else if (command === "acquire") void hold(name, args);
  else if (command === "cancel") cancellations.get(name)?.abort("cancelled");
  else inboxes.emit(name, command);
}
process.exit(0);
