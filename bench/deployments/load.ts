/** Takes one measurement with the Go load generator. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import type { SpawnOptions } from "../../test/support/managed-process.ts";
import type { Member } from "../faults/systems.ts";
import type { Testbed } from "../faults/testbed.ts";
import { residentBytes, usageOf } from "../peers/usage.ts";
import { probeRoundTrips } from "./links.ts";
import type { Load } from "./plan.ts";
import type { Subject } from "./systems.ts";

export interface Output {
  /** The pairs that were scheduled in the measured window. */
  readonly arrived: number;
  /** The pairs that were released in the window, whenever they arrived. */
  readonly completed: number;
  /** The time to acquire, for each of the `arrived` pairs that succeeded. */
  readonly acquireMs: readonly number[];
  /** The last error, or empty. */
  readonly error: string;
}

export interface Sample extends Output {
  /** The output of each load generator. If each host has one, the leader's comes first. */
  readonly parts: readonly Output[];
  readonly seconds: number;
  readonly serverCpuSeconds: number;
  /** A part of `serverCpuSeconds`. */
  readonly leaderCpuSeconds: number;
  readonly agentCpuSeconds: number;
  readonly clientCpuSeconds: number;
  readonly residentBytes: number;
  readonly roundTripsMs: readonly number[];
  readonly hasLeaderChanged: boolean;
  /** True if an agent used the node of another host at the end. */
  readonly hasRemoteAgent: boolean;
}

export interface Settings {
  /** The path of the load generator. */
  readonly generator: string;
  /** The path of the commands that the Redisson lock replays. */
  readonly recording?: string;
  readonly seconds: number;
  readonly seed?: number;
  readonly roundTripMs?: number;
}

export async function runLoad(
  testbed: Testbed<Subject>,
  load: Load,
  { generator, recording, seconds, seed = 0, roundTripMs = 0 }: Settings,
): Promise<Sample> {
  const { members, system } = testbed;
  const pids = members.map((member) => testbed.server(member).pid);
  const agentPids = testbed.agents.map(({ pid }) => pid);
  const leader = await testbed.leader();
  const followers = members.filter((one) => one !== leader);
  const targets = { all: [leader, ...followers], leader: [leader], followers }[load.at];
  // Each target has its own generator, except in a closed loop on one host, which has no CPU time to spare.
  const isShared = "workers" in load && testbed.hosts === undefined;
  const groups = isShared ? [targets] : targets.map((member) => [member]);
  // A team that leaves Redisson for etcd would use its `Mutex`, on one connection.
  const isMutex = load.lock === "Redisson" && system.client === "etcd";
  const lock = isMutex ? "queued" : load.lock;
  const generators = groups.map((group, index) => {
    const args = [
      ...[`-system=${system.client}`, `-window=${seconds}s`, `-seed=${3 * seed + index}`],
      `-queued=${lock === "queued"}`,
      `-lua=${lock === "Lua"}`,
      `-own-connections=${load.ownConnections ?? false}`,
      ...(lock === "Redisson" || lock === "Lua"
        ? [`-replay=${present(recording, "Redisson has been recorded")}`]
        : []),
      ...(system.loginFlags?.(leader) ?? []),
      ...arrivalFlags(load, 1 / groups.length),
      ...group.map((member) => `127.0.0.1:${testbed.applicationPort(member)}`),
    ];
    return startGenerator(testbed.onHostOf(group[0] ?? leader, { command: generator, args }));
  });
  const nextLines = async () => Promise.all(generators.map(async ({ nextLine }) => nextLine()));
  const nextMark = async () => {
    await nextLines();
    return {
      server: cpuOf(pids),
      leader: cpuOf([testbed.server(leader).pid]),
      agents: cpuOf(agentPids),
      client: cpuOf(generators.map(({ pid }) => pid)),
    };
  };
  const hasRemoteAgent = ({ id, clientPort }: Member): boolean =>
    (testbed.agents[id - 1]?.nodePort ?? clientPort) !== clientPort;
  try {
    // The generators begin together, however long their logins take.
    await nextLines();
    for (const { begin } of generators) begin();
    const start = await nextMark();
    const [roundTripsMs, end] = await Promise.all([
      roundTripMs > 0 ? probeRoundTrips(testbed.hosts, roundTripMs, 1_000 * seconds) : [],
      nextMark(),
    ]);
    const parts = (await nextLines()).map((line) => JSON.parse(line) as Output);
    return {
      ...combined(parts),
      parts,
      seconds,
      serverCpuSeconds: end.server - start.server,
      leaderCpuSeconds: end.leader - start.leader,
      agentCpuSeconds: end.agents - start.agents,
      clientCpuSeconds: end.client - start.client,
      residentBytes: residentBytes(pids),
      roundTripsMs,
      hasLeaderChanged: (await testbed.leader()) !== leader,
      hasRemoteAgent: members.some(hasRemoteAgent),
    };
  } finally {
    await Promise.all(generators.map(async ({ stop }) => stop()));
    await untilIdle(() => cpuOf([...pids, ...agentPids]));
  }
}

function startGenerator({ command, args }: SpawnOptions) {
  const child = spawn(command, args, { stdio: ["pipe", "pipe", "inherit"] });
  const closed = once(child, "close");
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  // `nextLine` reports a generator that has exited.
  child.stdin.on("error", () => undefined);
  return {
    pid: child.pid ?? NaN,
    begin: (): void => void child.stdin.write("\n"),
    nextLine: async (): Promise<string> => {
      const line = await lines.next();
      if (line.done) throw new Error("the load generator failed");
      return line.value;
    },
    stop: async (): Promise<void> => {
      child.kill();
      await closed;
    },
  };
}

function combined(parts: readonly Output[]): Output {
  return {
    arrived: parts.reduce((sum, { arrived }) => sum + arrived, 0),
    completed: parts.reduce((sum, { completed }) => sum + completed, 0),
    acquireMs: parts.flatMap(({ acquireMs }) => acquireMs),
    error: parts.find(({ error }) => error !== "")?.error ?? "",
  };
}

function cpuOf(pids: readonly number[]): number {
  return usageOf(pids, null).processorSeconds;
}

function arrivalFlags(load: Load, share: number): string[] {
  if ("workers" in load) return [`-workers=${Math.ceil(share * load.workers)}`];
  return "rate" in load
    ? [`-rate=${share * load.rate}`]
    : [`-rate=${share * load.readRate}`, "-reads"];
}

const IDLE = { cores: 0.25, windowMs: 100, windowsMax: 50 };

/** A backlog or a JIT compiler must not take CPU time from the next system's measurement. */
async function untilIdle(cpuSeconds: () => number): Promise<void> {
  for (let count = 0; count < IDLE.windowsMax; count += 1) {
    const before = cpuSeconds();
    await sleep(IDLE.windowMs);
    if (1_000 * (cpuSeconds() - before) < IDLE.cores * IDLE.windowMs) return;
  }
}
