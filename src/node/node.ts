/**
 * Starts and stops a node. Startup binds the ports, opens the data directory, starts the groups (`start-core.ts`) and
 * then serves clients (`serve-clients.ts`). Shutdown closes these parts in the reverse order.
 */
import { randomBytes } from "node:crypto";
import type { Writable } from "node:stream";
import { NO_DATA } from "../admin/errors.ts";
import { useTextCopier } from "../base/encoding/bytes.ts";
import { copyLatin1 } from "../resp/latin-buffer.ts";
import { seedKeyMaps } from "../base/collections/key-map.ts";
import type { Configuration } from "../config/configuration.ts";
import { Settings } from "../config/settings.ts";
import { VERSION } from "../config/version.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { OpenSinks } from "../history/sinks.ts";
import { missingHeapMb, nodeStateBytesMax } from "../machine/state-bytes.ts";
import { LockLog } from "../server/locks/lock-log.ts";
import { Server } from "../server/server.ts";
import type { PeerListener } from "../transport/listener.ts";
import type { AutoJoin } from "./auto-join.ts";
import { awaitVerdict, checkDirectory } from "./bootstrap.ts";
import { deleteSignalsOnceUsed } from "./bootstrap-signal.ts";
import { listenToAll, loadTls } from "./client-ports.ts";
import { eventLoopBusyMs, systemClock, systemScheduler } from "./clock.ts";
import { listenToPeers } from "./cluster.ts";
import type { DataFolder } from "./data-folder.ts";
import { openDataFolder, storageError } from "./data-folder.ts";
import type { Logger } from "./log.ts";
import { logLock } from "./log.ts";
import { memoryLimits } from "./memory.ts";
import { checkPeerPort } from "./peer-port.ts";
import { serveClients } from "./serve-clients.ts";
import type { StartedCore } from "./start-core.ts";
import { startCore } from "./start-core.ts";
import type { Traces } from "./traces.ts";
import { clientsWithinFileLimit } from "./open-files.ts";

/** How long a stopping node waits for commands that are unanswered after its groups have stopped. */
const STOP_GRACE_MS = 2_000;

export interface RunningNode {
  /** The first address that the node listens on. */
  readonly address: string;
  readonly port: number;
  readonly directory: string;
  readonly version: string;
  readonly groups: number;
  /** Shuts down gracefully: stops accepting requests, finishes those in flight and writes a checkpoint. Idempotent. */
  stop(): Promise<void>;
  /** Resolves after {@link stop} or SHUTDOWN has finished. Rejects on a fatal error, after which the process must exit. */
  readonly stopped: Promise<void>;
}

/**
 * Starts a node, and resolves when it serves clients.
 *
 * Rejects with a `StartError` for problems that an operator can fix. No port or file is left open in that case.
 */
export async function startNode(
  configuration: Configuration,
  log: Logger,
  stdout: Writable,
  autoJoin: AutoJoin | null = null,
): Promise<RunningNode> {
  const settings = createSettings(configuration, log);
  const memory = memoryLimits();
  seedKeyMaps(randomBytes(4).readInt32LE());
  useTextCopier(copyLatin1);
  const server = new Server({
    clock: systemClock,
    scheduler: systemScheduler,
    settings,
    warn: (text, address) => log.warn({ address }, text),
    tickMs: configuration.tickMs,
    ...memory,
    busyMs: eventLoopBusyMs,
  });
  checkDirectory(configuration);
  const sinks = await openHistorySinks(configuration, stdout);
  // Bind the ports first, so that a port conflict leaves the data directory untouched.
  const tls = loadTls(configuration, log);
  await checkPeerPort(configuration, tls);
  const { address, port, ports, http } = await listenToAll(server, configuration, {
    settings,
    tls,
  });
  const { promise: stopped, resolve: resolveStopped, reject: rejectStopped } = deferred();
  // The caller gets `stopped` only after startup. An earlier rejection must not count as unhandled.
  stopped.catch(() => undefined);
  let peerListener: PeerListener | null = null;
  let folder: DataFolder | null = null;
  let started: StartedCore;
  try {
    // The HTTP port is open by now, so a node that waits for its ID passes liveness probes.
    const opening =
      (await autoJoin?.beforeOpen(() => server.refuseEarlyClients(NO_DATA))) ?? configuration;
    server.refuseEarlyClients(null);
    peerListener = await listenToPeers(configuration, log);
    // If a storage thread dies, no write can succeed until the process restarts, so the node stops.
    folder = await openDataFolder(opening, {
      onFatal: rejectStopped,
      onReport: (level, message) => log[level](message),
      onKill: (reason) => {
        log.fatal(reason);
      },
    });
    const stateBytesMax = checkMemory(memory, folder, log);
    started = await startCore({
      configuration: autoJoin?.afterOpen(folder.meta) ?? configuration,
      settings,
      log,
      folder,
      stateBytesMax,
      server,
      ports,
      peerListener,
      clientTls: tls?.identity ?? null,
      historySinks: sinks?.ports ?? new Map(),
    });
  } catch (thrown) {
    await server.stopAccepting();
    server.destroyConnections();
    await http?.close();
    peerListener?.close();
    if (folder === null) throw thrown;
    await folder.storage.close();
    throw storageError(thrown);
  }
  const { storage, meta } = folder;
  const { core, transport, bootstrap } = started;
  const lockLog = openLockLog(configuration, { core, log });
  let stopping = false;
  const stop = (): Promise<void> => {
    if (!stopping) {
      stopping = true;
      stopGracefully().then(resolveStopped, rejectStopped);
    }
    return stopped;
  };
  void bootstrap.verdict.then((error) => {
    // The node's state cannot be trusted, so it stops without draining [D1].
    if (!stopping) core.stop(() => undefined);
    stopping = true;
    void Promise.allSettled([server.stopAccepting(), http?.close(), transport?.close()]);
    server.destroyConnections();
    rejectStopped(error);
  });
  const stopGracefully = async (): Promise<void> => {
    bootstrap.check.stop();
    // Health checks fail and the ports close only after the clients have their replies.
    const evacuated = new Promise<void>((resolve) => core.clients.stop(resolve));
    const sessionsEnded = new Promise<void>((resolve) => core.locks.stop(resolve));
    await evacuated;
    http?.stopping();
    await server.stopAccepting();
    await sessionsEnded;
    await new Promise<void>((resolve) => {
      core.history.flush(resolve);
    });
    const failure = await new Promise<Error | null>((resolve) => {
      core.stop(resolve);
    });
    server.flush();
    lockLog?.close();
    await server.drained(STOP_GRACE_MS);
    await transport?.close();
    await storage.close();
    server.destroyConnections();
    await http?.close();
    await traces?.close();
    await sinks?.close();
    if (failure !== null) throw failure;
  };
  await awaitVerdict(bootstrap, started, configuration);
  deleteSignalsOnceUsed(configuration.directory, () => core.group(0), log);
  // An empty initial member may have lost its data, so it must never add itself under its old ID.
  if (transport !== null && !(bootstrap.isEmpty && meta.initialMembers !== "")) {
    autoJoin?.becomeMember(core, transport).catch(rejectStopped);
  }
  const traces = await openTraces(configuration, { meta, log });
  await serveClients({
    ...started,
    ...{ settings, log, storage, server, http, port, ports, lockLog, traces },
    shutdown: () => void stop(),
  });
  return {
    address,
    port,
    directory: configuration.directory,
    version: VERSION,
    groups: core.routes.map.openGroups,
    stop,
    stopped,
  };
}

function createSettings(configuration: Configuration, log: Logger): Settings {
  const settings = new Settings(configuration, clientsWithinFileLimit());
  settings.onChange((values) => {
    log.level = values.logLevel;
  });
  const { maxClients } = settings.values;
  if (maxClients < configuration.maxClients) {
    log.warn(
      `maxclients is lowered from ${configuration.maxClients} to ${maxClients} to fit in the open-file limit; raise ulimit -n`,
    );
  }
  return settings;
}

/** Logs the memory limit for keys and returns it. Warns if the stored data may not fit in the heap. */
function checkMemory(
  memory: ReturnType<typeof memoryLimits>,
  folder: DataFolder,
  log: Logger,
): number {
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
  return stateBytesMax;
}

/** Returns null if logging of long lock waits and holds is disabled. */
function openLockLog(
  { lockWaitLogMs: waitMs, lockHoldLogMs: holdMs }: Configuration,
  { core, log }: { readonly core: NodeCore; readonly log: Logger },
): LockLog | null {
  if (waitMs === 0 && holdMs === 0) return null;
  return new LockLog({
    ...{ waitMs, holdMs, clock: systemClock, scheduler: systemScheduler },
    events: core.events,
    write: (line) => {
      logLock(log, line);
    },
  });
}

/** Returns null if the node names no sink. */
async function openHistorySinks(
  { history, historyKeepMs: keepMs, historyOwners: owners }: Configuration,
  stdout: Writable,
): Promise<OpenSinks | null> {
  if (history.length === 0) return null;
  const { openSinks } = await import("../history/sinks.ts");
  return openSinks(history, { keepMs, stdout, owners });
}

/** Returns null if no collector is configured. The OpenTelemetry packages are loaded only when needed. */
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
