/**
 * Keeps a node that has lost its data from bootstrapping a second cluster: enforces `--bootstrap no`, and runs the
 * {@link BootstrapCheck}, which also learns from peers if this node must never serve again.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { LEFTOVER_BOOTSTRAP } from "../admin/status.ts";
import { formatPeers } from "../base/address.ts";
import type { NodeId } from "../base/ids.ts";
import type { Configuration } from "../config/configuration.ts";
import type { Member } from "../paxos/members.ts";
import type { NodeCore } from "../core/node-core.ts";
import { BOOTSTRAP_SIGNAL, DATA_FILE, LMDB_FILE } from "../storage/format.ts";
import {
  ALL_ACCEPTED_DIVISOR,
  BootstrapCheck,
  isEmptyDirectory,
} from "../transport/bootstrap-check.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import { systemScheduler } from "./clock.ts";
import type { DataFolder } from "./data-folder.ts";
import type { Logger } from "./log.ts";
import { StartError } from "./start-error.ts";
import { checkNoVerdict, replacement, storeVerdict } from "./verdict-file.ts";

/** Throws a {@link StartError} if the node must not open its directory. Changes no data. */
export function checkDirectory(configuration: Configuration): void {
  const { directory, bootstrap } = configuration;
  const joins = configuration.join || configuration.autoJoin !== "";
  const has = (name: string): boolean => existsSync(join(directory, name));
  checkNoVerdict(configuration);
  if (!bootstrap && !joins && !has(DATA_FILE) && !has(LMDB_FILE)) throw forbidden(configuration);
}

export interface Bootstrap {
  /** True if the transport must make no links before {@link passed}. */
  readonly isEmpty: boolean;
  /** True if the node has data, and `--bootstrap yes` would let it start again without. */
  readonly hasLeftoverOption: boolean;
  readonly check: BootstrapCheck;
  /** Resolves when an empty node may take part in its cluster. */
  readonly passed: Promise<void>;
  /** Resolves when a peer has barred this node from serving, and that is stored. The caller must stop serving at once. */
  readonly verdict: Promise<StartError>;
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
  const hasOption = configuration.hasBootstrapOption && configuration.isTrial !== true;
  const hasLeftoverOption = hasOption && !isEmpty;
  if (hasLeftoverOption) log.warn(`this node ${LEFTOVER_BOOTSTRAP}`);
  else if (hasOption) log.info("remove --bootstrap yes before this node starts again");
  const listed = formatPeers(configuration.peers);
  if (!isEmpty && !joins && recovery.promise(0) === 0 && listed !== meta.initialMembers) {
    log.warn(
      `this node keeps the initial members ${meta.initialMembers}, because it has already connected to one of them. If that list is wrong and the cluster has never served, stop all nodes, delete their data directories and start them again`,
    );
  }
  let onPassed = (): void => undefined;
  let onVerdict = (_: StartError): void => undefined;
  const passed = new Promise<void>((resolve) => (onPassed = resolve));
  const verdict = new Promise<StartError>((resolve) => (onVerdict = resolve));
  const check = new BootstrapCheck({
    ...{ isEmpty, joins, peers, waitMs, scheduler: systemScheduler },
    onPassed: () => {
      log.info("no reachable node knows an earlier data directory of this node: it starts as new");
      onPassed();
    },
    onVerdict: (received) => {
      onVerdict(
        storeVerdict({ ...configuration, nodeId: meta.nodeId }, received, meta.incarnation, log),
      );
    },
    onBlocked: (peer, reason) => {
      log.error(
        `not bootstrapping, because node ${peer} already has data and refuses this node: ${reason}. If an option of this node is wrong, correct it and restart the node. If node ${peer} is left over from another cluster, stop it and restart this node. If this node has lost its data, ${replacement(configuration)}`,
      );
    },
  });
  return { isEmpty, hasLeftoverOption, check, passed, verdict };
}

/**
 * Starts the groups and the transport of a cluster node. Rejects with a {@link StartError} if a peer bars this node
 * from serving before the groups have started.
 */
export async function startPeers(
  { isEmpty, check, passed, verdict }: Bootstrap,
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
    const error = await Promise.race([passed, verdict]);
    if (error !== undefined) throw error;
    await startGroups();
  }
  void passed.then(() => {
    transport.allowLinks();
  });
}

/**
 * Resolves when a restarted node may serve clients, and rejects with a {@link StartError} if a peer bars it from
 * serving [D4]. A sole voter needs no link to grant locks, and may be a snapshot from before its cluster grew. It
 * therefore also gives members that it does not know the time to dial it.
 */
export async function awaitVerdict(
  bootstrap: Bootstrap,
  { transport, core }: { readonly transport: PeerTransport | null; readonly core: NodeCore },
  { bootstrapWaitMs }: Configuration,
): Promise<void> {
  if (transport === null || bootstrap.isEmpty) return;
  const isSoleVoter = core.replica.groups.some(({ paxos }) => paxos.startedAlone);
  const dialled = isSoleVoter && sleep(bootstrapWaitMs / ALL_ACCEPTED_DIVISOR);
  const error = await Promise.race([bootstrap.verdict, Promise.all([transport.asked, dialled])]);
  if (error instanceof StartError) throw error;
}

function forbidden(configuration: Configuration): StartError {
  const { directory, peers } = configuration;
  const lost = peers.length === 0 ? "" : ` If the data is lost, ${replacement(configuration)}.`;
  return new StartError(
    "bootstrap-forbidden",
    `the data directory ${directory} holds no data. If this node has run before, check --dir and that the volume is mounted.${lost} If this is the first start of a new cluster, create the empty file ${BOOTSTRAP_SIGNAL} in the directory, or add --bootstrap yes, this once`,
  );
}
