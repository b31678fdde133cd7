/**
 * Measures a duration and subtracts the delays caused by other load. A timing assertion is about the product,
 * but a test may share two cores with other processes.
 *
 * Two delays are subtracted. One is the time that the measured processes waited for a CPU, as the kernel
 * reports it. The other is the stall time of a *bystander*, a process that only reads the clock every few
 * milliseconds. Neither grows on an idle machine.
 */
import { ManagedProcess } from "./managed-process.ts";
import { waitedMs } from "./own-clock.ts";

export interface Measured<T> {
  readonly result: T;
  readonly tookMs: number;
  /** The delay caused by other load on the machine. */
  readonly heldUpMs: number;
  /** The duration without that delay. */
  readonly ownMs: number;
}

/** The bystander reads the clock every LOOK_MS, and counts a delay beyond PAUSE_MS as a pause. */
const LOOK_MS = 5;
const PAUSE_MS = 20;

/** A script that prints its total pause time in ms, after each pause and periodically. */
const BYSTANDER = `
let [lastMs, pausedMs] = [performance.now(), 0];
let looks = 0;
setInterval(() => {
  const nowMs = performance.now();
  const lateMs = nowMs - lastMs - ${LOOK_MS};
  lastMs = nowMs;
  if (lateMs > ${PAUSE_MS}) pausedMs += lateMs;
  looks += 1;
  console.log(looks + " " + pausedMs);
}, ${LOOK_MS});`;

/** Measures `body`, whose work is done by this process and by `pids`. Those processes must outlive it. */
export async function measured<T>(
  pids: readonly number[],
  body: () => Promise<T>,
): Promise<Measured<T>> {
  const bystander = new ManagedProcess({ command: process.execPath, args: ["-e", BYSTANDER] });
  try {
    await nextLook(bystander);
    const pausedBefore = pausedMs(bystander);
    const waitedBefore = waitedMs([process.pid, ...pids]);
    const startedMs = performance.now();
    const result = await body();
    const tookMs = performance.now() - startedMs;
    const waited = waitedMs([process.pid, ...pids]) - waitedBefore;
    // The bystander may not have reported the latest stall yet.
    await nextLook(bystander);
    const heldUpMs = waited + pausedMs(bystander) - pausedBefore;
    return { result, tookMs, heldUpMs, ownMs: tookMs - heldUpMs };
  } finally {
    await bystander.end("SIGKILL");
  }
}

/** Waits until the bystander has looked at the clock after this call. */
async function nextLook(bystander: ManagedProcess): Promise<void> {
  const before = looks(bystander);
  // Only the second line from now is certain to have been started after this call.
  await bystander.until(() => (looks(bystander) >= before + 2 ? true : null));
}

function looks(bystander: ManagedProcess): number {
  return lastLine(bystander)[0] ?? 0;
}

function pausedMs(bystander: ManagedProcess): number {
  return lastLine(bystander)[1] ?? 0;
}

function lastLine({ stdout }: ManagedProcess): number[] {
  const complete = stdout.slice(0, stdout.lastIndexOf("\n"));
  const line = complete.slice(complete.lastIndexOf("\n") + 1);
  return line === "" ? [] : line.split(" ").map(Number);
}
