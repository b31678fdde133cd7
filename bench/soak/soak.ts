/**
 * Loads three healthy nodes with ever new keys, owners, client names and scripts: first as fast as they can serve, which
 * fills every capped table, and then lightly. The heap must level off, and leadership and readiness must not change.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { compile } from "../../test/support/bundle.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import type { Paxlock } from "../../test/support/paxlock-process.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import { RespError } from "../../test/support/resp3-reader.ts";
import { until } from "../../test/support/until.ts";
import { table } from "../report.ts";

/** Each client connects, sends one pipeline with this many pairs, and disconnects. */
const PAIRS_PER_CLIENT = 50;
const LEASE_MS = 10_000;

const PHASES = [
  { load: "saturating", clients: 30, restMs: 0, samples: 5, minutes: 2 },
  { load: "light", clients: 3, restMs: 2_000, samples: 7, minutes: 5 },
] as const;
type Phase = (typeof PHASES)[number];

export interface SoakRow {
  readonly minute: number;
  readonly load: Phase["load"];
  readonly pairsPerSecond: number;
  readonly errors: number;
  /** The number of health checks, at one per client, that found a node unready. */
  readonly unready: number;
  /** True if no election or handover has happened since the start. */
  readonly isSameBallot: boolean;
  /** By node. */
  readonly heapBytes: readonly number[];
}

export async function measureSoak(options: {
  readonly directory: string;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}): Promise<SoakRow[]> {
  const probe = JSON.stringify(await compile("bench/soak/heap-probe.ts"));
  const env = { NODE_OPTIONS: `--expose-gc --import ${probe}` };
  return withPaxlockCluster({ env, parent: options.directory }, async (cluster) => {
    await cluster.until("node 1 leads", ({ groups }) =>
      groups[0]?.leader === 1 ? null : "not yet",
    );
    const ballot = async () => (await cluster.status(1))?.groups[0]?.ballot;
    const firstBallot = await ballot();
    const rows: SoakRow[] = [];
    for (const phase of PHASES) {
      for (let sample = 0; sample < (options.short ? 1 : phase.samples); sample += 1) {
        const minutes = options.short ? 0.05 : phase.minutes;
        rows.push({
          minute: (rows.at(-1)?.minute ?? 0) + minutes,
          load: phase.load,
          ...(await runClients(cluster, phase, 60_000 * minutes)),
          isSameBallot: (await ballot()) === firstBallot,
          heapBytes: await Promise.all(cluster.ids.map((id) => liveHeap(cluster.node(id)))),
        });
        options.progress(`soak ${JSON.stringify(rows.at(-1))}`);
      }
    }
    return rows;
  });
}

async function runClients(cluster: PaxlockCluster, { clients, restMs }: Phase, forMs: number) {
  const startMs = performance.now();
  let [pairs, errors, unready] = [0, 0, 0];
  const run = async (port: number): Promise<void> => {
    while (performance.now() < startMs + forMs) {
      const client = await RespClient.connect({ port });
      const [health, ...replies] = await client.pipeline([["PAXOS.HEALTH"], ...newRequests()]);
      client.close();
      pairs += PAIRS_PER_CLIENT;
      errors += replies.filter((reply) => reply instanceof RespError).length;
      if (health !== "OK") unready += 1;
      await sleep(restMs);
    }
  };
  await Promise.all(
    Array.from({ length: clients }, (_, at) => run(cluster.clientPort(1 + (at % 3)))),
  );
  return { pairsPerSecond: (1_000 * pairs) / (performance.now() - startMs), errors, unready };
}

function newRequests(): (string | number)[][] {
  const name = randomUUID();
  const pairs = Array.from({ length: PAIRS_PER_CLIENT - 1 }, () => [
    `${randomUUID()}:lock`,
    randomUUID(),
  ]);
  return [
    ["CLIENT", "SETNAME", name],
    ["SET", name, name, "NX", "PX", LEASE_MS],
    ["EVAL", `return redis.call('del', KEYS[1]) -- ${name}`, 1, name],
    ["LOCK.ACQUIRE", `${name}:expires`, name, LEASE_MS, "SEQ", name, 1],
    ...pairs.map((pair) => ["LOCK.ACQUIRE", ...pair, LEASE_MS]),
    ...pairs.map((pair) => ["LOCK.RELEASE", ...pair]),
  ];
}

async function liveHeap(node: Paxlock): Promise<number> {
  const from = node.stderr.length;
  node.signal("SIGURG");
  const [, bytes] = await until("the heap is measured", () =>
    /live heap (\d+)\n/.exec(node.stderr.slice(from)),
  );
  return Number(bytes);
}

export function soakTable(rows: readonly SoakRow[]): string {
  return table(
    ["load", "minute", "pairs/s", "errors", "unready", "same ballot", "live heap by node, MB"],
    rows.map((row) => [
      row.load,
      ...[row.minute, Math.round(row.pairsPerSecond), row.errors, row.unready].map(String),
      row.isSameBallot ? "yes" : "no",
      row.heapBytes.map((bytes) => (bytes / 1e6).toFixed(1)).join(", "),
    ]),
  );
}
