/** `paxlock backup`: writes a backup of a running cluster, or verifies one. */
import { classify } from "../../admin/errors.ts";
import { CopyError, isPartial } from "../../backup/copy.ts";
import { ClusterClient, withCluster } from "../connection/cluster-client.ts";
import type { NodeClient, NodeAddress } from "../connection/node-client.ts";
import { repeat, retryCount, timeSinceFailure } from "../connection/retry.ts";
import { addressOf } from "../connection/target.ts";
import {
  CommandFailed,
  complain,
  EXIT,
  Unavailable,
  UsageError,
  warn,
} from "../output/complain.ts";
import { BACKUP_COMMAND } from "../commands/backup.ts";
import { splitOptions } from "../own-options.ts";
import { unlessStopped } from "../unless-stopped.ts";
import type { Progress } from "./download.ts";
import { download } from "./download.ts";
import type { Output } from "./output.ts";
import { FileOutput, OutputError, standardOutput } from "./output.ts";
import { ProgressLine, sizeText } from "./progress-line.ts";
import { readCopy } from "./read-copy.ts";
import { copySummary, missingText } from "./summary.ts";

/** Opening the snapshots may take a node twice its timeout for administrative commands. */
const REPLY_TIMEOUT_MS = 30_000;

const RETRY_DELAY_MS = 250;

/** Retries for recording the backup's time in the cluster. They last as long as a failover. */
const RECORD_RETRIES = 8;

const PARTIAL_HINT = "If that group is lost, --partial backs up the others";

interface Downloaded extends Progress {
  /** The node addresses, in the order that the successful attempt used. */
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
    if (thrown instanceof CopyError || thrown instanceof OutputError) {
      throw new CommandFailed(thrown.message);
    }
    if (allowsPartial || !(thrown instanceof Unavailable)) throw thrown;
    const isLost = classify({ text: thrown.message }).kind === "group-lost";
    throw isLost ? new Unavailable(`${thrown.message}. ${PARTIAL_HINT}`) : thrown;
  }
}

async function verify(path: string): Promise<void> {
  const copy = await readCopy([path]);
  process.stdout.write(copySummary(copy));
  const failed = copy.omissions.find(({ failure }) => failure !== null);
  if (failed !== undefined) {
    throw new CommandFailed(
      `the log has an entry that cannot be applied. paxlock restore recovers everything before it. To see what is left out, run paxlock log dump --dir ${path} --group ${failed.group} --from ${failed.first}`,
    );
  }
  const whole =
    copy.omissions.length === 0
      ? "complete and intact"
      : "intact up to the entries that are left out";
  const verdict = isPartial(copy)
    ? `The data is intact, but partial: it lacks ${missingText(copy)}.`
    : `The data is ${whole}.`;
  process.stdout.write(`${verdict}\n`);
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
    const running = withCluster(
      address,
      (cluster) => downloadWithRetries(cluster, output, stop.signal, { allowsPartial }),
      REPLY_TIMEOUT_MS,
    );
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
  cluster: ClusterClient,
  output: Output,
  signal: AbortSignal,
  scope: { readonly allowsPartial: boolean },
): Promise<Downloaded> {
  const line = new ProgressLine();
  signal.addEventListener("abort", () => line.clear());
  const reported = new Set<string>();
  let node: NodeClient | null = null;
  const attempt = async (): Promise<Downloaded> => {
    // The failed connection stays open during the pause, so that its node can close the snapshots.
    if (node !== null) {
      node.close();
      cluster.failOver();
    }
    node = await cluster.connect();
    const running = download(node, output, (progress) => line.show(progress), scope);
    return { ...(await running.finally(() => line.clear())), address: cluster.address };
  };
  const onRetry = async ({ message }: Unavailable): Promise<void> => {
    if (!(await output.rewind())) {
      throw new Unavailable(`${message}; the output is incomplete, discard it`);
    }
    if (!reported.has(message)) warn(`${message}; starting again`);
    reported.add(message);
  };
  return repeat(attempt, { pauseMs: RETRY_DELAY_MS, limit: timeSinceFailure(), onRetry, signal });
}

/** Records the time of the backup in the cluster. The backup is valid even if this fails. */
async function recordTime(
  address: NodeAddress,
  wallMs: number,
  signal: AbortSignal,
): Promise<void> {
  const cluster = new ClusterClient(address);
  const schedule = { pauseMs: RETRY_DELAY_MS, limit: retryCount(RECORD_RETRIES), signal };
  try {
    await repeat(() => cluster.request("PAXOS.BACKUP", "DONE", String(wallMs)), schedule);
  } catch (thrown) {
    if (!(thrown instanceof CommandFailed)) throw thrown;
    warn(`the backup is complete, but the cluster has not recorded its time: ${thrown.message}`);
  } finally {
    cluster.close();
  }
}
