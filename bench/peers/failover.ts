/**
 * Measures how long locks are unavailable after the leader is killed with `kill -9`, or frozen. The peers of a frozen
 * leader notice only its silence, as after a power failure or a partition.
 *
 * Workers continuously acquire and release their own locks through the surviving servers. The gap is the longest time
 * in which any one worker got no lock, so it is the worst case over all locks. The systems take turns in each trial.
 */
import { present } from "../../src/base/assert.ts";
import { quantile, summarize } from "../statistics.ts";
import type { ClientKind } from "./clients/contract.ts";
import type { FailoverRow, Failure } from "./results.ts";
import { runOutage } from "./run-client.ts";
import type { Cluster } from "./servers/contract.ts";

export interface FailoverContender {
  readonly system: string;
  readonly title: string;
  readonly client: ClientKind;
  readonly cluster: Cluster;
}

export interface FailoverRun {
  readonly contenders: readonly FailoverContender[];
  readonly fault: "killed" | "frozen";
  readonly trials: number;
  readonly workers: number;
  readonly warmUpMs: number;
  readonly progress: (line: string) => void;
  readonly failed: (failure: Failure) => void;
}

/** A restarted node may take the leadership back during the warm-up. The trial is then repeated without a fault. */
const ATTEMPTS_MAX = 4;

/** Fails each contender's leader once per trial. All servers are running again at the end. */
export async function measureFailover(run: FailoverRun): Promise<FailoverRow[]> {
  const trials = new Map<FailoverContender, { gapsMs: number[][]; failed: number }>(
    run.contenders.map((contender) => [contender, { gapsMs: [], failed: 0 }]),
  );
  const workload = `leader ${run.fault}`;
  const broken = new Set<FailoverContender>();
  for (let trial = 1; trial <= run.trials; trial += 1) {
    for (const [contender, taken] of trials) {
      if (broken.has(contender)) continue;
      try {
        const { gapsMs, failed } = await failLeader(contender, { trial, run });
        taken.gapsMs.push([...gapsMs]);
        taken.failed += failed;
        const worst = Math.max(...gapsMs).toFixed(0);
        run.progress(`${workload}, trial ${trial}: ${contender.system} ${worst} ms`);
      } catch (thrown) {
        // Skip a cluster that has not recovered, because its next trial would fail with a misleading error.
        broken.add(contender);
        run.failed({
          system: contender.system,
          workload,
          message: thrown instanceof Error ? thrown.message : String(thrown),
        });
      }
    }
  }
  return [...trials].flatMap(([{ system, title }, { gapsMs, failed }]) =>
    gapsMs.length === 0 ? [] : [failoverRow({ system, title, gapsMs, failed })],
  );
}

async function failLeader(
  { client, cluster, system }: FailoverContender,
  { trial, run }: { trial: number; run: FailoverRun },
): Promise<{ readonly gapsMs: readonly number[]; readonly failed: number }> {
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
    const leader = await cluster.leader();
    const victim = { hasFailed: false };
    const result = await runOutage(
      {
        client,
        targets: cluster.ports.filter((_, index) => index !== leader).map((port) => [port]),
        name: `${system}-${run.fault}-${trial}-${attempt}`,
        workers: run.workers,
        warmUpMs: run.warmUpMs,
      },
      async () => {
        victim.hasFailed = (await cluster.leader()) === leader;
        if (!victim.hasFailed) return;
        if (run.fault === "killed") await cluster.kill(leader);
        else process.kill(present(cluster.pids()[leader], "all servers run"), "SIGSTOP");
      },
    );
    if (!victim.hasFailed) continue;
    if (run.fault === "frozen") await cluster.kill(leader);
    await cluster.restart(leader);
    return result;
  }
  throw new Error(`the leader changed before the fault in ${ATTEMPTS_MAX} attempts`);
}

/** `gapsMs` are those of all workers, trial by trial. */
export function failoverRow({
  system,
  title,
  gapsMs,
  failed,
}: {
  readonly system: string;
  readonly title: string;
  readonly gapsMs: readonly (readonly number[])[];
  readonly failed: number;
}): FailoverRow {
  const all = gapsMs.flat();
  return {
    system,
    title,
    worstMs: summarize(gapsMs.map((gaps) => Math.max(...gaps))),
    p50Ms: quantile(all, 0.5),
    p99Ms: quantile(all, 0.99),
    failedAttempts: failed,
  };
}
