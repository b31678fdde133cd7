/** The CPU time that three nodes spend per lock/unlock pair, without history and with history in PostgreSQL. */
import { setTimeout as sleep } from "node:timers/promises";
import type { ClusterOptions, PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { withPostgres } from "../../test/support/postgres.ts";
import { processorSeconds } from "../machine.ts";
import { runPairs } from "../redis/pairs.ts";
import type { LoadRow, Target } from "../report.ts";
import { reached } from "../report.ts";
import { ratios, summarize } from "../statistics.ts";

const WORKERS = 50;
const TARGET: Target = { relation: "at most", bound: 1.15 };
const DRAIN_POLL_MS = 100;

export async function measureHistoryRecording(options: {
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (text: string) => void;
}): Promise<LoadRow[]> {
  const { rounds, short, progress } = options;
  const [off, on]: [number[], number[]] = [[], []];
  await withPostgres(async (postgres) => {
    for (let round = 1; round <= rounds; round += 1) {
      progress(`history, round ${round} of ${rounds}`);
      const args = ["--history", await postgres.createDatabase()];
      const [without, withHistory] = await microsSideBySide([{}, { args }], short);
      off.push(without);
      on.push(withHistory);
    }
  });
  const value = ratios(on, off);
  const row = { unit: "times", clientMicros: null } as const;
  return [
    {
      ...{ ...row, name: "CPU time per pair, history off", value: summarize([1]) },
      ...{ target: null, reached: null, serverMicros: summarize(off).median },
    },
    {
      ...{ ...row, name: "CPU time per pair, history in PostgreSQL", value, target: TARGET },
      ...{ reached: reached(value.median, TARGET, !short), serverMicros: summarize(on).median },
    },
  ];
}

/**
 * Loads two clusters at the same time. The CPU time per pair depends on the batch sizes, and so on the competition for
 * the cores, including that of the database. Clusters that run one after the other would not face the same competition.
 */
export async function microsSideBySide(
  [first, second]: readonly [ClusterOptions, ClusterOptions],
  short: boolean,
): Promise<[number, number]> {
  return withPaxlockCluster(first, (one) =>
    withPaxlockCluster(second, async (other) => {
      const both = (ms: number): Promise<[number, number]> =>
        Promise.all([microsPerPair(one, ms), microsPerPair(other, ms)]);
      await both(short ? 200 : 10_000);
      return both(short ? 500 : 10_000);
    }),
  );
}

/** The measurement ends when the outboxes are empty, so that it includes the export of every event. */
async function microsPerPair(cluster: PaxlockCluster, measureMs: number): Promise<number> {
  const leader = (await cluster.view())?.groups[0]?.leader ?? 1;
  const client = await cluster.node(leader).client();
  const seconds = (): number =>
    cluster.ids.reduce((sum, id) => sum + (processorSeconds(cluster.node(id).pid) ?? NaN), 0);
  const before = seconds();
  const port = cluster.clientPort(leader);
  const order = { version: 5, port, workers: WORKERS, warmUpMs: 0, measureMs } as const;
  const { pairsInAll } = await runPairs(order);
  for (;;) {
    const info = String(await client.call("INFO", "history"));
    if (/dropped=[1-9]|status=failing/.test(info)) throw new Error(`the export failed\n${info}`);
    if (!/pending=[1-9]/.test(info)) break;
    await sleep(DRAIN_POLL_MS);
  }
  client.close();
  return ((seconds() - before) * 1e6) / pairsInAll;
}
