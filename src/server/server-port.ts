/** Implements `ServerPort`, through which commands such as INFO, CONFIG and CLIENT access the running node. */
import { randomBytes, randomInt } from "node:crypto";
import { encodeClient } from "../base/identity/client-identity.ts";
import { HASHED_BYTES_MAX } from "../base/collections/name-map.ts";
import type { NodeId } from "../base/ids.ts";
import { DATABASES } from "../base/limits.ts";
import type { Clock } from "../base/ports.ts";
import { incompleteRestore, restoreStatus } from "../cluster/status/restore-status.ts";
import { IdentityView } from "../cluster/status/identity.ts";
import { clusterIdOf } from "../cluster/status/status.ts";
import { Voting } from "../cluster/members/voting.ts";
import { AclLog } from "../commands/access/acl-log.ts";
import { requiredGroups } from "../commands/readiness.ts";
import type { ServerPort } from "../commands/server-port.ts";
import type { GroupStatistics, StoredUsage } from "../commands/statistics.ts";
import type { Settings } from "../config/settings.ts";
import { VERSION } from "../config/version.ts";
import { describeBallot } from "../paxos/ballot.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { GroupSummary } from "../group/summary.ts";
import { HASHES } from "./hashes.ts";
import { KeyCounters } from "./diagnostics/key-counters.ts";
import type { LockPlans } from "./locks/lock-plans.ts";
import { lockPort } from "./locks/lock-plans.ts";
import { fatalOnFailure } from "./connections/request-failure.ts";
import type { Server } from "./server.ts";
import { Tenants } from "./tenants/tenants.ts";
import { slotsPort } from "./discovery/slots-port.ts";

export interface ServerPortOptions {
  readonly clock: Clock;
  readonly settings: Settings;
  readonly server: Server;
  readonly node: NodeCore;
  readonly storage: {
    statistics(): {
      readonly commits: number;
      readonly totalCommitUs: number;
      readonly isDamaged?: boolean;
      readonly damagedFiles?: number;
    };
    peerStarts(): ReadonlyMap<NodeId, unknown>;
  };
  readonly locks: LockPlans;
  readonly routes: ServerPort["routes"];
  readonly historyQueries: ServerPort["historyQueries"];
  /** The actual client port, which differs from the option with `--port 0`. */
  readonly port: number;
}

export function createServerPort(options: ServerPortOptions): ServerPort {
  const { clock, settings, server, node, port } = options;
  const configuration = settings.configuration;
  // The wall clock has millisecond resolution, so the microseconds come from the monotonic clock.
  const wallMicroseconds = (): bigint =>
    BigInt(clock.wallMs()) * 1000n + BigInt(Math.floor((clock.monotonicMs() % 1) * 1000));
  const keyCounters = new KeyCounters(node.hosted);
  const voting = new Voting(node);
  const identity = new IdentityView(node);
  const locks = lockPort(node, {
    connection: (id) => server.connection(id),
    plans: options.locks,
  });
  let hasFoundLeaders = false;
  return {
    version: VERSION,
    runId: randomBytes(20).toString("hex"),
    get groups() {
      return node.groupCount;
    },
    featureLevel: () => Math.min(...node.groups.map(({ summary }) => summary.level)),
    nodeId: node.self,
    get cluster() {
      return clusterIdOf(node);
    },
    identity: () => identity.current,
    sentinelMaster: configuration.sentinelMaster,
    sentinelAuth: configuration.sentinelAuth,
    rememberMasterName: (db, name) => {
      server.masterNames.remember(db, name);
    },
    nodes: () => Math.max(1, node.members.length),
    metNodes: () => [
      ...options.storage.peerStarts().keys(),
      ...node.catalog.roster.directories.keys(),
    ],
    unreadiness: () => node.health.unreadiness,
    hasFoundLeaders() {
      hasFoundLeaders ||= requiredGroups(this).every(({ leader }) => leader !== 0);
      return hasFoundLeaders;
    },
    isEvacuated: () => node.clients.state === "evacuated",
    votingProblem: () => voting.problem(),
    startedAtMs: clock.monotonicMs(),
    monotonicMs: () => clock.monotonicMs(),
    wallMicroseconds,
    random: () => randomInt(0x1_0000_0000),
    slots: slotsPort(node),
    foreign: node.routes,
    routes: options.routes,
    *sessions() {
      for (const connection of server.connections()) yield connection.session;
    },
    locks: {
      ...locks,
      unblock: fatalOnFailure(locks.unblock.bind(locks)),
      endSession: fatalOnFailure(locks.endSession.bind(locks)),
    },
    pubsub: {
      channelCount: () => server.pubsub.channelCount,
      patternCount: () => server.pubsub.patternCount,
      shardChannelCount: () => server.pubsub.shardChannelCount,
      publish: fatalOnFailure((channel, message, sharded, late) => {
        if (!node.broadcast.publish(channel, message, sharded)) return null;
        return server.pubsub.deliver(channel, message, sharded, late);
      }),
      leaveAll: ({ id }) => {
        const connection = server.connection(id);
        if (connection !== undefined) server.pubsub.leaveAll(connection);
      },
    },
    tracking: {
      turnOn: ({ id }, asked) => {
        const connection = server.connection(id);
        if (connection !== undefined) server.tracking.turnOn(connection, asked);
      },
      turnOff: ({ id }) => {
        const connection = server.connection(id);
        if (connection !== undefined) server.tracking.turnOff(connection);
      },
      statistics: () => server.tracking.statistics,
    },
    monitors: server.monitors,
    pause: server.pause,
    admit: (id, db) => server.admit(id, db),
    kill: fatalOnFailure((id) => {
      server.connection(id)?.kill();
    }),
    desiredNodes: () => node.balancer.desiredNodes,
    history: () => node.history.status(),
    status: () => node.status(),
    restoreStatus: () => restoreStatus(node),
    incompleteRestore: () => incompleteRestore(node),
    statistics: () => {
      const storage = options.storage.statistics();
      const counters = server.counters;

      return {
        connectionsReceived: counters.connectionsReceived,
        connectionsRejected: counters.connectionsRejected,
        ...(server.agents?.counts ?? { agents: 0, streams: 0, links: 0 }),
        streamsResumed: counters.streamsResumed,
        commandsProcessed: counters.commandsProcessed,
        inputBytes: counters.inputBytes,
        outputBytes: counters.outputBytes,
        errorReplies: counters.errorReplies,
        internalErrors: counters.internalErrors + node.outbound.failedReplies,
        ...keyCounters.read(),
        scriptsCached: node.scripts.count,
        commits: storage.commits,
        commitMicroseconds: Math.floor(storage.totalCommitUs),
        diskWorks: node.diskFailure === "",
        isDiskDamaged: storage.isDamaged ?? false,
        damagedFiles: storage.damagedFiles ?? 0,
      };
    },
    groupStatistics: () => {
      const failed = node.outages.failedGroups();
      return node.groups.map(({ id, summary, hosted }): GroupStatistics => {
        let keyspace: GroupStatistics["keyspace"] | undefined;
        return {
          group: id,
          appliedIndex: summary.appliedIndex,
          chosenIndex: summary.chosenIndex,
          ballot: summary.ballot === 0 ? "-" : describeBallot(summary.ballot),
          leader: summary.leaderless ? 0 : summary.leader,
          leaderless: summary.leaderless,
          refusesWrites: summary.refusesWrites,
          earlyAnswers: hosted?.early.count ?? 0,
          mismatches: hosted?.agreement.mismatches.length ?? 0,
          isQuarantined: hosted?.agreement.isQuarantined ?? false,
          isDownEverywhere: failed.has(id),
          isHosted: hosted !== null,
          logBytes: hosted?.logBytes ?? 0,
          // Readiness checks are frequent, and do not need the counts.
          get keyspace() {
            return (keyspace ??= keyspaceOf(summary));
          },
        };
      });
    },
    resetStatistics: () => {
      server.counters.reset();
      keyCounters.reset();
    },
    memory: () => {
      const usage = process.memoryUsage();
      return {
        resident: usage.rss,
        heap: usage.heapUsed,
        state: node.stateBytes,
        stateMax: node.stateBytesMax,
        // maxRSS is in kibibytes.
        peak: process.resourceUsage().maxRSS * 1024,
      };
    },
    processId: () => process.pid,
    cpuSeconds: () => {
      const { user, system } = process.cpuUsage();
      return { user: user / 1e6, system: system / 1e6 };
    },
    port,
    directory: configuration.directory,
    configFile: configuration.configFile,
    electionTimeoutMs: configuration.electionTicksMin * configuration.tickMs,
    password: () => settings.values.password,
    user: (name) => server.user(name),
    usersState: (user) => server.usersState(user),
    aclLog: new AclLog(),
    historyQueries: options.historyQueries,
    lockStatistics: node.lockStatistics,
    tenants: new Tenants(node.catalog, {
      events: node.events,
      traffic: server.traffic,
      held: (db) => storedUsage(node, db),
    }),
    config: () => settings.parameters({ port, maxMemory: node.stateBytesMax }),
    setConfig: (pairs, client) => {
      const error = settings.set(pairs);
      // A value may be a password.
      const names = pairs.map(([name]) => name).join(" ");
      if (error === null) node.history.recordAction(`CONFIG SET ${names}`, encodeClient(client));
      return error;
    },
    slowLog: () => server.slowLog.entries(),
    resetSlowLog: () => {
      server.slowLog.reset();
    },
    script: (sha) => node.scripts.body(sha),
    sha1: createSha1(),
    sha256: HASHES.sha256,
    lastBackupSeconds: () => Math.floor(node.catalog.lastBackupMs / 1000),
    lastCheckpointSeconds: () => Math.floor(node.lastCheckpointWallMs / 1000),
  };
}

function keyspaceOf(summary: GroupSummary): GroupStatistics["keyspace"] {
  const keyspace = new Map<number, readonly [number, number, number]>();
  for (let db = 0; db < DATABASES; db += 1) {
    const { keys, withDeadline, averageTtlMs } = summary.counts(db);
    if (keys > 0) keyspace.set(db, [keys, withDeadline, averageTtlMs]);
  }
  return keyspace;
}

/** Adds up a database's keys, waiters and bytes over all groups. */
function storedUsage(node: NodeCore, db: number): StoredUsage {
  const held = { locks: 0, waiters: 0, bytes: 0, leased: 0, averageLeftMs: 0 };
  for (const { summary } of node.groups) {
    const { keys, withDeadline, averageTtlMs, bytes, waiters } = summary.counts(db);
    const leased = held.leased + withDeadline;
    const leftMs = held.averageLeftMs * held.leased + averageTtlMs * withDeadline;
    held.averageLeftMs = leased === 0 ? 0 : Math.floor(leftMs / leased);
    held.leased = leased;
    held.locks += keys;
    held.waiters += waiters;
    held.bytes += bytes;
  }
  return held;
}

/** Clients send the same few scripts with every EVAL, so their hashes are cached, within these limits. */
const CACHED_HASHES_MAX = 256;
const CACHED_SCRIPT_BYTES_MAX = HASHED_BYTES_MAX;

function createSha1(): (text: string) => string {
  const known = new Map<string, string>();
  return (text) => {
    let sha = known.get(text);
    if (sha !== undefined) return sha;
    sha = HASHES.sha1(text);
    if (text.length > CACHED_SCRIPT_BYTES_MAX) return sha;
    if (known.size >= CACHED_HASHES_MAX) known.clear();
    known.set(text, sha);
    return sha;
  };
}
