/**
 * The composition root: puts storage, machines, Paxos groups, replica, links to other nodes and front
 * door together, and takes them apart again in the reverse order.
 */
import { randomBytes } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { present } from "../base/assert.ts";
import { Prng } from "../base/prng.ts";
import { seedKeyMaps } from "../machine/keyspace/key-map.ts";
import { shareOf } from "../commands/advertised-slots.ts";
import { subscriptionsReply } from "../commands/pubsub.ts";
import { REDIS_VERSION } from "../commands/redis-version.ts";
import { machineCommands } from "../commands/machine-commands.ts";
import type { Configuration } from "../config/configuration.ts";
import { Settings } from "../config/settings.ts";
import { VERSION } from "../config/version.ts";
import { FEATURE_LEVEL } from "../machine/feature-level.ts";
import { createLuaEngine } from "../machine/script/engine.ts";
import { missingHeapMb, nodeStateBytesMax } from "../machine/state-bytes.ts";
import { raiseRedlockLevel } from "../cluster/redlock-level.ts";
import { askSlotOfNow } from "../router/staleness-guard.ts";
import { NodeCore } from "../core/node-core.ts";
import { ClientNodes } from "../server/client-nodes.ts";
import { Dispatcher } from "../server/dispatcher.ts";
import { LocalClient } from "../server/local-client.ts";
import { EventMessages } from "../server/event-messages.ts";
import { LockChannels } from "../server/lock-channels.ts";
import { LockLog } from "../server/lock-log.ts";
import { LockPlans } from "../server/lock-plans.ts";
import type { Dispatch } from "../server/server.ts";
import { Server } from "../server/server.ts";
import { announceSwitch } from "../server/master-names.ts";
import { createServerPort } from "../server/server-port.ts";
import { DEFAULT_USER } from "../commands/acl-user.ts";
import { TenantRates } from "../server/tenant-rates.ts";
import { UserWatch } from "../server/user-watch.ts";
import type { PeerListener } from "../transport/listener.ts";
import type { PeerTransport } from "../transport/peer-transport.ts";
import type { Bootstrap } from "./bootstrap.ts";
import { checkDirectory, prepareBootstrap, startPeers } from "./bootstrap.ts";
import { listenToAll, loadTls } from "./client-ports.ts";
import { createTransport, foundingMembers, listenToPeers, logEvent } from "./cluster.ts";
import { systemClock, systemScheduler } from "./clock.ts";
import { loadLua } from "./load-lua.ts";
import type { Logger } from "./log.ts";
import { logLock } from "./log.ts";
import type { DataFolder } from "./data-folder.ts";
import { openDataFolder, storageError } from "./data-folder.ts";
import { memoryLimits } from "./memory.ts";
import type { MachineParts, RecoveryOptions } from "./recovery.ts";
import { newGroup, newMachine, recoverGroups } from "./recovery.ts";
import { folderRefusesWrites } from "./start-error.ts";
import type { Traces } from "./traces.ts";

/** How long a stopping node waits for clients to take their last replies. */
const STOP_GRACE_MS = 2_000;

/** How long a node that starts without a majority waits for news of its users. */
const USERS_WAIT_MS = 3_000;

/** A node that serves. */
export interface RunningNode {
  /** The first address it listens on. */
  readonly address: string;
  readonly port: number;
  readonly directory: string;
  readonly version: string;
  readonly groups: number;
  /** Accepts nothing more, answers what is in flight, syncs, closes. May be called again. */
  stop(): Promise<void>;
  /**
   * Resolves once the node has stopped, by {@link stop} or SHUTDOWN; rejects when it cannot go on, and
   * the process should end.
   */
  readonly stopped: Promise<void>;
}

/**
 * Starts a node and resolves when it serves.
 *
 * Rejects with a `StartError` for what a person can mend; nothing is left open or changed then.
 */
export async function startNode(configuration: Configuration, log: Logger): Promise<RunningNode> {
  const settings = new Settings(configuration);
  settings.onChange((values) => {
    log.level = values.logLevel;
  });
  const warn = (text: string, address: string): void => {
    log.warn({ address }, text);
  };
  const memory = memoryLimits();
  seedKeyMaps(randomBytes(4).readInt32LE());
  const server = new Server({
    clock: systemClock,
    scheduler: systemScheduler,
    settings,
    warn,
    tickMs: configuration.tickMs,
    memoryBytes: memory.memoryBytes,
  });
  checkDirectory(configuration);
  // The ports come first: if one is taken, the data folder has not been touched.
  const tls = loadTls(configuration, log);
  const { address, port, doors, http } = await listenToAll(server, configuration, {
    settings,
    tls,
  });
  const { promise: stopped, resolve: resolveStopped, reject: rejectStopped } = deferred();
  // The caller handles `stopped` once the node serves; a rejection before that must not end the process.
  stopped.catch(() => undefined);
  let folder: DataFolder;
  let peerListener: PeerListener | null = null;
  try {
    peerListener = await listenToPeers(configuration, log);
    // Without its threads the storage takes no write ever again: only a new process does.
    folder = await openDataFolder(configuration, {
      onFatal: rejectStopped,
      onKill: (reason) => {
        log.fatal(reason);
      },
    });
  } catch (thrown) {
    await server.stopAccepting();
    server.destroyConnections();
    await http?.close();
    peerListener?.close();
    throw thrown;
  }
  const { storage, meta } = folder;
  const groups = meta.groups;
  const stateBytesMax = nodeStateBytesMax(memory);
  log.info({ ...memory, stateBytesMax }, "memory available to this node, and the limit for keys");
  const missingMb = missingHeapMb(folder.stored, memory.heapBytes);
  if (missingMb !== null) {
    log.warn(
      { ...folder.stored, heapBytes: memory.heapBytes },
      "the data may not fit in the heap: if the node runs out of memory, start it with " +
        `NODE_OPTIONS=--max-old-space-size=${missingMb}, on a machine or in a container with ` +
        `more than ${missingMb} MB of memory`,
    );
  }
  const scripts = createLuaEngine(await loadLua(), { redisVersion: REDIS_VERSION });
  const machine: MachineParts = {
    groups,
    scripts,
    commands: machineCommands,
  };
  const groupParts = groupOptions(configuration, folder, machine);
  let transport: PeerTransport | null = null;
  let replica: NodeCore;
  const tenantRates = new TenantRates(systemClock, {
    reports: () => replica.demandsElsewhere(),
    tell: () => {
      replica.reportDemand();
    },
  });
  let changesUsers: boolean;
  let bootstrap: Bootstrap;
  try {
    const members = foundingMembers(configuration, folder);
    bootstrap = prepareBootstrap(configuration, folder, members, log);
    if (peerListener !== null) {
      transport = createTransport({
        ...{ configuration, folder, listener: peerListener, bootstrap, log },
        levelInUse: () => Math.max(...replica.groups.map((group) => group.summary.level)),
      });
    }
    replica = new NodeCore({
      self: meta.nodeId,
      boot: folder.boot,
      cluster: meta.clusterId,
      version: VERSION,
      clients: {
        host: configuration.announceHost,
        ports:
          configuration.httpPort === 0
            ? doors
            : new Map([...doors, ["http", configuration.httpPort]]),
      },
      storage,
      stateBytesMax,
      transport,
      clock: systemClock,
      scheduler: systemScheduler,
      timings: {
        tickMs: configuration.tickMs,
        requestTimeoutMs: configuration.requestTimeoutMs,
        sessionGraceMs: configuration.sessionGraceMs,
        sessionTimeoutMs: configuration.sessionTimeoutMs,
      },
      newMachine: (group) => newMachine(machine, group),
      newGroup: (id, initialMembers) => newGroup({ ...groupParts, id, initialMembers }),
      ties: configuration.ties,
      rescuesDefaultUser: configuration.rescueDefaultUser,
      traces: configuration.otlpEndpoint !== "",
      newSessionId: () => randomBytes(16).toString("hex"),
      onAnswered: () => {
        server.flush();
      },
      onStorage: (reason) => {
        if (reason === null) log.info("the disk accepts writes again");
        else
          log.error(
            { err: reason },
            "a disk write failed; writes are rejected until the disk recovers",
          );
      },
      onEvent: (event) => {
        logEvent(log, event);
      },
      onPublished: (channel, message, sharded) => {
        server.pubsub.deliver(channel, message, sharded);
      },
      onSubscriptionsAsked: (question) => subscriptionsReply(question, server.pubsub),
      tenantDemand: () => tenantRates.report(),
      compiles: (sha, body) => scripts.compile(sha, body, FEATURE_LEVEL) === null,
    });
    const recovered = recoverGroups({
      ...groupParts,
      recovery: folder.recovery,
      initialMembers: members,
    });
    for (const group of recovered) replica.addGroup(group);
    changesUsers = recovered.some((group) => group.changesUsers);
    transport?.setPeers(configuration.peers);
    const startReplica = (): Promise<void> => started(replica, configuration.directory);
    if (transport === null) await startReplica();
    else await startPeers(bootstrap, { transport, replica, startReplica });
  } catch (thrown) {
    await server.stopAccepting();
    server.destroyConnections();
    await http?.close();
    if (transport !== null) await transport.close();
    peerListener?.close();
    await storage.close();
    throw storageError(thrown);
  }
  const lockLog = openLockLog(configuration, { replica, log });
  const locks = new LockPlans({
    replica,
    log: lockLog,
  });
  new LockChannels(server.pubsub, replica.events);
  server.tracking.hear(replica.events);
  const eventMessages = new EventMessages(replica.events, server.pubsub, settings.values.keyEvents);
  settings.onChange(({ keyEvents }) => {
    eventMessages.configure(keyEvents);
  });
  const serverPort = createServerPort({
    clock: systemClock,
    settings,
    server,
    replica,
    storage,
    locks,
    tenantRates,
    port: () => port,
  });
  server.paceTenants((db) => serverPort.tenants.rate(db));
  let stopping = false;
  const stop = (): Promise<void> => {
    if (!stopping) {
      stopping = true;
      stopInOrder().then(resolveStopped, rejectStopped);
    }
    return stopped;
  };
  void bootstrap.emptied.then((error) => {
    // No handover and no last replies: nothing that this node knows can be trusted.
    if (!stopping) replica.stop(() => undefined);
    stopping = true;
    void Promise.allSettled([server.stopAccepting(), http?.close(), transport?.close()]);
    server.destroyConnections();
    rejectStopped(error);
  });
  const stopInOrder = async (): Promise<void> => {
    bootstrap.check.stop();
    http?.stopping();
    await server.stopAccepting();
    await new Promise<void>((resolve) => {
      replica.locks.stop(resolve);
    });
    const failure = await new Promise<Error | null>((resolve) => {
      replica.stop(resolve);
    });
    server.flush();
    lockLog?.close();
    await server.drained(STOP_GRACE_MS);
    await transport?.close();
    await storage.close();
    server.destroyConnections();
    await http?.close();
    await traces?.close();
    if (failure !== null) throw failure;
  };
  const nodes = new ClientNodes({ node: replica, clock: systemClock, scheduler: systemScheduler });
  if (doors.has("sentinel")) {
    if (!configuration.sentinelAuth) server.pubsub.isolateSentinelPort();
    const names = { configured: configuration.sentinelMaster, asked: server.masterNames };
    nodes.watchMaster((addresses) => {
      announceSwitch(server.pubsub, names, addresses);
    });
  }
  if (doors.has("cluster")) {
    nodes.watchNodes((all) => {
      server.pubsub.advertisedSlots = shareOf(meta.nodeId, all);
    });
  }
  const dispatcher = new Dispatcher({
    node: replica,
    nodes,
    port: serverPort,
    pubsub: server.pubsub,
    tracking: server.tracking,
    locks,
    counters: server.counters,
    shutdown: (asker) => {
      server.closeLast(asker);
      void stop();
    },
    warn,
    lockLog,
  });
  const dispatch: Dispatch = (args, connection) => {
    dispatcher.dispatch(args, connection);
  };
  const traces = await openTraces(configuration, { meta, log });
  if (traces !== null && configuration.traceSlowCommands) {
    server.slowLog.onSlow = (command) => {
      traces.slow(command);
    };
  }
  const users = new UserWatch(
    replica.catalog,
    replica.events,
    configuration.rescueDefaultUser ? DEFAULT_USER : null,
  );
  if (configuration.rescueDefaultUser) {
    const login =
      settings.values.password === "" ? "without a password" : "with the password of --requirepass";
    log.warn(
      `--rescue-default-user is on: the default user has all permissions on this node, ${login}; repair the users, then restart the node without the option`,
    );
  }
  await usersApplied(replica, changesUsers);
  server.serve(meta.nodeId, dispatch, () => replica.alone, users);
  http?.serve({
    server: serverPort,
    onAnswered: (listener) => {
      server.slowLog.onAnswered = listener;
      return () => {
        server.slowLog.onAnswered = null;
      };
    },
    events: replica.events,
    connect: (user, trace) => new LocalClient(server, user, trace),
    traces,
  });
  if (doors.has("redlock")) raiseRedlockLevel(replica);
  return {
    address,
    port,
    directory: configuration.directory,
    version: VERSION,
    groups: replica.routing.routes.map.openGroups,
    stop,
    stopped,
  };
}

/**
 * Waits until group 0 has applied what this start has found in its log, if that `changesUsers`, and, where there are
 * users, what others have decided while this node was away: a user whose rights were taken away would have them again
 * for a moment. Without a majority nobody can take or free a lock, so then the node does not wait for long, and answers
 * as far as it can.
 */
async function usersApplied(replica: NodeCore, changesUsers: boolean): Promise<void> {
  const group = present(replica.groups[0], "there is a first group");
  const endMs = systemClock.monotonicMs() + USERS_WAIT_MS;
  const until = async (isApplied: () => boolean): Promise<void> => {
    while (!isApplied() && systemClock.monotonicMs() < endMs) await sleep(5);
  };
  const last = present(group.hosted, "every node hosts group 0").progress.nextSlot - 1;
  const hasOwnLog = (): boolean => group.summary.appliedSlot >= last;
  if (changesUsers) await until(hasOwnLog);
  if (replica.alone || replica.catalog.userNames().length === 0) return;
  let isCurrent = (): boolean => false;
  askSlotOfNow(replica, group.id, (version) => {
    isCurrent = version === null ? hasOwnLog : () => group.summary.lockVersion >= version;
  });
  await until(() => isCurrent());
}

/** Null where the log is to tell of no waits and no holds. */
function openLockLog(
  { lockWaitLogMs: waitMs, lockHoldLogMs: holdMs }: Configuration,
  { replica, log }: { readonly replica: NodeCore; readonly log: Logger },
): LockLog | null {
  if (waitMs === 0 && holdMs === 0) return null;
  return new LockLog({
    ...{ waitMs, holdMs, clock: systemClock, scheduler: systemScheduler },
    events: replica.events,
    tell: (line) => {
      logLock(log, line);
    },
  });
}

/** Null without a collector: what makes traces is not loaded then. */
async function openTraces(
  { otlpEndpoint: endpoint }: Configuration,
  { meta, log }: { readonly meta: DataFolder["meta"]; readonly log: Logger },
): Promise<Traces | null> {
  if (endpoint === "") return null;
  const { Traces: OtlpTraces } = await import("./traces.ts");
  return new OtlpTraces({
    endpoint,
    node: meta.nodeId,
    cluster: meta.clusterId,
    version: VERSION,
    warn: (text) => {
      log.warn({ endpoint }, `traces: ${text}`);
    },
  });
}

/** The options that all groups of this start share. */
function groupOptions(
  configuration: Configuration,
  { meta, boot }: DataFolder,
  machine: MachineParts,
): Omit<RecoveryOptions, "id" | "recovery" | "initialMembers"> {
  return {
    self: meta.nodeId,
    machine,
    // Other nodes, and other starts of this one, wait for other times.
    random: new Prng(`${meta.incarnation}/${boot}`),
    paxos: {
      heartbeatTicks: configuration.heartbeatTicks,
      electionTicksMin: configuration.electionTicksMin,
      electionTicksMax: configuration.electionTicksMax,
      leaseMs: configuration.leaderLeaseMs,
    },
  };
}

/** Resolves when every group serves; rejects when the disk does not take the first commits. */
function started(replica: NodeCore, directory: string): Promise<void> {
  return new Promise((resolve, reject) => {
    replica.start((failure) => {
      if (failure === null) resolve();
      else reject(folderRefusesWrites(directory, failure));
    });
  });
}

function deferred(): {
  promise: Promise<void>;
  resolve: () => void;
  reject: (reason: unknown) => void;
} {
  let resolve: () => void = () => undefined;
  let reject: (reason: unknown) => void = () => undefined;
  const promise = new Promise<void>((onResolve, onReject) => {
    resolve = onResolve;
    reject = onReject;
  });
  return { promise, resolve, reject };
}
