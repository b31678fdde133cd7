/** Runs a separate process in which many clients queue for a few locks. */
import { fileURLToPath } from "node:url";
import { compile } from "../../test/support/bundle.ts";
import { ManagedProcess } from "../../test/support/managed-process.ts";
import { processorSeconds } from "../machine.ts";

/** The parameters of a client process. */
export interface CrowdOrder {
  /** The key prefix. It must be new, because the locks of an earlier run may be held until their leases expire. */
  readonly name: string;
  /** The client ports of the nodes. The clients of each lock are spread over all nodes. */
  readonly ports: readonly number[];
  readonly clients: number;
  /** The number of locks. Each has the same number of clients. */
  readonly locks: number;
  /** How long a client keeps a lock, in ms; 0: it releases at once. */
  readonly holdMs: number;
  /** After a release, a client waits for a random time up to this limit before its next request. */
  readonly restMsMax: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
}

/** Times from the moment a client sends its release to the moment the next one has the lock, in ms. */
export interface HandOffTimes {
  readonly count: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** What the client process prints, as JSON. */
export interface CrowdFigures {
  readonly handOffs: number;
  readonly seconds: number;
  /** The mean of the actual hold times, which exceed `holdMs` because timers fire late. */
  readonly heldMs: number;
  /** The next holder is a client of the same node. */
  readonly sameNode: HandOffTimes;
  readonly otherNode: HandOffTimes;
  /** The lowest and the highest number of grants that any client received. */
  readonly fewestTurns: number;
  readonly mostTurns: number;
  /** CPU time of the client process for one hand-off, in µs. */
  readonly clientMicros: number;
}

export interface CrowdResult extends CrowdFigures {
  /** CPU time of all nodes for one hand-off, in µs. */
  readonly serverMicros: number;
}

/** The lines that the client process prints at the start and the end of the measured period. */
export const BEGIN = "begin\n";
export const END = "end\n";

const LIMIT_MS = 120_000;
const program = fileURLToPath(new URL("crowd-client.ts", import.meta.url));

/**
 * Runs one client process to completion. Rejects if two clients hold a lock at once, a token does not increase, or a
 * request fails. `pids` are the server processes.
 */
export async function runCrowd(order: CrowdOrder, pids: readonly number[]): Promise<CrowdResult> {
  const child = new ManagedProcess({
    command: process.execPath,
    args: [await compile(program), JSON.stringify(order)],
  });
  const said = (word: string): Promise<true> =>
    child.until(() => (child.stdout.includes(word) ? true : null), LIMIT_MS);
  const used = (): number => pids.reduce((sum, pid) => sum + (processorSeconds(pid) ?? NaN), 0);
  await said(BEGIN);
  const before = used();
  await said(END);
  const serverSeconds = used() - before;
  const { code } = await child.waitForExit(LIMIT_MS);
  if (code !== 0) throw new Error(child.describe());
  const figures = JSON.parse(child.stdout.slice(BEGIN.length + END.length)) as CrowdFigures;
  return { ...figures, serverMicros: (serverSeconds * 1e6) / figures.handOffs };
}
