/** Implements `ServerPort`, through which commands such as INFO, CONFIG and CLIENT access the running node. */
import { createHash, randomBytes, randomInt } from "node:crypto";
import type { Clock } from "../base/ports.ts";
import { AclLog } from "../commands/acl-log.ts";
import type { ServerPort } from "../commands/server-port.ts";
import type { GroupStatistics, TenantUsage } from "../commands/statistics.ts";
import type { Settings } from "../config/settings.ts";
import { VERSION } from "../config/version.ts";
import { describeBallot } from "../paxos/ballot.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { LockPlans } from "./lock-plans.ts";
import { lockPort } from "./lock-plans.ts";
import { fatalOnFailure } from "./planning-failure.ts";
import type { Server } from "./server.ts";
import type { TenantRates } from "./tenant-rates.ts";
import { Tenants } from "./tenants.ts";
import { slotsPort } from "./slots-port.ts";

const DATABASES = 16;

/** The storage, as INFO shows it. */
export interface StorageView {
  statistics(): StorageStatistics;
  logBytes(group: number): number;
}

export interface StorageStatistics {
  readonly commits: number;
  readonly totalCommitUs: number;
}

export interface ServerPortOptions {
  readonly clock: Clock;
  readonly settings: Settings;
  readonly server: Server;
  readonly replica: NodeCore;
  readonly storage: StorageView;
  readonly locks: LockPlans;
  readonly tenantRates: TenantRates;
  /** The port in use; known once the node listens. */
  readonly port: () => number;
}

export function createServerPort(options: ServerPortOptions): ServerPort {
  const { clock, settings, server, replica } = options;
  const configuration = settings.configuration;
  // The wall clock in microseconds: its milliseconds, refined by the steady clock between them.
  const wallMicroseconds = (): bigint =>
    BigInt(clock.wallMs()) * 1000n + BigInt(Math.floor((clock.monotonicMs() % 1) * 1000));
  // CONFIG RESETSTAT moves this baseline, because the machines go on counting.
  let baseline = { expiredKeys: 0, keyspaceHits: 0, keyspaceMisses: 0 };
  const machineTotals = (): typeof baseline => {
    const totals = { expiredKeys: 0, keyspaceHits: 0, keyspaceMisses: 0 };
    for (const { summary } of replica.groups) {
      totals.expiredKeys += summary.expiredKeys;
      totals.keyspaceHits += summary.keyspaceHits;
      totals.keyspaceMisses += summary.keyspaceMisses;
    }
    return totals;
  };
  const locks = lockPort(replica, {
    connection: (id) => server.connection(id),
    plans: options.locks,
  });
  return {
    version: VERSION,
    runId: randomBytes(20).toString("hex"),
    get groups() {
      return replica.groups.length;
    },
    featureLevel: () => Math.min(...replica.groups.map(({ summary }) => summary.level)),
    nodeId: replica.self,
    cluster: replica.status().cluster,
    sentinelMaster: configuration.sentinelMaster,
    sentinelAuth: configuration.sentinelAuth,
    rememberMasterName: (db, name) => {
      server.masterNames.remember(db, name);
    },
    nodes: () => Math.max(1, replica.members.length),
    startedAtMs: clock.monotonicMs(),
    monotonicMs: () => clock.monotonicMs(),
    wallMicroseconds,
    random: () => randomInt(0x1_0000_0000),
    slots: slotsPort(replica),
    advertisedSlots: () => server.pubsub.advertisedSlots,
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
      publish: fatalOnFailure((channel, message, sharded) => {
        if (!replica.broadcast.publish(channel, message, sharded)) return null;
        return server.pubsub.deliver(channel, message, sharded);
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
    admit: (id, db) => server.admit(id, db),
    kill: fatalOnFailure((id) => {
      server.connection(id)?.kill();
    }),
    statistics: () => {
      const storage = options.storage.statistics();
      const counters = server.counters;
      const totals = machineTotals();
      return {
        connectionsReceived: counters.connectionsReceived,
        connectionsRejected: counters.connectionsRejected,
        commandsProcessed: counters.commandsProcessed,
        inputBytes: counters.inputBytes,
        outputBytes: counters.outputBytes,
        errorReplies: counters.errorReplies,
        expiredKeys: totals.expiredKeys - baseline.expiredKeys,
        keyspaceHits: totals.keyspaceHits - baseline.keyspaceHits,
        keyspaceMisses: totals.keyspaceMisses - baseline.keyspaceMisses,
        scriptsCached: replica.scripts.count,
        commits: storage.commits,
        commitMicroseconds: Math.floor(storage.totalCommitUs),
        diskWorks: replica.diskFailure === "",
      };
    },
    groupStatistics: () =>
      replica.groups.map((group): GroupStatistics => {
        const keyspace = new Map<number, readonly [number, number, number]>();
        for (let db = 0; db < DATABASES; db += 1) {
          const { keys, withDeadline, averageTtlMs } = group.summary.counts(db);
          if (keys > 0) keyspace.set(db, [keys, withDeadline, averageTtlMs]);
        }
        return {
          group: group.id,
          appliedSlot: group.summary.appliedSlot,
          chosenSlot: group.summary.chosenSlot,
          ballot: group.summary.ballot === 0 ? "-" : describeBallot(group.summary.ballot),
          leader: group.summary.leaderless ? 0 : group.summary.leader,
          leaderless: group.summary.leaderless,
          refusesWrites: group.summary.refusesWrites,
          logBytes: options.storage.logBytes(group.id),
          keyspace,
        };
      }),
    resetStatistics: () => {
      server.counters.reset();
      baseline = machineTotals();
    },
    memory: () => {
      const usage = process.memoryUsage();
      return {
        resident: usage.rss,
        heap: usage.heapUsed,
        state: replica.stateBytes,
        stateMax: replica.stateBytesMax,
        // maxRSS is in kibibytes.
        peak: process.resourceUsage().maxRSS * 1024,
      };
    },
    processId: () => process.pid,
    cpuSeconds: () => {
      const { user, system } = process.cpuUsage();
      return { user: user / 1e6, system: system / 1e6 };
    },
    get port() {
      return options.port();
    },
    directory: configuration.directory,
    configFile: configuration.configFile,
    password: () => settings.values.password,
    user: (name) => server.user(name),
    aclLog: new AclLog(),
    tenants: new Tenants(replica.catalog, {
      events: replica.events,
      rates: options.tenantRates,
      held: (db) => heldIn(replica, db),
    }),
    config: () => settings.parameters({ port: options.port(), maxMemory: replica.stateBytesMax }),
    setConfig: (pairs) => settings.set(pairs),
    slowLog: () => server.slowLog.entries(),
    resetSlowLog: () => {
      server.slowLog.reset();
    },
    script: (sha) => replica.scriptBody(sha),
    sha1: createSha1(),
    sha256: (text) => createHash("sha256").update(text, "latin1").digest("hex"),
    lastCheckpointSeconds: () => Math.floor(replica.lastCheckpointWallMs / 1000),
  };
}

/** The usage of one database, over all groups. */
function heldIn(replica: NodeCore, db: number): Omit<TenantUsage, "rate"> {
  const held = { locks: 0, waiters: 0, bytes: 0, leased: 0, averageLeftMs: 0 };
  for (const group of replica.groups) {
    const { keys, withDeadline, averageTtlMs, bytes, waiters } = group.summary.counts(db);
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

/** EVAL sends the same few bodies again and again: their hashes are kept, as many as fit. */
const HASHES_KEPT_MAX = 256;
const HASHED_TEXT_KEPT_MAX = 16 * 1024;

function createSha1(): (text: string) => string {
  const known = new Map<string, string>();
  return (text) => {
    let sha = known.get(text);
    if (sha !== undefined) return sha;
    sha = createHash("sha1").update(text, "latin1").digest("hex");
    if (text.length > HASHED_TEXT_KEPT_MAX) return sha;
    if (known.size >= HASHES_KEPT_MAX) known.clear();
    known.set(text, sha);
    return sha;
  };
}
