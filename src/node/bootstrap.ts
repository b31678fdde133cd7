/**
 * Keeps a node that has lost its data from bootstrapping a second cluster: enforces `--bootstrap no`,
 * runs the {@link BootstrapCheck}, and marks the directory of a node that a peer reports as emptied.
 */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { NodeId } from "../base/ids.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Member } from "../paxos/members.ts";
import type { NodeCore } from "../core/node-core.ts";
import { DATA_FILE, LMDB_FILE } from "../storage/format.ts";
import { syncFolder } from "../storage/rewrite.ts";
import { BootstrapCheck, isEmptyDirectory } from "../transport/bootstrap-check.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import { systemScheduler } from "./clock.ts";
import type { DataFolder } from "./data-folder.ts";
import type { Logger } from "./log.ts";
import { StartError } from "./start-error.ts";

/** No node starts on a directory that has this file. Its text is for people only. */
const EMPTIED_FILE = "emptied.txt";

/** Like {@link EMPTIED_FILE}, for a copy of the directory of a running node. */
const DUPLICATE_FILE = "duplicate.txt";

/** Throws a {@link StartError} if the node must not open its directory. Changes nothing. */
export function checkDirectory(configuration: Configuration): void {
  const { directory, bootstrap } = configuration;
  const joins = configuration.join || configuration.autoJoin !== "";
  const has = (name: string): boolean => existsSync(join(directory, name));
  if (has(DUPLICATE_FILE)) {
    throw new StartError(
      "folder-duplicate",
      `an earlier start on the data directory ${directory} found that it is a copy of a running node's directory (see ${DUPLICATE_FILE} there). ${DUPLICATE_REMEDY}`,
    );
  }
  if (has(EMPTIED_FILE)) {
    throw new StartError(
      "folder-emptied",
      `an earlier start on the data directory ${directory} found that this node has lost its data (see ${EMPTIED_FILE} there). ${remedy(configuration)}`,
    );
  }
  if (!bootstrap && !joins && !has(DATA_FILE) && !has(LMDB_FILE)) throw forbidden(configuration);
}

export interface Bootstrap {
  /** True if the transport must make no links before {@link passed}. */
  readonly isEmpty: boolean;
  readonly check: BootstrapCheck;
  /** Resolves when an empty node may take part in its cluster. */
  readonly passed: Promise<void>;
  /** Resolves when a peer reports the node as emptied or as a copy. The caller must stop serving at once. */
  readonly emptied: Promise<StartError>;
}

/** Throws a {@link StartError} if the directory is empty and bootstrapping is forbidden. */
export function prepareBootstrap(
  configuration: Configuration,
  { meta, recovery, storage }: DataFolder,
  initialMembers: readonly Member[],
  log: Logger,
): Bootstrap {
  const { bootstrap, bootstrapWaitMs: waitMs } = configuration;
  const isClustered = configuration.peers.length > 0;
  const joins = isClustered && meta.initialMembers === "";
  // An initial member dials the members that its directory names, even if `--peers` has changed since.
  const dialled: readonly { id: NodeId }[] = joins ? configuration.peers : initialMembers;
  const peers = dialled.map(({ id }) => id).filter((id) => id !== meta.nodeId);
  const isEmpty = isEmptyDirectory(recovery, storage.peerStarts().size);
  // An interrupted first start leaves files, but no data.
  if (isEmpty && !joins && !bootstrap) throw forbidden(configuration);
  if (isEmpty && isClustered && !joins) {
    log.info(
      { waitMs },
      "the data directory is empty: checking for an existing cluster before bootstrapping",
    );
  }
  let onPassed = (): void => undefined;
  let onEmptied = (_: StartError): void => undefined;
  const passed = new Promise<void>((resolve) => (onPassed = resolve));
  const emptied = new Promise<StartError>((resolve) => (onEmptied = resolve));
  const check = new BootstrapCheck({
    ...{ isEmpty, joins, peers, waitMs, scheduler: systemScheduler },
    onPassed: () => {
      log.info("no reachable node knows an earlier data directory of this node: it starts as new");
      onPassed();
    },
    onEmptied: (peer) => {
      onEmptied(markEmptied(configuration, peer, log));
    },
    onDuplicate: (reason) => {
      const message = `${reason}: ${configuration.directory}. ${DUPLICATE_REMEDY}`;
      writeMark(configuration.directory, { file: DUPLICATE_FILE, message }, log);
      onEmptied(new StartError("folder-duplicate", message));
    },
    onBlocked: (peer, reason) => {
      log.error(
        `not bootstrapping, because node ${peer} already has data and refuses this node: ${reason}. If node ${peer} is left over from another cluster, stop it and restart this node. If this node has lost its data, ${replacement(configuration)}`,
      );
    },
  });
  return { isEmpty, check, passed, emptied };
}

/**
 * Starts the groups and the transport of a cluster node. Rejects with a {@link StartError} if a peer
 * reports the node as emptied before the groups have started.
 */
export async function startPeers(
  { isEmpty, check, passed, emptied }: Bootstrap,
  parts: {
    readonly transport: PeerTransport;
    readonly core: NodeCore;
    readonly startGroups: () => Promise<void>;
  },
): Promise<void> {
  const { transport, core, startGroups } = parts;
  // A node that bootstraps alone is already a majority, so its groups must wait for the bootstrap check too.
  const holdsReplica = isEmpty && core.alone;
  if (!holdsReplica) await startGroups();
  transport.start(core);
  check.start();
  if (holdsReplica) {
    const error = await Promise.race([passed, emptied]);
    if (error !== undefined) throw error;
    await startGroups();
  }
  void passed.then(() => {
    transport.allowLinks();
  });
}

/**
 * Records on disk that this node has lost its data, because the reporting peer may be unreachable at the next
 * start.
 */
function markEmptied(configuration: Configuration, peer: NodeId, log: Logger): StartError {
  const { directory, nodeId } = configuration;
  const reuse = configuration.join
    ? " If this is a new node, delete the directory and choose an unused --node-id, because the id of a removed node cannot be reused."
    : "";
  const message = `node ${nodeId} has lost its data: node ${peer} belongs to an existing cluster that knew node ${nodeId} before the data directory ${directory} was created.${reuse} ${remedy(configuration)}`;
  writeMark(directory, { file: EMPTIED_FILE, message }, log);
  return new StartError("folder-emptied", message);
}

function writeMark(
  directory: string,
  { file, message }: { readonly file: string; readonly message: string },
  log: Logger,
): void {
  try {
    writeFileSync(join(directory, file), `${message}\n`, { mode: 0o600, flush: true });
    syncFolder(directory);
  } catch (thrown) {
    log.error({ err: thrown }, `cannot write ${file}: do not restart this node`);
  }
}

const DUPLICATE_REMEDY =
  "The copy lacks the newer votes of the running node, so serving could grant a lock twice. Delete the copy. To move a node, stop it first, and then copy its directory";

function remedy({ directory, autoJoin }: Configuration): string {
  const replace = autoJoin === "" ? REPLACE : REJOIN;
  return `Serving could grant a lock twice. If this is the original directory of this node, keep it: the other node belongs to a second or an earlier cluster, so stop that node and delete ${EMPTIED_FILE}. If the original directory is elsewhere, mount it or correct --dir. If it is lost, ${replace}, after deleting ${directory}`;
}

const REPLACE =
  "replace the node: start it with a new --node-id and --join yes, add it with PAXOS.ADDNODE and remove the old id with PAXOS.REMOVENODE";

const REJOIN = "start the node with --bootstrap no, so that it joins under a new id";

function replacement({ directory, autoJoin }: Configuration): string {
  return autoJoin === "" ? REPLACE : `${REJOIN}, after deleting ${directory}`;
}

function forbidden(configuration: Configuration): StartError {
  const { directory, peers } = configuration;
  const lost = peers.length === 0 ? "" : ` If the data is lost, ${replacement(configuration)}.`;
  return new StartError(
    "bootstrap-forbidden",
    `the data directory ${directory} holds no data, and --bootstrap no forbids starting a new cluster. Check --dir and that the volume is mounted.${lost} For the first start of a new cluster, use --bootstrap yes`,
  );
}
