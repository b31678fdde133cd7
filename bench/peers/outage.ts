/** Runs in a client process, and continuously acquires and releases locks while the parent kills a server. */
import { setTimeout as sleep } from "node:timers/promises";
import type { LockClient, LockConnection } from "./clients/contract.ts";
import type { OutageOrder, OutageResult } from "./order.ts";

/** A slower attempt counts as failed, because its request may have been lost with the killed server. */
const ATTEMPT_LIMIT_MS = 300;
const PAUSE_MS = 10;
/** The number of grants after which a worker counts as being served. */
const GRANTS_MIN = 5;
/** The keys per worker. A lost request may hold its lock until the lease expires, so the worker moves to its next key. */
const KEYS_EACH = 100;
const READY_WITHIN_MS = 30_000;
const SERVED_WITHIN_MS = 30_000;
/** The minimum time for which the workers keep running after the kill. */
const WATCHED_MS = 1_000;

interface Worker {
  readonly run: Promise<void>;
  grants: number;
  grantsAfterKill: number;
  longestGapMs: number;
}

/** Keys of all workers. */
export function outageKeys({ name, workers }: OutageOrder): string[] {
  return Array.from({ length: workers }, (_, worker) => keysOf(name, worker)).flat();
}

function keysOf(name: string, worker: number): string[] {
  // All keys of a worker share a hash tag, so that the worker stays in one group throughout the run.
  return Array.from({ length: KEYS_EACH }, (_, index) => `${name}-{${worker}}-${index}`);
}

/** Runs until `killed` has settled and every worker is served again. */
export async function runOutage(
  client: LockClient,
  order: OutageOrder,
  { ready, killed }: { ready: () => void; killed: Promise<void> },
): Promise<OutageResult> {
  await client.prepare(outageKeys(order));
  const state = { killed: false, over: false, failed: 0 };
  const workers = Array.from({ length: order.workers }, (_, index) =>
    startWorker({ client, order, index, state }),
  );
  await until(
    READY_WITHIN_MS,
    () => workers.every(({ grants }) => grants >= GRANTS_MIN),
    "locks are not granted before anything was killed",
  );
  await sleep(order.warmUpMs ?? 0);
  for (const worker of workers) worker.longestGapMs = 0;
  ready();
  await killed;
  state.killed = true;
  await sleep(WATCHED_MS);
  await until(
    SERVED_WITHIN_MS,
    () => workers.every(({ grantsAfterKill }) => grantsAfterKill >= GRANTS_MIN),
    `locks are not granted ${SERVED_WITHIN_MS} ms after a server was killed`,
  );
  state.over = true;
  await Promise.all(workers.map(({ run }) => run));
  return { gapsMs: workers.map(({ longestGapMs }) => longestGapMs), failed: state.failed };
}

interface Shift {
  readonly client: LockClient;
  readonly order: OutageOrder;
  readonly index: number;
  readonly state: { killed: boolean; over: boolean; failed: number };
}

function startWorker(shift: Shift): Worker {
  const worker: Worker = {
    run: Promise.resolve().then(() => work(shift, worker)),
    grants: 0,
    grantsAfterKill: 0,
    longestGapMs: 0,
  };
  return worker;
}

async function work({ client, order, index, state }: Shift, worker: Worker): Promise<void> {
  const ports = order.targets[index % order.targets.length] ?? [];
  const keys = keysOf(order.name, index);
  let connection: LockConnection | null = null;
  let grantedMs = performance.now();
  for (let key = 0; !state.over; await sleep(PAUSE_MS)) {
    try {
      connection ??= await connectInTime(client, ports);
      const afterKill = state.killed;
      const release = await inTime(connection.acquire(keys[key % keys.length] ?? ""));
      if (release === null) throw new Error("a lock was not waited for");
      const nowMs = performance.now();
      worker.longestGapMs = Math.max(worker.longestGapMs, nowMs - grantedMs);
      grantedMs = nowMs;
      worker.grants += 1;
      if (afterKill) worker.grantsAfterKill += 1;
      await inTime(release());
    } catch {
      // The errors differ between libraries, so they are only counted. The gap shows their effect.
      state.failed += 1;
      key += 1;
      // A late reply would delay the following ones, so the connection is closed.
      void connection?.close().catch(() => undefined);
      connection = null;
    }
  }
  await connection?.close().catch(() => undefined);
}

async function connectInTime(
  client: LockClient,
  ports: readonly number[],
): Promise<LockConnection> {
  const connecting = client.connect({ ports, contended: false, disturbed: true });
  try {
    return await inTime(connecting);
  } catch (thrown) {
    // Close a connection that is established after the timeout, because no worker will use it.
    connecting.then((late) => late.close()).catch(() => undefined);
    throw thrown;
  }
}

/** Uses a plain timer, because aborting a promise timer creates an error and would make the client the bottleneck. */
function inTime<T>(step: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => {
      reject(new Error(`took longer than ${ATTEMPT_LIMIT_MS} ms`));
    }, ATTEMPT_LIMIT_MS);
    void step.then(resolve, reject).finally(() => clearTimeout(timer));
  });
}

async function until(limitMs: number, done: () => boolean, failure: string): Promise<void> {
  for (const endMs = performance.now() + limitMs; !done(); await sleep(PAUSE_MS)) {
    if (performance.now() > endMs) throw new Error(failure);
  }
}
