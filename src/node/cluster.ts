/**
 * Sets up what a node needs to run in a cluster: the peer transport, the initial member list and the logging
 * of cluster events.
 */
import { hostname } from "node:os";
import { formatEndpoint, formatPeers } from "../base/address.ts";
import { assert } from "../base/assert.ts";
import type { Protection } from "../base/protection.ts";
import type { Configuration } from "../config/configuration.ts";
import { VERSION } from "../config/version.ts";
import { FEATURE_LEVEL } from "../machine/feature-level.ts";
import type { Member } from "../paxos/members.ts";
import type { NodeEvent } from "../group/node-event.ts";
import { isEmptyDirectory } from "../transport/bootstrap-check.ts";
import type { PeerListener } from "../transport/listener.ts";
import { listenForPeers } from "../transport/listener.ts";
import { PeerTransport } from "../transport/peer-transport.ts";
import { loadPeerTls, type TlsIdentity } from "../transport/tls.ts";
import { decodeGroupMeta } from "../wire/state-codec.ts";
import type { Bootstrap } from "./bootstrap.ts";
import type { DataFolder } from "./data-folder.ts";
import type { Logger } from "./log.ts";
import { protectedPeersIn } from "./protected-peers.ts";
import { listenError, StartError } from "./start-error.ts";
import { localProblem } from "../admin/divergence.ts";
import { describeDegradation, describeOutages } from "../admin/health.ts";

/** Binds the peer port. Returns null for a single node. */
export async function listenToPeers(
  { peerBind, given, nodeId }: Configuration,
  log: Logger,
): Promise<PeerListener | null> {
  if (peerBind === null) return null;
  try {
    return await listenForPeers(peerBind, (error) => {
      log.warn({ err: error }, "could not accept a connection from another node");
    });
  } catch (thrown) {
    throw listenError(thrown, {
      address: peerBind.host,
      port: peerBind.port,
      portOption: "--peer-bind",
      addressOption: "--peer-bind",
      // A configuration file that was copied from another machine still has that machine's node ID.
      ...(given.has("node-id") && !given.has("peer-bind") ? { listedNode: nodeId } : {}),
    });
  }
}

/** Returns null if the links between nodes are not encrypted. */
export function loadPeerIdentity({ peerTls, tlsPolicy }: Configuration): TlsIdentity | null {
  const loaded = peerTls === null ? null : loadPeerTls(peerTls, tlsPolicy);
  if (loaded?.ok === false) throw new StartError("bad-option", loaded.message);
  return loaded?.tls ?? null;
}

/** Creates the peer transport, which makes no connections until it is started. */
export function createTransport(parts: {
  readonly configuration: Configuration;
  readonly folder: DataFolder;
  readonly listener: PeerListener;
  readonly tls: TlsIdentity | null;
  readonly bootstrap: Bootstrap;
  readonly log: Logger;
  /** See {@link PeerTransportOptions.levelInUse}. */
  readonly levelInUse: () => number;
  readonly isServing: () => boolean;
  readonly protection: () => Protection;
  readonly onLinked: () => void;
}): PeerTransport {
  const { configuration, folder, listener, bootstrap, log, levelInUse, isServing } = parts;
  const { meta, storage, boot } = folder;
  return new PeerTransport({
    listener,
    identity: {
      node: meta.nodeId,
      clusterId: meta.clusterId,
      incarnation: meta.incarnation,
      boot,
      logEnd: storage.logEnd,
      initialMembers: meta.initialMembers,
      groups: meta.groups,
      leaseMs: configuration.leaderLeaseMs,
      release: VERSION,
      featureLevel: FEATURE_LEVEL,
      isEmpty: bootstrap.isEmpty,
      address: configuration.peers.find(({ id }) => id === meta.nodeId)?.address ?? "",
      site: `${hostname()} ${formatEndpoint(listener.endpoint)}`,
    },
    configured: configuration.peers,
    isServing,
    protection: parts.protection,
    protectedPeers: protectedPeersIn(configuration.directory, log),
    onLinked: parts.onLinked,
    onAnswer: (peer, answer) => {
      bootstrap.check.heard(peer, answer);
    },
    levelInUse,
    acquaintances: {
      get: (node) => storage.peerStarts().get(node),
      remember: (node, start, done) => {
        storage.rememberPeer(node, start, done);
      },
    },
    tls: parts.tls,
    queueBytesMax: configuration.peerQueueBytesMax,
    log: {
      info: (line) => {
        log.info(line);
      },
      warn: (line) => {
        log.warn(line);
      },
    },
  });
}

/**
 * Returns the initial members of every group. Throws a {@link StartError} if the options contradict the data directory.
 */
export function foundingMembers(
  configuration: Configuration,
  folder: DataFolder,
): readonly Member[] {
  const { peers, join, directory } = configuration;
  const { meta, recovery } = folder;
  const known = knownMembers(recovery.checkpoint(0)?.meta ?? null);
  const isClusters = meta.initialMembers !== "" || known.some(({ id }) => id !== meta.nodeId);
  if (peers.length === 0) {
    if (!isClusters) return [{ id: meta.nodeId, voter: true, address: "" }];
    const names = meta.initialMembers === "" ? "other nodes" : meta.initialMembers;
    throw new StartError(
      "bad-option",
      `the data directory ${directory} belongs to node ${meta.nodeId} of a cluster (${names}); ` +
        "list the cluster's nodes with --peers",
    );
  }
  if (meta.initialMembers !== "") {
    return meta.initialMembers.split(",").map(foundingMember);
  }
  if (join || isClusters) return [];
  if (isEmptyDirectory(recovery, folder.storage.peerStarts().size)) {
    throw new StartError(
      "bad-option",
      `the data directory ${directory} was not created to bootstrap a cluster, and holds no data; ` +
        `use --join yes to join a running cluster, or delete the directory to bootstrap ${formatPeers(peers)}`,
    );
  }
  throw new StartError(
    "bad-option",
    `the data directory ${directory} belongs to a single node; start it without --peers, ` +
      `choose an empty directory with --dir to bootstrap ${formatPeers(peers)}, or use --join ` +
      "yes to join a running cluster",
  );
}

/** Parses one item of `FolderMeta.initialMembers`, which has the format `1=host:port,2=host:port`. */
export function foundingMember(text: string): Member {
  const equals = text.indexOf("=");
  const id = Number(text.slice(0, equals));
  assert(equals > 0 && Number.isInteger(id), "the folder names the nodes it was founded with");
  return { id, voter: true, address: text.slice(equals + 1) };
}

function knownMembers(meta: Uint8Array | null): readonly Member[] {
  return meta === null ? [] : (decodeGroupMeta(meta)?.members ?? []);
}

const MIGRATION_MESSAGES = {
  begun:
    "migrating data of an earlier release; this node serves the group once a majority runs and an upgraded node has led it",
  installed: "the data has been migrated",
  "given up": "the migrated data could not be stored; the node will try again",
};

/** Logs a cluster event for operators. */
export function logEvent(log: Logger, event: NodeEvent): void {
  switch (event.kind) {
    case "leader": {
      const { group, leader } = event;
      if (leader === 0) log.info({ group }, "no node leads the group");
      else log.info({ group, leader }, "a node leads the group");
      return;
    }
    case "health": {
      const { node, degradation } = event;
      if (degradation === null) log.info(`node ${node} is no longer degraded`);
      else log.warn({ cause: degradation.cause }, describeDegradation(node, degradation));
      return;
    }
    case "outages":
      log.warn(describeOutages(event.node, event.count));
      return;
    case "disk-stall":
      if (event.isOver) log.info("the disk responds again");
      else log.error("the disk does not respond: a write or fsync has hung for several seconds");
      return;
    case "members": {
      const { group, members } = event;
      log.info({ group, members }, "the group's membership changed");
      return;
    }
    case "divergence": {
      const { group, mismatches, isQuarantined } = event;
      if (isQuarantined || mismatches.length > 0)
        log.error({ group, mismatches }, localProblem(event));
      else log.info({ group }, "no member differs from the local replica any more");
      return;
    }
    case "dropped":
      log.info(
        { group: event.group },
        "deleted the local replica of a group that runs on other nodes",
      );
      return;
    case "left-out":
      log.error(
        { group: event.group },
        `the abandoned group is recovered without log indexes ${event.first} to ${event.last}: ${event.reason}`,
      );
      return;
    case "abandoned":
      log.warn(
        { group: event.group },
        event.isRestored
          ? "the hash slots of an abandoned group have been recovered; they open when their write freeze ends"
          : "a group has been abandoned; its hash slots are unavailable until they are recovered",
      );
      return;
    case "split":
      log.info(
        { cluster: event.cluster, other: event.other },
        "a split has separated this node's cluster from another one",
      );
      return;
    case "replicas-ignored":
      log.warn(
        `--replicas ${event.replicas} has no effect, because ${event.reason}; PAXOS.REPLICAS sets the count`,
      );
      return;
    case "restore-ignored":
      log.warn(
        "--bootstrap restore has no effect, because this cluster has served writes; set --bootstrap no, or restore into a new cluster with empty data directories",
      );
      return;
    case "uncertain-floor":
      log.warn(
        { group: event.group },
        "the clocks of the nodes disagree or show a wrong date, so the fencing tokens of this new cluster may be below those of an earlier one, or above those of a later one; if that matters, correct the clocks and create the cluster again",
      );
      return;
    case "balance":
      log.info({ reason: event.reason }, `balancer: ${event.action}`);
      return;
    case "history-settings":
      if (event.settings !== "history off") log.info(event.settings);
      else log.warn("history is off, because no node has --history any more");
      return;
    case "history-problem":
      log.warn(`history: ${event.problem}`);
      return;
    case "history-loss":
      log.error(
        {
          sink: event.sink,
          lostEvents: event.events,
          lastLoss: new Date(event.lastMs).toISOString(),
        },
        "the history has a gap: events were lost",
      );
      return;
    case "history-sink": {
      const { sink, error } = event;
      if (error === "") log.info({ sink }, "the history sink works again");
      else
        log.error(
          { sink, error },
          "the history sink fails; events are buffered until it works again",
        );
      return;
    }
    case "address":
      if (event.problem === "") log.info(`node ${event.node} has moved to ${event.address}`);
      else
        log.warn(
          `node ${event.node} lists itself at ${event.address} in --peers, but ${event.problem}`,
        );
      return;
    case "bad-body":
      log.warn(
        { from: event.from, reason: event.reason },
        "cannot decode a message from another node",
      );
      return;
    case "bad-reply":
      log.warn(
        { to: event.to },
        `internal error in the encoding of a reply for a client of another node; please report this bug: ${event.stack}`,
      );
      return;
    case "statistics-failed":
      log.warn(
        `internal error in the lock statistics, which may have lost their counts; please report this bug: ${event.stack}`,
      );
      return;
    case "redlock":
      log.warn(
        "a Redlock client is requesting one lock from several nodes of this cluster: the nodes " +
          "share their locks, so it never gets a majority; configure the client with the address " +
          "of one node, or with the Redlock port of each node (--redlock-port; see " +
          "docs/migrating-from-redis.md)",
      );
      return;
    case "unread-snapshot": {
      const { group, to, reason } = event;
      log.error(
        { group, to, reason },
        "cannot read the group's snapshot from disk for another node; that node will retry",
      );
      return;
    }
    case "migration": {
      const { group, state, detail } = event;
      log[state === "given up" ? "error" : "info"]({ group, detail }, MIGRATION_MESSAGES[state]);
      break;
    }
    case "snapshot": {
      const { group, from, state, detail } = event;
      log.info({ group, from, detail }, `snapshot transfer: ${state}`);
    }
  }
}
