/**
 * Measures the cost of waiting: hand-offs between many clients on three nodes, one lock with a long queue, and the
 * effect of a large LOCK.LIST on other clients.
 */
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { ManagedProcess } from "../../test/support/managed-process.ts";
import { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import type { LockSystem } from "../lock-server.ts";
import { startHandOffSketch } from "../sketch/sketch.ts";
import { reached, type LoadRow, type Target, type Unit } from "../report.ts";
import { median, summarize, type Summary } from "../statistics.ts";
import { runCrowd, type CrowdOrder, type CrowdResult } from "./crowd.ts";
import { measureListing } from "./listing.ts";
import type { MachineFigures } from "./machine-queue.ts";
import { measureQueue } from "./queue.ts";

export interface LocksRun {
  readonly system: LockSystem;
  /** An empty directory for the nodes' data. */
  readonly directory: string;
  /** The number of rounds of the hand-off benchmark. */
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

const CLIENTS = 1_500;
const CLIENTS_SHORT = 60;
const LOCKS = 15;
const HOLD_MS = 50;
const WARM_UP_MS = 2_000;
const MEASURE_MS = 8_000;
const SHORT_MS = 500;
/** Without any overhead, 15 locks that are held for 50 ms each would change hands 300 times per second. */
const HELD_PER_SECOND_MIN = 290;
/** The same target relative to the bare sketch, which includes this machine's wake-up and fsync times. */
const HELD_SHARE_MIN = HELD_PER_SECOND_MIN / 300;
const QUEUE_TURNS = 20;
const MACHINE_LIMIT_MS = 300_000;
/** log2(100,000) is 1.7 times log2(1,000), and the longer queue does not fit in the CPU cache. */
const GROWTH_MAX = 2;
const WAITER_BYTES_MAX = 500;
const LISTED = 1_000_000;
const LISTED_SHORT = 10_000;
const PAUSE_MS_MAX = 20;

/** Runs all lock benchmarks. Rejects if a measurement fails or a lock guarantee is violated. */
export async function measureLocks(run: LocksRun): Promise<LoadRow[]> {
  return [
    ...(await handOffRows(run)),
    ...(await queueRows(run)),
    ...(await machineRows(run)),
    ...(await listingRows(run)),
  ];
}

/** Builds a row from a single value, or from one value per round. */
function row(
  name: string,
  unit: Unit,
  {
    values,
    target = null,
    judged,
    micros = null,
  }: {
    values: readonly number[] | Summary;
    target?: Target | null;
    judged: boolean;
    micros?: { readonly server: number | null; readonly client: number | null } | null;
  },
): LoadRow {
  const value = "median" in values ? values : summarize(values);
  return {
    name,
    unit,
    value,
    target,
    reached: reached(value.median, target, judged),
    serverMicros: micros?.server ?? null,
    clientMicros: micros?.client ?? null,
  };
}

async function handOffRows({ directory, rounds, short, progress }: LocksRun): Promise<LoadRow[]> {
  const scratch = join(directory, "cluster");
  mkdirSync(scratch);
  // The nodes run from the build, as in production.
  process.env["PAXLOCK_TEST_BUILT"] = "1";
  const cluster = await PaxlockCluster.prepare({ args: ["--log-level", "info"] }, scratch);
  try {
    await cluster.startAll();
    const pids = cluster.ids.map((id) => cluster.node(id).pid);
    const clients = short ? CLIENTS_SHORT : CLIENTS;
    const order: Omit<CrowdOrder, "name"> = {
      ports: cluster.ids.map((id) => cluster.clientPort(id)),
      clients,
      locks: LOCKS,
      holdMs: 0,
      restMsMax: 0,
      warmUpMs: short ? SHORT_MS : WARM_UP_MS,
      measureMs: short ? SHORT_MS : MEASURE_MS,
    };
    const run = async (
      title: string,
      changes: Partial<CrowdOrder>,
      processes: readonly number[] = pids,
    ): Promise<CrowdResult> => {
      crowds += 1;
      const result = await runCrowd({ ...order, ...changes, name: `crowd ${crowds}` }, processes);
      progress(
        `${title}: ${rateOf(result).toFixed(1)}/s, kept ${result.heldMs.toFixed(2)} ms, ` +
          `${result.fewestTurns} to ${result.mostTurns} turns a client`,
      );
      return result;
    };
    let crowds = 0;
    const inRounds = async (
      title: string,
      changes: Partial<CrowdOrder>,
    ): Promise<CrowdResult[]> => {
      const results: CrowdResult[] = [];
      while (results.length < rounds) results.push(await run(title, changes));
      return results;
    };
    const judged = !short;
    const rateRow = (name: string, results: readonly CrowdResult[], target?: Target): LoadRow =>
      row(name, "per second", {
        values: results.map(rateOf),
        target: target ?? null,
        judged,
        micros: {
          server: median(results.map(({ serverMicros }) => serverMicros)),
          client: median(results.map(({ clientMicros }) => clientMicros)),
        },
      });
    const timeRows = (title: string, results: readonly CrowdResult[]): LoadRow[] =>
      (["sameNode", "otherNode"] as const).flatMap((node) =>
        (["p50Ms", "p99Ms"] as const).map((share) =>
          row(
            `${title}, ${node === "sameNode" ? "same node" : "another node"}, ${share.slice(0, 3)}`,
            "ms",
            { values: results.map((result) => result[node][share]), judged },
          ),
        ),
      );
    const sharedHolders = `${thousands(clients)} clients, ${LOCKS} locks`;
    const atOnce = await inRounds("hold 0 ms", {});
    // The sketch runs in the same rounds, to show this machine's minimum hand-off time.
    const held: CrowdResult[] = [];
    const sketched: CrowdResult[] = [];
    const sketch = await startHandOffSketch(directory);
    try {
      while (held.length < rounds) {
        held.push(await run(`hold ${HOLD_MS} ms`, { holdMs: HOLD_MS }));
        const changes = { holdMs: HOLD_MS, ports: sketch.ports };
        sketched.push(await run(`hold ${HOLD_MS} ms, bare sketch`, changes, sketch.pids()));
      }
    } finally {
      await sketch.stop();
    }
    const calm = await inRounds("one lock", {
      clients: 6,
      locks: 1,
      holdMs: 2,
      restMsMax: 8,
    });
    return [
      rateRow(`hand-offs, ${sharedHolders}, kept 0 ms`, atOnce),
      rateRow(`hand-offs, ${sharedHolders}, kept ${HOLD_MS} ms`, held, {
        relation: "at least",
        bound: HELD_PER_SECOND_MIN,
      }),
      rateRow("the same through a bare sketch of three processes", sketched),
      row("hand-offs compared with the sketch", "times", {
        values: held.map((result, round) => rateOf(result) / rateOf(sketched[round])),
        target: { relation: "at least", bound: HELD_SHARE_MIN },
        judged,
      }),
      ...timeRows(`a hand-off there`, held),
      ...timeRows("a hand-off through the sketch", sketched),
      ...timeRows("a hand-off, 6 clients, 1 lock", calm),
    ];
  } finally {
    await cluster.destroy();
  }
}

async function queueRows({ system, directory, short, progress }: LocksRun): Promise<LoadRow[]> {
  const lengths = short ? [500, 1_000] : [1_000, 10_000, 100_000];
  const turns = short ? 1 : QUEUE_TURNS;
  const { figures, residentBytes } = await measureQueue({
    system,
    directory,
    lengths,
    turns,
    progress,
  });
  const [shortest, longest] = [figures[0], figures.at(-1)];
  if (shortest === undefined || longest === undefined) throw new Error("no queue was measured");
  const steps = [
    ["LOCK.ACQUIRE … ASYNC", "enqueueMicros"],
    ["LOCK.CANCEL", "cancelMicros"],
    ["LOCK.RELEASE and grant", "grantMicros"],
  ] as const;
  return [
    ...steps.flatMap(([name, step]) =>
      figures.map((found) =>
        row(`${name}, ${thousands(found.waiters)} waiters`, "µs", {
          values: [found[step].median],
          judged: !short,
          micros: { server: found.serverMicros, client: null },
        }),
      ),
    ),
    ...steps.map(([name, step]) =>
      row(`${name}, ${thousands(longest.waiters)} to ${thousands(shortest.waiters)}`, "times", {
        values: [longest[step].median / shortest[step].median],
        target: { relation: "at most", bound: GROWTH_MAX },
        judged: !short,
      }),
    ),
    row(`resident memory of the node, each of ${thousands(longest.waiters)} waiters`, "bytes", {
      values: [residentBytes],
      judged: !short,
    }),
  ];
}

/** Measures the state machine alone, in a separate process that can force garbage collections. */
async function machineRows({ short, progress }: LocksRun): Promise<LoadRow[]> {
  progress("the machine alone");
  const child = new ManagedProcess({
    command: process.execPath,
    args: [
      ...(short ? [] : ["--expose-gc"]),
      ...["--import", import.meta.resolve("tsx")],
      ...[fileURLToPath(new URL("../micro/queue.ts", import.meta.url)), "--json"],
    ],
  });
  const { code } = await child.waitForExit(MACHINE_LIMIT_MS);
  if (code !== 0) throw new Error(child.describe());
  const { queues, waiterBytes } = JSON.parse(child.stdout) as MachineFigures;
  const [shortest, longest] = [queues[0], queues.at(-1)];
  if (shortest === undefined || longest === undefined) throw new Error("no queue was measured");
  const steps = [
    ["enqueue", "enqueueMicros"],
    ["cancel", "cancelMicros"],
    ["release and grant", "grantMicros"],
  ] as const;
  return [
    ...steps.flatMap(([name, step]) =>
      queues.map((found) =>
        row(`machine alone: ${name}, ${thousands(found.waiters)} waiters`, "µs", {
          values: [found[step]],
          judged: !short,
        }),
      ),
    ),
    ...(waiterBytes === null
      ? []
      : [
          row("machine alone: memory for each waiter", "bytes", {
            values: [waiterBytes],
            target: { relation: "at most", bound: WAITER_BYTES_MAX },
            judged: true,
          }),
        ]),
  ];
}

async function listingRows({ system, directory, short, progress }: LocksRun): Promise<LoadRow[]> {
  const { locks, alone, beside } = await measureListing({
    system,
    directory,
    locks: short ? LISTED_SHORT : LISTED,
    counts: short ? [1_000] : [100, 10_000],
    aloneMs: short ? SHORT_MS : MEASURE_MS,
    progress,
  });
  const judged = !short;
  return [
    row("longest PING, nothing else", "ms", { values: [alone.longestMs], judged }),
    ...beside.flatMap(({ count, seconds, pings }) => {
      const name = `LOCK.LIST of ${thousands(locks)}, COUNT ${thousands(count)}`;
      return [
        row(name, "s", { values: [seconds], judged }),
        row(`${name}: PING of another, p99`, "ms", { values: [pings.p99Ms], judged }),
        row(`${name}: longest PING of another`, "ms", { values: [pings.longestMs], judged }),
        row(`${name}: excluding waits for a CPU`, "ms", {
          values: [pings.longestOwnMs],
          target: { relation: "at most", bound: PAUSE_MS_MAX },
          judged,
        }),
      ];
    }),
  ];
}

function rateOf(result: CrowdResult | undefined): number {
  return result === undefined ? NaN : result.handOffs / result.seconds;
}

function thousands(value: number): string {
  return value.toString().replace(/\B(?=(\d{3})+$)/g, ",");
}
