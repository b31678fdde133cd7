/** Runs the steps of an order over connections to a lock service, within a client process. */
import { setTimeout as sleep } from "node:timers/promises";
import type { LockClient, LockConnection, Release } from "./clients/contract.ts";
import { LatencyRecorder } from "./latency.ts";
import type { ClientOrder, ContendedStep, HeldStep, PairsStep, Step, StepResult } from "./order.ts";
import { residentBytes, usageOf, usedSince, type Usage } from "./usage.ts";
import { untilSteady } from "./warm-up.ts";

/** The maximum number of concurrent connection attempts. More would overflow the listen queue. */
const CONNECTED_AT_ONCE = 100;
/** A single worker cycles through this many keys, so that it reaches every group of a service. */
const KEYS_MIN = 64;
/** A step fails if no pair completes within this time. */
const FIRST_PAIR_LIMIT_MS = 20_000;
/** Workers that are still waiting for a lock at the end of a step must be served within this time. */
const DRAIN_LIMIT_MS = 30_000;

/** The counters of a step's measured period. */
class Tally {
  readonly acquire = new LatencyRecorder();
  readonly release = new LatencyRecorder();
  readonly turns: number[];
  pairs = 0;
  /** Includes the pairs of the warm-up. */
  allPairs = 0;
  missed = 0;
  held = 0;
  measuring = false;

  constructor(workers: number) {
    this.turns = new Array<number>(workers).fill(0);
  }

  acquired(ms: number, worker: number): void {
    this.held += 1;
    if (!this.measuring) return;
    this.acquire.record(ms);
    this.turns[worker] = (this.turns[worker] ?? 0) + 1;
  }

  released(ms: number): void {
    this.allPairs += 1;
    if (!this.measuring) return;
    this.release.record(ms);
    this.pairs += 1;
  }
}

/** Runs the steps sequentially, and reports each result. */
export async function runOrder(
  client: LockClient,
  order: ClientOrder,
  told: (result: StepResult) => void,
): Promise<void> {
  const connections: LockConnection[] = [];
  let kind: Step["kind"] | null = null;
  for (const [index, step] of order.steps.entries()) {
    const keys = keysOf(step, `${order.name}-${index}`);
    await client.prepare(keys);
    if (kind !== step.kind) await close(connections.splice(0));
    kind = step.kind;
    await connect({ client, order, step, connections });
    told(await runStep(step, { connections, keys, servers: order }));
  }
  await close(connections);
}

async function close(connections: readonly LockConnection[]): Promise<void> {
  await Promise.all(connections.map((connection) => connection.close()));
}

/** Opens the additional connections that a step needs, and reuses existing connections of the same kind. */
async function connect({
  client,
  order: { targets, firstTarget, login },
  step,
  connections,
}: {
  client: LockClient;
  order: ClientOrder;
  step: Step;
  connections: LockConnection[];
}): Promise<void> {
  const wanted = connectionsOf(step, targets.length);
  while (connections.length < wanted) {
    const next = Math.min(CONNECTED_AT_ONCE, wanted - connections.length);
    const some = Array.from({ length: next }, (_, index) => {
      const ports = targets[(firstTarget + connections.length + index) % targets.length] ?? [];
      return client.connect({
        ports,
        login,
        contended: step.kind === "contended",
        crowded: step.kind === "held",
        disturbed: false,
      });
    });
    connections.push(...(await Promise.all(some)));
  }
}

function connectionsOf(step: Step, targets: number): number {
  switch (step.kind) {
    case "pairs":
      return targets;
    case "contended":
      return step.workers;
    case "held":
      return step.connections;
  }
}

/** All keys of a step. They have no hash tag, so each may be in any group. */
export function keysOf(step: Step, name: string): string[] {
  return Array.from({ length: keyCount(step) }, (_, index) => `${name}-${index}`);
}

function keyCount(step: Step): number {
  switch (step.kind) {
    case "pairs":
      return step.workers * keysEach(step);
    case "contended":
      return step.locks;
    case "held":
      return step.connections * heldKeysEach(step);
  }
}

function keysEach({ workers }: PairsStep): number {
  return Math.max(1, Math.floor(KEYS_MIN / workers));
}

/** Returns enough keys per connection that each lock is released before its key is used again. */
function heldKeysEach({ everyMs, holdMs }: HeldStep): number {
  return Math.floor(holdMs / everyMs) + 1;
}

interface Stage {
  readonly connections: readonly LockConnection[];
  readonly keys: readonly string[];
  readonly servers: Servers;
}

/** The servers whose resource usage is measured. */
type Servers = Pick<ClientOrder, "serverPids" | "device">;

async function runStep(step: Step, stage: Stage): Promise<StepResult> {
  switch (step.kind) {
    case "pairs":
      return runWorkers({ step, stage, holdMs: 0, keyAt: pairKey(step, stage.keys) });
    case "contended":
      return runWorkers({
        step,
        stage,
        holdMs: step.holdMs,
        keyAt: contendedKey(step, stage.keys),
      });
    case "held":
      return runHeld(step, stage);
  }
}

/** Returns the key for a worker's next pair. */
type KeyAt = (worker: number, turn: number) => string;

function pairKey(step: PairsStep, keys: readonly string[]): KeyAt {
  const each = keysEach(step);
  return (worker, turn) => keys[worker * each + (turn % each)] ?? "";
}

function contendedKey({ locks }: ContendedStep, keys: readonly string[]): KeyAt {
  return (worker) => keys[worker % locks] ?? "";
}

/** Runs closed-loop workers: each sends its next request after it has released its lock. */
async function runWorkers({
  step,
  stage: { connections, servers },
  holdMs,
  keyAt,
}: {
  step: PairsStep | ContendedStep;
  stage: Stage;
  holdMs: number;
  keyAt: KeyAt;
}): Promise<StepResult> {
  const tally = new Tally(step.workers);
  const holders = new Set<string>();
  let over = false;
  const isOver = (): boolean => over;
  const work = async (worker: number): Promise<void> => {
    const connection = connections[worker % connections.length];
    if (connection === undefined) throw new Error("there is no connection");
    for (let turn = 0; !isOver(); turn += 1) {
      const key = keyAt(worker, turn);
      const askedMs = performance.now();
      const release = await connection.acquire(key, isOver);
      if (release === null) return;
      // All workers of a lock are in this process, so this check detects a double grant.
      if (holders.has(key)) throw new Error(`two workers hold ${key}`);
      holders.add(key);
      tally.acquired(performance.now() - askedMs, worker);
      if (holdMs > 0 && !isOver()) await sleep(holdMs);
      holders.delete(key);
      const releasedMs = performance.now();
      tally.held -= 1;
      await release();
      tally.released(performance.now() - releasedMs);
    }
  };
  const workers = Promise.all(Array.from({ length: step.workers }, (_, index) => work(index)));
  let figures;
  try {
    figures = await unlessEnded(workers, async (signal) =>
      measured(step, { tally, servers, signal }),
    );
  } finally {
    // Stop the workers after a failure too, or the others would run forever.
    over = true;
  }
  if (!("seconds" in figures)) throw new Error("the workers ended before the time was over");
  const late = sleep(DRAIN_LIMIT_MS, "late", { ref: false });
  if ((await Promise.race([workers, late])) === "late") {
    throw new Error(`workers still waited after ${DRAIN_LIMIT_MS} ms`);
  }
  return figures;
}

/** Returns the result of `measuring`. If the load ends first, the measurement is aborted through its signal. */
async function unlessEnded<T>(
  ending: Promise<T>,
  measuring: (signal: AbortSignal) => Promise<StepResult>,
): Promise<T | StepResult> {
  const stop = new AbortController();
  const figures = measuring(stop.signal);
  figures.catch(() => undefined);
  try {
    return await Promise.race([figures, ending]);
  } finally {
    stop.abort();
  }
}

/** Waits for the warm-up, then for the time that is measured. */
async function measured(
  { warmUpMs, settling, measureMs }: Step,
  {
    tally,
    servers: { serverPids: pids, device },
    signal,
  }: { readonly tally: Tally; readonly servers: Servers; readonly signal: AbortSignal },
): Promise<StepResult> {
  const pause = async (ms: number): Promise<void> => {
    await sleep(ms, null, { signal });
  };
  const rateOver = async (ms: number): Promise<number> => {
    const [pairs, startMs] = [tally.allPairs, performance.now()];
    await pause(ms);
    return (tally.allPairs - pairs) / (performance.now() - startMs);
  };
  await pause(warmUpMs);
  const wasRising =
    settling !== undefined &&
    !(await untilSteady(settling.windowsMax, () => rateOver(settling.windowMs)));
  const serversBefore = usageOf(pids, device);
  const clientBefore = process.cpuUsage();
  const beganMs = performance.now();
  tally.measuring = true;
  await pause(measureMs);
  // If no pair completes in the measured period, the period extends to the next pair. A lock that was acquired before
  // the period adds a release, but no grant.
  const isEmpty = (): boolean => tally.pairs === 0 || tally.acquire.count === 0;
  for (const endMs = beganMs + FIRST_PAIR_LIMIT_MS; isEmpty(); await pause(1)) {
    if (performance.now() > endMs) break;
  }
  tally.measuring = false;
  const seconds = (performance.now() - beganMs) / 1000;
  const { user, system } = process.cpuUsage(clientBefore);
  const used: Usage = usedSince(serversBefore, usageOf(pids, device));
  return {
    pairs: tally.pairs,
    seconds,
    acquire: tally.acquire.result(),
    release: tally.release.result(),
    clientSeconds: (user + system) / 1e6,
    serverSeconds: used.processorSeconds,
    deviceBytes: used.deviceBytes,
    serverResidentBytes: residentBytes(pids),
    fewestTurns: Math.min(...tally.turns),
    mostTurns: Math.max(...tally.turns),
    heldAtEnd: tally.held,
    missed: tally.missed,
    wasRising,
  };
}

/** One lock of a {@link HeldStep}. */
interface Held {
  readonly keyIndex: number;
  readonly release: Release;
  readonly untilMs: number;
}

/** The polling interval for scheduled requests, and thus their maximum delay. */
const TICK_MS = 1;

/**
 * An open loop: locks are taken when they are due, whether or not the service keeps up. The start of
 * every connection is shifted, so that requests come evenly.
 */
async function runHeld(step: HeldStep, { connections, keys, servers }: Stage): Promise<StepResult> {
  const { everyMs, holdMs } = step;
  const count = step.connections;
  const keysPerWorker = heldKeysEach(step);
  const tally = new Tally(count);
  /** Tracks whether each connection is waiting for a grant, and whether each key is held or being released. */
  const asking = new Array<boolean>(count).fill(false);
  const taken = new Array<boolean>(keys.length).fill(false);
  /** In the order of the grants, so the first is due first. */
  const held: Held[] = [];
  let pending = 0;
  let failing = (_: Error): void => undefined;
  const failed = new Promise<never>((_, reject) => {
    failing = reject;
  });
  // Ignore failures after the first one or after the end of the step, because nothing awaits them.
  failed.catch(() => undefined);
  const succeeded = (): void => {
    pending -= 1;
  };
  const threw = (thrown: unknown): void => {
    failing(new Error("a lock was not taken or freed", { cause: thrown }));
  };
  const start = (task: Promise<void>): void => {
    pending += 1;
    task.then(succeeded, threw);
  };
  const take = async (worker: number, keyIndex: number, dueMs: number): Promise<void> => {
    const connection = connections[worker];
    if (connection === undefined) throw new Error("there is no connection");
    asking[worker] = true;
    taken[keyIndex] = true;
    const release = await connection.acquire(keys[keyIndex] ?? "");
    if (release === null) throw new Error("a lock was not waited for");
    asking[worker] = false;
    tally.acquired(performance.now() - dueMs, worker);
    held.push({ keyIndex, release, untilMs: performance.now() + holdMs });
  };
  const free = async ({ keyIndex, release }: Held): Promise<void> => {
    tally.held -= 1;
    const askedMs = performance.now();
    await release();
    tally.released(performance.now() - askedMs);
    taken[keyIndex] = false;
  };

  const beganMs = performance.now();
  let sequence = 0;
  let over = false;
  const tick = (): void => {
    const nowMs = performance.now();
    for (; !over; sequence += 1) {
      const dueMs = beganMs + (sequence * everyMs) / count;
      if (dueMs > nowMs) break;
      const worker = sequence % count;
      const keyIndex = worker * keysPerWorker + (Math.floor(sequence / count) % keysPerWorker);
      if (asking[worker] === true || taken[keyIndex] === true) {
        if (tally.measuring) tally.missed += 1;
      } else start(take(worker, keyIndex, dueMs));
    }
    for (let next = held[0]; next !== undefined; next = held[0]) {
      if (next.untilMs > nowMs && !over) break;
      held.shift();
      start(free(next));
    }
  };
  const timer = setInterval(tick, TICK_MS);
  try {
    const figures = await unlessEnded(failed, async (signal) =>
      measured(step, { tally, servers, signal }),
    );
    over = true;
    const limitMs = performance.now() + DRAIN_LIMIT_MS;
    while ((pending > 0 || held.length > 0) && performance.now() < limitMs) {
      await Promise.race([sleep(TICK_MS), failed]);
    }
    if (pending > 0) throw new Error(`requests still waited after ${DRAIN_LIMIT_MS} ms`);
    return figures;
  } finally {
    clearInterval(timer);
  }
}
