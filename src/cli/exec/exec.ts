/**
 * `paxlock exec KEY -- command`: runs a command while holding a lock and renewing its lease.
 *
 * | event | result |
 * |---|---|
 * | the command exits | releases the lock and returns the command's exit code |
 * | the command exits within `--min-hold` | leaves the lock to expire (`exec-min-hold.ts`) |
 * | the release fails | prints a warning and returns the command's exit code |
 * | the lock is not acquired within `--wait` | exit code 73; the command never starts |
 * | the lock is taken, with `--skip-if-held` | exit code 0 and no output; the command never starts |
 * | no node responds | exit code 69; the command never starts |
 * | the lock is lost, cannot be renewed or reaches `--max-hold` | SIGTERM, then SIGKILL after `--kill-after`; exit code 75 |
 * | another client requests the lock's release | prints a message and continues |
 * | a signal arrives while waiting | exit code 128 plus the signal number |
 * | a signal arrives while the command runs | forwards the signal (`exec-signals.ts`) |
 * | `paxlock` is killed | a guard process terminates the command (`job-guard.ts`) |
 */
import { constants, hostname } from "node:os";
import { basename } from "node:path";
import { IDENTITY_NAME_BYTES_MAX } from "../../base/limits.ts";
import type { Client } from "../../client/client.ts";
import { NotAcquiredError, PaxlockError } from "../../client/errors.ts";
import type { Lock } from "../../client/lock.ts";
import type { AcquireOptions, LockMode } from "../../client/options.ts";
import { quote } from "../../config/values.ts";
import { ChildCommand } from "./child-command.ts";
import { messageOf, withClient } from "../connection/lock-client.ts";
import { complain, EXIT, UsageError, warn } from "../output/complain.ts";
import { MinimumHold } from "./exec-min-hold.ts";
import { ExecSignals, suspendSelf } from "./exec-signals.ts";
import { EXEC_COMMAND, EXEC_MS } from "../commands/exec.ts";
import { ownDuration, ownNumber, splitOptions, type SplitOptions } from "../own-options.ts";

const PRIORITY_MAX = 9;
const SIGNAL_BASE = 128;
/** The time allowed, on a busy machine, for noticing a lost lock and for a killed process to exit. */
const KILLING_MS = 200;

interface Request {
  readonly key: string;
  readonly command: readonly string[];
  readonly ttlMs: number;
  readonly minHoldMs: number;
  readonly skipsIfHeld: boolean;
  readonly killAfterMs: number;
  /** How long the command may take to stop after a failed renewal. This is less than the remaining lease. */
  readonly unrenewedMs: number;
  readonly options: AcquireOptions;
}

export async function exec(argv: readonly string[]): Promise<void> {
  const split = splitOptions(argv, EXEC_COMMAND);
  const request = readRequest(split);
  await withClient(split, clientName(request.command), async (client) => {
    const signals = new ExecSignals();
    const lock = await acquire(client, request, signals);
    if (lock !== null) await runUnder(lock, request, signals);
  });
}

function readRequest({ own, operands, command }: SplitOptions): Request {
  const { ttl, wait, killAfter } = EXEC_MS;
  const ttlMs = ownDuration(own, { name: "ttl", ...ttl, otherwise: ttl.default });
  const { minHoldMs, maxHoldMs } = readHoldTimes(own);
  const skipsIfHeld = own.has("skip-if-held");
  // A host that waited for the end of the minimum hold would run the job again.
  const otherwise = minHoldMs > 0 || skipsIfHeld ? 0 : Infinity;
  const waitMs = ownDuration(own, { name: "wait", min: 0, ...wait, otherwise });
  // A wait can also run out during an outage, which must not look like a success.
  if (skipsIfHeld && waitMs > 0)
    throw new UsageError("--skip-if-held and --wait cannot be used together");
  const killAfterMs = ownDuration(own, {
    name: "kill-after",
    ...killAfter,
    otherwise: killAfter.default,
  });
  const priority = ownNumber(own, { name: "priority", min: 0, max: PRIORITY_MAX, otherwise: 0 });
  const mode = readMode(own);
  const owner = own.get("owner");
  const stopMs = Math.min(killAfterMs + KILLING_MS, Math.floor(ttlMs / 3));
  return {
    key: operands[0] ?? "",
    command,
    ttlMs,
    minHoldMs,
    skipsIfHeld,
    killAfterMs,
    unrenewedMs: Math.max(0, stopMs - KILLING_MS),
    options: {
      ttlMs: Math.max(ttlMs, minHoldMs),
      maxHoldMs,
      waitMs,
      stopMs,
      mode,
      priority,
      data: own.get("data") ?? `${hostname()} ${process.pid}: ${programOf(command)}`,
      ...(owner === undefined ? {} : { owner }),
    },
  };
}

function readHoldTimes(own: ReadonlyMap<string, string>): { minHoldMs: number; maxHoldMs: number } {
  const minHoldMs = ownDuration(own, { name: "min-hold", ...EXEC_MS.hold, otherwise: 0 });
  const maxHoldMs = ownDuration(own, { name: "max-hold", ...EXEC_MS.hold, otherwise: Infinity });
  if (minHoldMs > maxHoldMs) throw new UsageError("--min-hold cannot be longer than --max-hold");
  const conflict = ["shared", "owner"].find((name) => own.has(name));
  if (minHoldMs > 0 && conflict !== undefined) {
    throw new UsageError(
      `--min-hold and --${conflict} cannot be used together, because the same command would get the lock again`,
    );
  }
  return { minHoldMs, maxHoldMs };
}

function readMode(own: ReadonlyMap<string, string>): LockMode {
  const text = own.get("permits");
  if (text === undefined) return own.has("shared") ? "shared" : "exclusive";
  if (own.has("shared")) throw new UsageError("--shared and --permits cannot be used together");
  const [, permits, limit] = /^([1-9][0-9]{0,4})\/([1-9][0-9]{0,4})$/.exec(text) ?? [];
  if (permits !== undefined && limit !== undefined && Number(permits) <= Number(limit)) {
    return { permits: Number(permits), limit: Number(limit) };
  }
  throw new UsageError(`--permits: ${quote(text)} is not n/m with n up to m, such as 1/3`);
}

/** Returns the program's name without its arguments, which may contain secrets and must not be stored. */
function programOf([program = ""]: readonly string[]): string {
  return basename(program);
}

/** Builds a printable ASCII client name that identifies the job. The lock history records this name, but not DATA. */
function clientName(command: readonly string[]): string {
  const name = `paxlock-exec:${hostname()}:${process.pid}:${programOf(command)}`;
  return name.replace(/[^!-~]/g, "_").slice(0, IDENTITY_NAME_BYTES_MAX);
}

/** Acquires the lock. Returns null if a signal arrives first, or if the job is skipped. */
async function acquire(
  client: Client,
  { key, options, minHoldMs, skipsIfHeld }: Request,
  signals: ExecSignals,
): Promise<Lock | null> {
  const stop = new AbortController();
  signals.receiver = (signal, effect) => {
    if (effect === "suspend") suspendSelf();
    if (effect === "suspend" || effect === "resume") return;
    process.exitCode = SIGNAL_BASE + constants.signals[signal];
    stop.abort();
  };
  try {
    return await client.acquire(key, { ...options, signal: stop.signal });
  } catch (thrown) {
    if (stop.signal.aborted) return null;
    if (!(thrown instanceof NotAcquiredError)) throw thrown;
    if (skipsIfHeld) return null;
    if (minHoldMs === 0) throw thrown;
    // The usual advice to wait longer would run the job a second time.
    complain(
      `${quote(key)} is taken, so the job was skipped; with --skip-if-held, this is not an error`,
      EXIT.notAcquired,
    );
    return null;
  }
}

async function runUnder(
  lock: Lock,
  { key, command, ttlMs, minHoldMs, killAfterMs, unrenewedMs }: Request,
  signals: ExecSignals,
): Promise<void> {
  const env = {
    ...process.env,
    PAXLOCK_KEY: key,
    PAXLOCK_OWNER: lock.owner,
    PAXLOCK_TOKEN: String(lock.token),
  };
  let child: ChildCommand;
  try {
    child = new ChildCommand(command, { env, killAfterMs, unrenewedMs });
  } catch (thrown) {
    // The command never started, and closing the client would not release the lock.
    await lock.release().catch(() => false);
    throw thrown;
  }
  const hold = new MinimumHold(lock, minHoldMs, ttlMs);
  signals.receiver = child.receive;
  const terminate = (): void => {
    warn(`${reasonOf(lock.signal)}; the command is being stopped`);
    // A broken lock may already have a new holder, while an unrenewed lock is still protected by the rest of its lease.
    const { reason } = lock.signal;
    const isUnrenewed = reason?.reason === "lease-over" || reason?.reason === "max-hold";
    if (isUnrenewed) child.stopUnrenewed(reason.lateMs);
    else child.stop();
  };
  if (lock.signal.aborted) terminate();
  else lock.signal.addEventListener("abort", terminate, { once: true });
  lock.revoked.addEventListener("abort", () => {
    warn(lock.revoked.reason?.message ?? "");
  });
  const code = await child.ended;
  lock.signal.removeEventListener("abort", terminate);
  if (lock.signal.aborted) {
    process.exitCode = EXIT.lost;
    // If the release fails, the lease expires.
    if (lock.signal.reason?.reason === "max-hold") await lock.release().catch(() => false);
    return;
  }
  process.exitCode = code;
  try {
    if (!(await hold.release())) {
      complain(`the lock on ${quote(key)} was lost before the command ended`, EXIT.lost);
    }
  } catch (thrown) {
    // A failed release is only a warning: the command ran under the lock, and the lease will expire.
    if (!(thrown instanceof PaxlockError)) throw thrown;
    warn(messageOf(thrown));
  }
}

function reasonOf({ reason }: AbortSignal): string {
  return reason instanceof PaxlockError ? reason.message : "the lock was lost";
}
