/**
 * `redis-benchmark` with SET NX PX on three Paxlock nodes, on one Redis that syncs always, and on a bare
 * sketch of the data path: three processes that batch, sync and answer, without a protocol.
 */
import { acquireOwn } from "../redis/measurements.ts";
import { runLoad } from "../redis/redis-benchmark.ts";
import { summarize, type Summary } from "../statistics.ts";
import type { PeersScale } from "./scale.ts";
import type { RunningService } from "./servers/contract.ts";

export interface LoadRun {
  readonly paxlock: RunningService;
  /** Null where Redis is not installed; then the rows have Paxlock's side alone. */
  readonly redis: RunningService | null;
  readonly sketch: RunningService;
  readonly rounds: number;
  readonly load: PeersScale["load"];
  readonly progress: (line: string) => void;
}

/** One load on all. */
export interface LoadComparison {
  readonly name: string;
  readonly unit: "per second" | "ms";
  readonly paxlock: Summary;
  readonly redis: Summary | null;
  readonly sketch: Summary;
}

interface Shape {
  readonly name: string;
  readonly clients: number;
  readonly pipeline: number;
  /** Share of the requests of a run; a single client would take too long. */
  readonly share: number;
  readonly unit: "per second" | "ms";
}

const SHAPES: readonly Shape[] = [
  {
    name: "SET NX PX, 1 client, p50",
    clients: 1,
    pipeline: 1,
    share: 0.05,
    unit: "ms",
  },
  {
    name: "SET NX PX, 50 clients",
    clients: 50,
    pipeline: 1,
    share: 1,
    unit: "per second",
  },
  {
    name: "SET NX PX, 500 clients",
    clients: 500,
    pipeline: 1,
    share: 1,
    unit: "per second",
  },
  {
    name: "SET NX PX, 50 clients × pipeline 16",
    clients: 50,
    pipeline: 16,
    share: 3,
    unit: "per second",
  },
];

/** Of all loads, in the order of the table. */
export const LOAD_NAMES: readonly string[] = SHAPES.map(({ name }) => name);

/** Runs every load on all in turn, round by round. */
export async function measureLoads(run: LoadRun): Promise<LoadComparison[]> {
  const rows: LoadComparison[] = [];
  for (const shape of SHAPES) {
    const paxlock: number[] = [];
    const redis: number[] = [];
    const sketch: number[] = [];
    for (let round = 1; round <= run.rounds; round += 1) {
      // The node that clients are given is another in each round, as it is in the pairs.
      paxlock.push(await figure(shape, run.paxlock, { round, load: run.load }));
      if (run.redis !== null) redis.push(await figure(shape, run.redis, { round, load: run.load }));
      sketch.push(await figure(shape, run.sketch, { round, load: run.load }));
      const shown = [paxlock, redis, sketch]
        .map((values) => values.at(-1)?.toFixed(1) ?? "-")
        .join(" / ");
      run.progress(`round ${round}: ${shape.name}: ${shown} ${shape.unit}`);
    }
    const { name, unit } = shape;
    rows.push({
      name,
      unit,
      paxlock: summarize(paxlock),
      redis: redis.length === 0 ? null : summarize(redis),
      sketch: summarize(sketch),
    });
  }
  return rows;
}

async function figure(
  { clients, pipeline, share, unit }: Shape,
  { ports }: RunningService,
  { round, load }: { round: number; load: PeersScale["load"] },
): Promise<number> {
  const port = ports[round % ports.length];
  if (port === undefined) throw new Error("there is no server");
  const { requestsPerSecond, p50Ms } = await runLoad({
    port,
    clients,
    pipeline,
    requests: Math.max(clients, Math.round(load.requests * share)),
    keyspace: load.keyspace,
    command: acquireOwn(),
  });
  return unit === "ms" ? p50Ms : requestsPerSecond;
}
