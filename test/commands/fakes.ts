/** A session and a server for commands to work on, without sockets, clocks or groups. */
import { createHash } from "node:crypto";
import { AclLog } from "../../src/commands/access/acl-log.ts";
import { withoutIdentity } from "../../src/base/identity/cluster-identity.ts";
import type { Reply } from "../../src/base/reply.ts";
import type { Plan } from "../../src/commands/plan.ts";
import { publish } from "../../src/commands/redis/pubsub.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import type { ServerPort } from "../../src/commands/server-port.ts";
import type { Session } from "../../src/commands/session.ts";
import type { SlowEntry } from "../../src/commands/statistics.ts";
import { planCommand } from "../../src/commands/table.ts";
import { slotsOfGroup } from "../../src/base/slots/hash-slot.ts";
import { KeySlots } from "../../src/base/slots/key-slots.ts";

export type FakeSession = { -readonly [Field in keyof Session]: Session[Field] };

/** A session that has just been accepted and needs no password. */
export function fakeSession(changes: Partial<FakeSession> = {}): FakeSession {
  return {
    id: 7,
    address: "127.0.0.1:50007",
    localAddress: "127.0.0.1:6379",
    listener: "plain",
    connectedAtMs: 1_000,
    lastCommandAtMs: 61_000,
    lastCommand: "",
    usesData: false,
    isSelectRefused: false,
    protocol: 2,
    db: 0,
    rated: "each",
    name: "",
    libraryName: "",
    libraryVersion: "",
    user: "default",
    authenticated: true,
    access: null,
    noEvict: false,
    noTouch: false,
    transaction: null,
    watched: null,
    tracking: null,
    replyMode: "on",
    blocked: false,
    isMonitor: false,
    channels: 0,
    patterns: 0,
    shardChannels: 0,
    inputBytes: 11,
    outputBytes: 22,
    commandsProcessed: 3,
    ...changes,
  };
}

export interface FakeServer extends ServerPort {
  readonly killed: number[];
  readonly settings: Map<string, string>;
  readonly log: SlowEntry[];
}

/** A server with 8 groups, a fixed clock, the given sessions, and no password. */
export function fakeServer(
  changes: Partial<ServerPort> = {},
  sessions: readonly Session[] = [],
): FakeServer {
  const killed: number[] = [];
  const settings = new Map([
    ["maxclients", "10000"],
    ["save", ""],
    ["appendonly", "yes"],
    ["timeout", "0"],
  ]);
  const log: SlowEntry[] = [];
  const { groups = 8 } = changes;
  return {
    version: "0.1.0",
    nodeId: 1,
    cluster: "paxlock",
    identity: () => withoutIdentity("paxlock"),
    sentinelMaster: "mymaster",
    sentinelAuth: true,
    rememberMasterName: () => undefined,
    nodes: () => 3,
    metNodes: () => [2, 3],
    unreadiness: () => null,
    hasFoundLeaders: () => true,
    isEvacuated: () => false,
    votingProblem: () => null,
    history: () => ({ isOn: false, problem: "", bytes: 0, sinks: [] }),
    status: () => {
      throw new Error("commands ask the cluster for the status");
    },
    desiredNodes: () => null,
    foreign: { databaseError: () => null, userError: () => null, tenantError: () => null },
    runId: "ab".repeat(20),
    groups,
    featureLevel: () => FEATURE_LEVEL,
    startedAtMs: 0,
    monotonicMs: () => 121_000,
    wallMicroseconds: () => 1_700_000_000_000_123n,
    random: () => 5,
    slots: {
      foundingGroups: groups,
      firstGroupOf: (key) => key.length % 8,
      ownedBy: (group) => KeySlots.ofHashSlots(...slotsOfGroup(group, groups)),
      isInOneGroup: () => groups === 1,
      tenantDatabases: () => new Map(),
      pageEnd: (_db, cursor, count, done) => done(cursor + count),
      countHostedKeys: () => ({ keys: 0, withDeadline: 0 }),
      countKeys: (_db, _range, done) => done(0),
      randomKey: (_db, _range, done) => done(null),
    },
    routes: {
      groups: () => [],
      peerAddresses: () => [],
      table: () => [],
      ownSlots: () => null,
      redirectTarget: () => null,
      redirects: true,
    },
    sessions: () => sessions,
    pubsub: {
      channelCount: () => 0,
      patternCount: () => 0,
      shardChannelCount: () => 0,
      publish: () => 0,
      leaveAll: () => undefined,
    },
    locks: {
      unblock: () => false,
      endSession: () => undefined,
      statistics: () => ({
        ...{ requests: 2, watchers: 3, sessions: 4, cleanups: 5, waiters: 6 },
        deadlocks: 7,
      }),
    },
    tracking: {
      turnOn: (session, options) => {
        (session as FakeSession).tracking = {
          ...options,
          caching: false,
          isRedirectBroken: false,
        };
      },
      turnOff: (session) => {
        (session as FakeSession).tracking = null;
      },
      statistics: () => ({ clients: 7, keys: 8, items: 9, prefixes: 10 }),
    },
    monitors: {
      isOn: false,
      start: () => undefined,
      stop: () => undefined,
      show: () => undefined,
    },
    pause: { start: () => undefined, end: () => undefined },
    admit: () => true,
    kill: (id) => {
      killed.push(id);
    },
    statistics: () => ({
      connectionsReceived: 1,
      connectionsRejected: 2,
      agents: 11,
      streams: 12,
      links: 0,
      streamsResumed: 13,
      internalErrors: 0,
      commandsProcessed: 3,
      inputBytes: 4,
      outputBytes: 5,
      errorReplies: 6,
      expiredKeys: 7,
      keyspaceHits: 8,
      keyspaceMisses: 9,
      scriptsCached: 10,
      commits: 4,
      commitMicroseconds: 1000,
      diskWorks: true,
      isDiskDamaged: false,
      damagedFiles: 0,
    }),
    groupStatistics: () => [
      {
        group: 0,
        appliedIndex: 12,
        chosenIndex: 13,
        ballot: "1.1",
        leader: 1,
        leaderless: false,
        refusesWrites: false,
        earlyAnswers: 0,
        mismatches: 0,
        isQuarantined: false,
        isDownEverywhere: false,
        isHosted: true,
        logBytes: 99,
        keyspace: new Map([
          [3, [1, 0, 0]],
          [0, [2, 1, 1000]],
        ]),
      },
      {
        group: 1,
        appliedIndex: 1,
        chosenIndex: 1,
        ballot: "1.1",
        leader: 2,
        leaderless: false,
        refusesWrites: false,
        earlyAnswers: 0,
        mismatches: 0,
        isQuarantined: false,
        isDownEverywhere: false,
        isHosted: true,
        logBytes: 0,
        keyspace: new Map([[0, [4, 3, 3000]]]),
      },
    ],
    resetStatistics: () => undefined,
    memory: () => ({
      resident: 3_000_000,
      heap: 2_000_000,
      peak: 4_000_000,
      state: 1_000_000,
      stateMax: 8_000_000,
    }),
    processId: () => 4242,
    cpuSeconds: () => ({ user: 1.5, system: 0.25 }),
    port: 6379,
    directory: "paxlock-data",
    configFile: "",
    electionTimeoutMs: 600,
    password: () => "",
    usersState: () => "confirmed",
    restoreStatus: () => null,
    incompleteRestore: () => null,
    user: () => null,
    tenants: {
      rate: () => null,
      flows: () => [],
      nxWait: () => ({ waitMs: null, keys: null }),
      exist: () => false,
      database: () => null,
      usage: () => ({
        ...{ rate: 0, workMs: 0, queued: 0, waitedMs: 0 },
        ...{ locks: 0, waiters: 0, bytes: 0, leased: 0, averageLeftMs: 0 },
      }),
      records: () => [],
    },
    aclLog: new AclLog(),
    lockStatistics: { collector: null, query: () => undefined, queryLock: () => undefined },
    historyQueries: {
      query: (_, done) => done({ kind: "off" }),
      digestsOf: (owner) => [`of ${owner}`],
    },
    config: () => settings,
    setConfig: (pairs) => {
      for (const [name, value] of pairs) settings.set(name, value);
      return null;
    },
    slowLog: () => log,
    resetSlowLog: () => {
      log.length = 0;
    },
    script: (sha) => (sha === "a".repeat(40) ? "return 1" : null),
    sha1: (text) => text.length.toString(16).padStart(40, "0"),
    sha256: (text) => createHash("sha256").update(text, "latin1").digest("hex"),
    lastBackupSeconds: () => 0,
    lastCheckpointSeconds: () => 1_700_000_000,
    killed,
    settings,
    log,
    ...changes,
  };
}

/** Plans a command written as words. */
export function plan(
  line: string | readonly string[],
  session: Session = fakeSession(),
  server: ServerPort = fakeServer(),
): Plan {
  return planCommand(typeof line === "string" ? words(line) : line, session, server);
}

/** The words of a line; `''` is an empty word. */
export function words(line: string): readonly string[] {
  return line.split(" ").map((word) => (word === "''" ? "" : word));
}

/** The reply of a command that is answered at once; fails for any other plan. */
export function replyOf(
  line: string | readonly string[],
  session: Session = fakeSession(),
  server: ServerPort = fakeServer(),
): Reply {
  const planned = plan(line, session, server);
  if (planned.kind === "publish") return publish(planned, session.db, server) ?? null;
  if (planned.kind !== "reply") throw new Error(`${String(line)}: planned as ${planned.kind}`);
  return planned.reply;
}

/** The text of an error or status reply, or the reply itself. */
export function textOf(reply: Reply): unknown {
  if (typeof reply === "object" && reply !== null && "text" in reply) return reply.text;
  return reply;
}
