/** `paxlock restore`: checks a copy and a new cluster, and loads the copy into that cluster. */
import type { ClusterCopy } from "../../backup/copy.ts";
import { CopyError } from "../../backup/copy.ts";
import { floorFor } from "../../backup/counter-floor.ts";
import { holdFor, longestKnownLease } from "../../backup/hold-time.ts";
import { runRestore } from "../../backup/restore-driver.ts";
import type { RestoreOutcome } from "../../backup/restore-steps.ts";
import type { Millis } from "../../base/ids.ts";
import type { NodeStatus } from "../../commands/paxos-status.ts";
import { readStatus } from "../../commands/paxos-status.ts";
import { quote, showDuration } from "../../config/values.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import { readCopy } from "../backup/read-copy.ts";
import { complain, EXIT, UsageError, warn } from "../complain.ts";
import { NodeUnreachable } from "../node-client.ts";
import { RESTORE_COMMAND } from "../own-commands.ts";
import { ownDuration, splitOptions } from "../own-options.ts";
import { addressOf } from "../target.ts";
import { stopSignal, unlessStopped } from "../unless-stopped.ts";
import { ClusterPort } from "./cluster-port.ts";
import { answeringNodes, identityError } from "./old-cluster.ts";
import { restoreReport } from "./report.ts";

const HOLD_MS_MAX = 365 * 24 * 3_600_000;

const HOW_TO_GO_ON = "The cluster serves no keys until the same command has completed";

interface Order {
  readonly holdMs: Millis | null;
  readonly tokensAbove: bigint | null;
  readonly force: boolean;
}

/** The restore must not begin. The message is for the operator. */
class Refused extends Error {}

export async function restore(argv: readonly string[]): Promise<void> {
  const options = splitOptions(argv, RESTORE_COMMAND);
  const order = orderOf(options.own);
  const port = new ClusterPort(addressOf(options));
  try {
    // Reading the copy verifies all of it.
    await load(await readCopy(options.operands), order, port);
  } catch (thrown) {
    if (thrown instanceof NodeUnreachable) complain(thrown.message, EXIT.unavailable);
    else if (thrown instanceof CopyError || thrown instanceof Refused) {
      complain(thrown.message, EXIT.failed);
    } else throw thrown;
  } finally {
    port.close();
  }
}

function orderOf(own: ReadonlyMap<string, string>): Order {
  const above = own.get("tokens-above");
  if (above !== undefined && !/^\d{1,20}$/.test(above)) {
    throw new UsageError(`--tokens-above: ${quote(above)} is not a fencing token`);
  }
  // A plain number would mean milliseconds, and a hold that is a thousand times too short is unsafe.
  const hold = own.get("hold") ?? "";
  if (/^\d+$/.test(hold)) throw new UsageError(`--hold needs a unit, as in --hold ${hold}s`);
  const holdMs = ownDuration(own, { name: "hold", min: 1, max: HOLD_MS_MAX, otherwise: 0 });
  return {
    holdMs: holdMs === 0 ? null : holdMs,
    tokensAbove: above === undefined ? null : BigInt(above),
    force: own.has("force"),
  };
}

async function load(copy: ClusterCopy, order: Order, port: ClusterPort): Promise<void> {
  const holdMs = unlessRefused(holdFor(copy, order.holdMs));
  // A partial backup was taken on purpose, whereas a data directory may have been forgotten.
  const isPartialBackup = copy.address !== "" && copy.countersMs > 0;
  if (copy.missingGroups.length > 0 && !isPartialBackup && order.tokensAbove === null) {
    throw new Refused(
      `there is no copy of groups ${copy.missingGroups.join(", ")}, so their highest token is unknown. Name the data directories of more nodes, or pass --tokens-above with a number that is at least the highest token that any client has received`,
    );
  }
  const target = await checkTarget(copy, order, port);
  // The age is measured last, so that it covers all the time in which the old cluster may have run.
  const ageMs = copy.wallMs === 0 ? null : Date.now() - copy.wallMs;
  const floor = unlessRefused(
    floorFor(copy.counters, { nowMs: Date.now(), copiedMs: copy.countersMs }, order.tokensAbove),
  );
  const knownMs = longestKnownLease(copy);
  if (holdMs < knownMs) {
    warn(
      `warning: the copy shows leases of up to ${showDuration(knownMs, "milliseconds")}. Such a lock could be granted twice if it was taken after the copy was made, because --hold is shorter`,
    );
  }
  const terms = { holdMs, floor };
  const running = new Promise<RestoreOutcome>((resolve) => runRestore(port, copy, terms, resolve));
  const outcome = await unlessStopped(running, stopSignal());
  const hint = port.hasWritten ? `. ${HOW_TO_GO_ON}` : "";
  if (outcome === null) {
    complain(`interrupted${hint}`, EXIT.interrupted);
  } else if (outcome.kind === "failed") {
    complain(outcome.reason + hint, port.isUnavailable ? EXIT.unavailable : EXIT.failed);
  } else if (outcome.kind === "already-restored") {
    process.stdout.write(
      `This copy has already been restored into cluster ${target.cluster}. Nothing was changed.\n`,
    );
    if (order.tokensAbove !== null) {
      warn(
        "warning: --tokens-above has no effect on a completed restore. If the first run did not have it, restore into another new cluster",
      );
    }
  } else {
    const age = ageMs !== null && ageMs >= 0 ? ageMs : null;
    const restored = { ...terms, cluster: target.cluster, keys: outcome.keys, ageMs: age };
    process.stdout.write(restoreReport(copy, restored));
  }
}

async function checkTarget(
  copy: ClusterCopy,
  order: Order,
  port: ClusterPort,
): Promise<NodeStatus> {
  const connection = await port.client.connect();
  const reply = await connection.call("PAXOS.STATUS");
  if (isErrorReply(reply)) throw new Refused(reply.text);
  const target = readStatus(reply);
  if (target === null) throw new Refused("the server is not a Paxlock node");
  const error = identityError(copy, target);
  if (error !== null) throw new Refused(error);
  const answering = order.force ? [] : await answeringNodes(copy, target, connection.endpoint);
  if (answering.length === 0) return target;
  throw new Refused(
    `cluster ${copy.clusterId} may still be running: something accepts connections at its ${answering.length === 1 ? "address" : "addresses"} ${answering.join(", ")}. Two clusters would grant the same locks, so stop the old nodes first. If they cannot serve the same clients, pass --force`,
  );
}

function unlessRefused<Result>(result: Result | string): Result {
  if (typeof result === "string") throw new Refused(result);
  return result;
}
