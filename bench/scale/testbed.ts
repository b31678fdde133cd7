/** Starts and stops the processes of a capacity benchmark, and limits their CPU time to emulate separate machines. */
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { AgentProcess } from "../../test/support/agent-process.ts";
import { ManagedProcess } from "../../test/support/managed-process.ts";
import { taken } from "../../test/support/moves.ts";
import { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { freePort } from "../../test/support/ports.ts";
import type { RespValue } from "../../test/support/resp3-reader.ts";
import { Line } from "./load.ts";

export interface CapacityRun {
  /** An empty directory for the data of the nodes. */
  readonly directory: string;
  readonly rounds: number;
  readonly short: boolean;
  readonly progress: (line: string) => void;
}

const LIMITER = fileURLToPath(new URL("limiter.ts", import.meta.url));

/** Slows the timers down as much as a share slows a node, so that periodic work keeps its usual weight. */
export function timersFor(share: number, fixed: Readonly<Record<string, number>> = {}): string[] {
  const defaults = {
    "heartbeat-interval": 100,
    "election-timeout": 600,
    "request-timeout": 5_000,
    "session-timeout": 5_000,
  };
  return Object.entries(defaults).flatMap(([name, ms]) => [
    `--${name}`,
    String(fixed[name] ?? Math.round(ms / share)),
  ]);
}

export function pidsOf(cluster: PaxlockCluster): number[] {
  return cluster.ids.map((id) => cluster.node(id).pid);
}

/** Sends a command to the first node, and throws if it fails. */
export async function ask(
  cluster: PaxlockCluster,
  ...words: (string | number)[]
): Promise<RespValue> {
  const client = await cluster.node(1).client();
  try {
    return await taken(client, ...words);
  } finally {
    client.close();
  }
}

export class Testbed {
  readonly #directory: string;
  readonly #cleanUps: (() => unknown)[] = [];

  private constructor(directory: string) {
    this.#directory = directory;
  }

  static async with<T>(directory: string, body: (testbed: Testbed) => Promise<T>): Promise<T> {
    const testbed = new Testbed(directory);
    try {
      return await body(testbed);
    } finally {
      for (const cleanUp of testbed.#cleanUps.toReversed()) await cleanUp();
    }
  }

  async cluster(nodes: number, args: readonly string[]): Promise<PaxlockCluster> {
    const scratch = mkdtempSync(join(this.#directory, "cluster-"));
    const cluster = await PaxlockCluster.prepare({ nodes, args, doors: ["cluster"] }, scratch);
    this.#cleanUps.push(async () => cluster.destroy());
    await cluster.startAll();
    return cluster;
  }

  /** Starts an agent that knows only one node, so that it never switches. Returns its port. */
  async agent(nodePort: number): Promise<number> {
    const agent = new AgentProcess({ nodes: [nodePort] }, await freePort());
    this.#cleanUps.push(async () => agent.end("SIGKILL"));
    await agent.until(() => agent.nodePort);
    return agent.port;
  }

  /** `user` is also the password. */
  async line(port: number, user?: string): Promise<Line> {
    const line = await Line.open(port, user);
    this.#cleanUps.push(() => line.close());
    return line;
  }

  async limit(pids: readonly number[], share: number): Promise<void> {
    const limiter = await startLimiter(pids, share);
    this.#cleanUps.push(async () => limiter[Symbol.asyncDispose]());
  }
}

/** Limits the main thread of each process to a share of one core, until the result is disposed of. */
export async function startLimiter(
  pids: readonly number[],
  share: number,
): Promise<AsyncDisposable> {
  const args = ["--import", "tsx", LIMITER, ...[share, ...pids].map(String)];
  const limiter = new ManagedProcess({ command: process.execPath, args });
  await limiter.until(() => limiter.stdout.includes("ready"));
  return { [Symbol.asyncDispose]: async () => void (await limiter.end("SIGTERM")) };
}
