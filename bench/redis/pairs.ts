/** Runs lock/unlock pairs with the `redlock` library, in a separate client process. */
import { fileURLToPath } from "node:url";
import { compile } from "../../test/support/bundle.ts";
import { ManagedProcess } from "../../test/support/managed-process.ts";

/** The parameters of a client process. */
export interface PairsOrder {
  /** Major version of `redlock`. */
  readonly version: 4 | 5;
  readonly port: number;
  /** The number of concurrent workers, which share one connection. */
  readonly workers: number;
  readonly warmUpMs: number;
  readonly measureMs: number;
}

export interface PairsResult {
  /** The pairs completed in the measured period. */
  readonly pairs: number;
  /** All pairs, including those before and after the measured period. */
  readonly pairsInAll: number;
  readonly pairsPerSecond: number;
  /** The latency of a whole lock/unlock pair. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  /** CPU time of the client process for one pair, in µs. */
  readonly clientMicros: number;
}

const LIMIT_MS = 120_000;
const program = fileURLToPath(new URL("pairs-client.ts", import.meta.url));

/** Runs one client process to completion. Rejects if any acquire or release fails. */
export async function runPairs(order: PairsOrder): Promise<PairsResult> {
  const child = new ManagedProcess({
    command: process.execPath,
    args: [await compile(program), JSON.stringify(order)],
  });
  const { code } = await child.waitForExit(LIMIT_MS);
  if (code !== 0) throw new Error(child.describe());
  return JSON.parse(child.stdout) as PairsResult;
}
