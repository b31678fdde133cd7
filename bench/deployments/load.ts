/** Takes one measurement with the Go load generator. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../../src/base/assert.ts";
import type { Testbed } from "../faults/testbed.ts";
import { processorSeconds } from "../machine.ts";
import { residentBytes, usageOf } from "../peers/usage.ts";
import { probeRoundTripMs } from "./links.ts";
import type { Load } from "./plan.ts";
import type { Subject } from "./systems.ts";

interface Output {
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
  readonly seconds: number;
  readonly serverCpuSeconds: number;
  /** A part of `serverCpuSeconds`. */
  readonly leaderCpuSeconds: number;
  readonly agentCpuSeconds: number;
  readonly clientCpuSeconds: number;
  readonly residentBytes: number;
  readonly roundTripMs: number;
  readonly hasLeaderChanged: boolean;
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
  const targets = {
    all: members,
    leader: [leader],
    followers: members.filter((one) => one !== leader),
  };
  const args = [
    ...[`-system=${system.client}`, `-window=${seconds}s`, `-seed=${seed}`],
    `-queued=${load.lock === "queued"}`,
    `-lua=${load.lock === "Lua"}`,
    `-own-connections=${load.ownConnections ?? false}`,
    ...(load.lock === "Redisson" || load.lock === "Lua"
      ? [`-replay=${present(recording, "Redisson has been recorded")}`]
      : []),
    ...(system.loginFlags?.(leader) ?? []),
    ...arrivalFlags(load),
    ...targets[load.at].map((member) => `127.0.0.1:${testbed.applicationPort(member)}`),
  ];
  const child = spawn(generator, args, { stdio: ["pipe", "pipe", "inherit"] });
  const closed = once(child, "close");
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const nextLine = async (): Promise<string> => {
    const line = await lines.next();
    if (line.done) throw new Error("the load generator failed");
    return line.value;
  };
  const nextMark = async () => {
    await nextLine();
    return {
      server: cpuOf(pids),
      leader: cpuOf([testbed.server(leader).pid]),
      agents: cpuOf(agentPids),
      client: processorSeconds(child.pid ?? NaN) ?? NaN,
    };
  };
  try {
    const start = await nextMark();
    const probe = roundTripMs > 0 ? probeRoundTripMs(roundTripMs, 1_000 * seconds) : 0;
    const end = await nextMark();
    return {
      ...(JSON.parse(await nextLine()) as Output),
      seconds,
      serverCpuSeconds: end.server - start.server,
      leaderCpuSeconds: end.leader - start.leader,
      agentCpuSeconds: end.agents - start.agents,
      clientCpuSeconds: end.client - start.client,
      residentBytes: residentBytes(pids),
      roundTripMs: await probe,
      hasLeaderChanged: (await testbed.leader()) !== leader,
    };
  } finally {
    child.kill();
    await closed;
    await untilIdle(() => cpuOf([...pids, ...agentPids]));
  }
}

function cpuOf(pids: readonly number[]): number {
  return usageOf(pids, null).processorSeconds;
}

function arrivalFlags(load: Load): string[] {
  if ("workers" in load) return [`-workers=${load.workers}`];
  return "rate" in load ? [`-rate=${load.rate}`] : [`-rate=${load.readRate}`, "-reads"];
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
