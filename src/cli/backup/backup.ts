/** `paxlock backup`: writes a backup of a running cluster, or verifies one. */
import { setTimeout as sleep } from "node:timers/promises";
import { CopyError, isPartial } from "../../backup/copy.ts";
import { type ClientReply, isErrorReply } from "../../resp/reply-parser.ts";
import { complain, EXIT, UsageError, warn } from "../output/complain.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { NodeClient, NodeUnreachable, rotated } from "../connection/node-client.ts";
import { BACKUP_COMMAND } from "../own-commands.ts";
import { splitOptions } from "../own-options.ts";
import { PatientClient, RETRY_LIMIT_MS } from "../connection/patient-client.ts";
import { addressOf } from "../connection/target.ts";
import { unlessStopped } from "../unless-stopped.ts";
import type { Progress } from "./download.ts";
import { BackupFailure, download } from "./download.ts";
import type { Output } from "./output.ts";
import { FileOutput, OutputError, standardOutput } from "./output.ts";
import { ProgressLine, sizeText } from "./progress-line.ts";
import { readCopy } from "./read-copy.ts";
import { copySummary, missingText } from "./summary.ts";

/** Opening the snapshots may take a node twice its timeout for administrative commands. */
const REPLY_TIMEOUT_MS = 30_000;

const RETRY_DELAY_MS = 250;

/** Recording the time is retried for the length of a failover. */
const RECORD_ATTEMPTS = 8;

const NO_LEADER = /group [1-9]\d* cannot be backed up: .* (from a leader|reach a majority)/;
const PARTIAL_HINT = "If that group is lost, --partial backs up the others";

interface Downloaded extends Progress {
  /** The addresses in the order that succeeded. */
  readonly address: NodeAddress;
}

export async function backup(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, BACKUP_COMMAND);
  const [path = ""] = options.operands;
  if (path === "") throw new UsageError('the FILE is missing; see "paxlock help backup"');
  const allowsPartial = options.own.has("partial");
  if (allowsPartial && options.own.has("verify")) {
    throw new UsageError("--partial cannot be used with --verify");
  }
  try {
    if (options.own.has("verify")) await verify(path);
    else await take(path, addressOf(options), allowsPartial);
  } catch (thrown) {
    const exitCode = exitCodeOf(thrown);
    if (exitCode === null) throw thrown;
    const { message } = thrown as Error;
    const hint = !allowsPartial && NO_LEADER.test(message) ? `. ${PARTIAL_HINT}` : "";
    complain(message + hint, exitCode);
  }
}

function exitCodeOf(thrown: unknown): number | null {
  if (isTransient(thrown)) return EXIT.unavailable;
  const isKnown = [BackupFailure, OutputError, CopyError].some((type) => thrown instanceof type);
  return isKnown ? EXIT.failed : null;
}

function isTransient(thrown: unknown): thrown is Error {
  return (
    thrown instanceof NodeUnreachable || (thrown instanceof BackupFailure && thrown.isTransient)
  );
}

async function verify(path: string): Promise<void> {
  const copy = await readCopy([path]);
  const verdict = isPartial(copy)
    ? `The data is intact, but partial: it lacks ${missingText(copy)}.`
    : "The data is complete and intact.";
  process.stdout.write(`${copySummary(copy)}${verdict}\n`);
}

async function take(path: string, address: NodeAddress, allowsPartial: boolean): Promise<void> {
  if (path === "-" && process.stdout.isTTY) {
    throw new UsageError("standard output is a terminal; redirect it, or give a file name");
  }
  const stop = new AbortController();
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.once(signal, () => stop.abort());
  const output = path === "-" ? standardOutput() : await FileOutput.create(path);
  let result: Downloaded | null;
  try {
    const running = downloadWithRetries(address, output, stop.signal, { allowsPartial });
    result = await unlessStopped(running, stop.signal);
    if (result !== null) await output.commit();
  } finally {
    await output.close();
  }
  if (result === null) {
    complain("interrupted; no backup was written", EXIT.interrupted);
    // A write to a full pipe cannot be cancelled.
    process.exit();
  }
  const { clusterId, bytes, wallMs, missing } = result;
  const name = path === "-" ? "standard output" : path;
  process.stderr.write(`Backed up cluster ${clusterId} to ${name} (${sizeText(bytes)}).\n`);
  if (missing === null)
    await unlessStopped(recordTime(result.address, wallMs, stop.signal), stop.signal);
  else
    warn(
      `warning: the backup is partial: it lacks ${missingText(missing)}. Keep your last complete backup`,
    );
}

/** After a failure, such as the death of a leader, starts again at the next address, unless bytes have gone to standard output. */
async function downloadWithRetries(
  given: NodeAddress,
  output: Output,
  stop: AbortSignal,
  scope: { readonly allowsPartial: boolean },
): Promise<Downloaded | null> {
  let address = given;
  const line = new ProgressLine();
  stop.addEventListener("abort", () => line.clear());
  // A wrong address or password fails without retries.
  let client = await NodeClient.open(address, REPLY_TIMEOUT_MS);
  let deadlineMs = Infinity;
  const reported = new Set<string>();
  try {
    while (!stop.aborted) {
      try {
        if (!client.isOpen) client = await NodeClient.open(address, REPLY_TIMEOUT_MS);
        return {
          ...(await download(client, output, (progress) => line.show(progress), scope)),
          address,
        };
      } catch (thrown) {
        line.clear();
        deadlineMs = Math.min(deadlineMs, performance.now() + RETRY_LIMIT_MS);
        if (!isTransient(thrown) || performance.now() > deadlineMs) throw thrown;
        if (!(await output.rewind())) {
          throw new BackupFailure(`${thrown.message}; the output is incomplete, discard it`, true);
        }
        if (!reported.has(thrown.message)) warn(`${thrown.message}; starting again`);
        reported.add(thrown.message);
        await sleep(RETRY_DELAY_MS);
        client.close();
        address = rotated(address);
      }
    }
    return null;
  } finally {
    line.clear();
    client.close();
  }
}

/** The backup is valid even if this fails. */
async function recordTime(address: NodeAddress, wallMs: number, stop: AbortSignal): Promise<void> {
  const client = new PatientClient(address);
  const done = (): ReturnType<PatientClient["call"]> =>
    client.call("PAXOS.BACKUP", "DONE", String(wallMs));
  let outcome = await done();
  for (
    let left = RECORD_ATTEMPTS;
    typeof outcome === "string" && left > 0 && !stop.aborted;
    left--
  ) {
    await sleep(RETRY_DELAY_MS);
    outcome = await done();
  }
  client.close();
  const failure = typeof outcome === "string" ? outcome : errorText(outcome.reply);
  if (failure === null) return;
  warn(`the backup is complete, but the cluster has not recorded its time: ${failure}`);
}

function errorText(reply: ClientReply): string | null {
  return isErrorReply(reply) ? reply.text : null;
}
