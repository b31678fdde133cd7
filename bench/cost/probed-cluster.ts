/** Three nodes that run with the probe, and the work that they do for a load. */
import { readdirSync, readFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { pathToFileURL } from "node:url";
import type { ViewGroup } from "../../src/commands/paxos/cluster-view.ts";
import { compile } from "../../test/support/bundle.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { withTemporaryDirectory } from "../../test/support/temporary-directory.ts";
import type { ProbeReading } from "./probe.ts";
import type { Workload } from "./workloads.ts";

const ATTEMPTS_MAX = 10;

/** Slow timers keep the speed of the machine out of the count: each tick visits all forwarded requests. */
export const COUNTED_HEARTBEAT_MS = 1_000;

/** The work of one node per lock/unlock pair. */
export interface NodeCost {
  /** True for the leader of group 0. */
  readonly isLeader: boolean;
  readonly calls: number;
  readonly callsByFunction: ProbeReading["calls"];
  readonly allocatedBytes: number;
  /** Reads and writes of all threads, which are the system calls that Linux counts without tracing. */
  readonly systemCalls: number;
  readonly cpuMicros: number;
}

/** Sends requests to the workload's port or to all ports, and returns the number of pairs. */
export type Load = (port: number, ports: readonly number[]) => Promise<number>;

export interface ProbedOptions {
  readonly workload: Workload;
  /** Counting calls turns off the optimising compiler, so the other results are then meaningless. */
  readonly countsCalls: boolean;
  /** The checkout of another commit. */
  readonly root?: URL | undefined;
  readonly directory?: string | undefined;
}

export async function withProbedCluster<T>(
  { workload, countsCalls, root, directory }: ProbedOptions,
  body: (measure: (load: Load) => Promise<NodeCost[]>) => Promise<T>,
): Promise<T> {
  const probe = pathToFileURL(await compile("bench/cost/probe.ts"));
  return withTemporaryDirectory(async (sockets) => {
    const env = {
      NODE_OPTIONS: `${process.env["NODE_OPTIONS"] ?? ""} --import=${probe.href}`,
      PROBE_DIRECTORY: sockets,
      PROBE_CALLS: countsCalls ? "1" : "",
    };
    const args = ["--groups", String(workload.groups)];
    if (countsCalls)
      args.push("--heartbeat-interval", `${COUNTED_HEARTBEAT_MS}ms`, "--election-timeout", "3s");
    return withPaxlockCluster({ args, env, root, parent: directory }, async (cluster) =>
      body((load) => measure(cluster, { sockets, workload }, load)),
    );
  });
}

/** Repeats a measurement during which the leader changed, because its requests took a different path. */
async function measure(
  cluster: PaxlockCluster,
  { sockets, workload }: { readonly sockets: string; readonly workload: Workload },
  load: Load,
): Promise<NodeCost[]> {
  // A follower that lags has not done its share of the work yet.
  const settledGroup = async (): Promise<ViewGroup | undefined> => {
    await cluster.untilWell();
    return (await cluster.view())?.groups[0];
  };
  for (let attempt = 1; attempt <= ATTEMPTS_MAX; attempt += 1) {
    const { leader, ballot } = (await settledGroup()) ?? {};
    const target = cluster.ids.find((id) => (id === leader) === (workload.via === "leader"));
    if (target === undefined) continue;
    const meters = await Promise.all(
      cluster.ids.map((id) => startMeter(sockets, cluster.node(id).pid, id === leader)),
    );
    const pairs = await load(
      cluster.clientPort(target),
      cluster.ids.map((id) => cluster.clientPort(id)),
    );
    if ((await settledGroup())?.ballot === ballot)
      return Promise.all(meters.map((stop) => stop(pairs)));
  }
  throw new Error(`the leader changed during each of ${ATTEMPTS_MAX} measurements`);
}

async function startMeter(
  sockets: string,
  pid: number,
  isLeader: boolean,
): Promise<(pairs: number) => Promise<NodeCost>> {
  const read = async (): Promise<ProbeReading> =>
    (await json(connect(join(sockets, String(pid))))) as ProbeReading;
  await read();
  const [microsBefore, systemCallsBefore] = [cpuMicrosOf(pid), systemCallsOf(pid)];
  return async (pairs) => {
    const cpuMicros = (cpuMicrosOf(pid) - microsBefore) / pairs;
    const systemCalls = (systemCallsOf(pid) - systemCallsBefore) / pairs;
    const { calls, allocatedBytes } = await read();
    return {
      isLeader,
      calls: sum(calls.map(([, count]) => count)) / pairs,
      callsByFunction: calls.map(([name, count]) => [name, count / pairs]),
      allocatedBytes: allocatedBytes / pairs,
      systemCalls,
      cpuMicros,
    };
  };
}

/** Reads the scheduler's statistics, because the times in `stat` have a resolution of only 10 ms. */
function cpuMicrosOf(pid: number): number {
  const nanos = readdirSync(`/proc/${pid}/task`).map((thread) =>
    Number(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8").split(" ")[0]),
  );
  return sum(nanos) / 1000;
}

function systemCallsOf(pid: number): number {
  const counts = readFileSync(`/proc/${pid}/io`, "utf8").matchAll(/^sysc[rw]: (\d+)/gm);
  return sum([...counts].map(([, count]) => Number(count)));
}

export function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
