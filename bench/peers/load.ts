/**
 * Pipelined SET NX PX with `redis-benchmark`: on three Paxlock nodes, on one durable Redis, and on a bare sketch of the
 * data path, in which three processes batch, fsync and reply without a consensus protocol.
 */
import { acquireOwn } from "../redis/measurements.ts";
import { runLoad } from "../redis/redis-benchmark.ts";
import { summarize, type Summary } from "../statistics.ts";
import type { PeersScale } from "./scale.ts";
import type { Cluster, RunningService } from "./servers/contract.ts";
import { untilSteady } from "./warm-up.ts";

export interface LoadRun {
  readonly paxlock: Cluster;
  /** Null if Redis is not installed. */
  readonly redis: RunningService | null;
  readonly sketch: RunningService;
  readonly rounds: number;
  readonly load: PeersScale["load"];
  readonly progress: (line: string) => void;
}

/** Requests per second. */
export interface LoadComparison {
  readonly name: string;
  readonly paxlock: Summary;
  readonly redis: Summary | null;
  readonly sketch: Summary;
}

/** The sketch accepts clients only at its leader, so the first row compares like with like. */
export const LOAD_NAMES = [
  "50 connections × pipeline 16, at the leader",
  "50 connections × pipeline 16, through a follower",
] as const;

const CLIENTS = 50;
const PIPELINE = 16;

/** Together, these runs send as many requests as one round. */
const WARM_UP_RUNS_MAX = 6;

export async function measureLoads(run: LoadRun): Promise<LoadComparison[]> {
  const { paxlock, redis, sketch, load } = run;
  const rate = async ({ ports }: RunningService, index = 0, share = 1): Promise<number> => {
    const { requestsPerSecond } = await runLoad({
      port: ports[index % ports.length] ?? NaN,
      clients: CLIENTS,
      pipeline: PIPELINE,
      requests: Math.max(CLIENTS * PIPELINE, Math.round(load.requests * share)),
      keyspace: load.keyspace,
      command: acquireOwn(),
    });
    return requestsPerSecond;
  };
  const warmUp = (service: RunningService, index = 0): Promise<boolean> =>
    untilSteady(WARM_UP_RUNS_MAX, () => rate(service, index, 1 / WARM_UP_RUNS_MAX));
  // The rounds use every node.
  for (const index of paxlock.ports.keys()) await warmUp(paxlock, index);
  await warmUp(sketch);
  if (redis !== null) await warmUp(redis);
  const leaderRates: number[] = [];
  const followerRates: number[] = [];
  const redisRates: number[] = [];
  const sketchRates: number[] = [];
  for (let round = 1; round <= run.rounds; round += 1) {
    leaderRates.push(await rate(paxlock, await paxlock.leader()));
    sketchRates.push(await rate(sketch));
    followerRates.push(await rate(paxlock, (await paxlock.leader()) + 1 + (round % 2)));
    if (redis !== null) redisRates.push(await rate(redis));
    const shown = [leaderRates, followerRates, redisRates, sketchRates]
      .map((values) => values.at(-1)?.toFixed(0) ?? "-")
      .join(" / ");
    run.progress(
      `round ${round}: pipeline, leader / follower / Redis / sketch: ${shown} per second`,
    );
  }
  const others = {
    redis: redis === null ? null : summarize(redisRates),
    sketch: summarize(sketchRates),
  };
  return [
    { name: LOAD_NAMES[0], paxlock: summarize(leaderRates), ...others },
    { name: LOAD_NAMES[1], paxlock: summarize(followerRates), ...others },
  ];
}
