/** The INFO command. It reports the Redis fields that have a meaning in Paxlock, and adds a `paxlock` section. */
import { isTenantDatabase, shownDatabase } from "../../machine/namespace.ts";
import { reportedSlots } from "./advertised-slots.ts";
import { clientType } from "./client-list.ts";
import { modeOf } from "./hello.ts";
import type { Plan } from "../plan.ts";
import { answer } from "../plans.ts";
import { REDIS_VERSION } from "./redis-version.ts";
import { isOpenDiscovery } from "./sentinel.ts";
import type { ServerPort } from "../server-port.ts";
import { isReady } from "../readiness.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";
import { totalKeys } from "../statistics.ts";
import { visibleHistory } from "../access/visibility.ts";

type Field = readonly [name: string, value: string | number];

interface Section {
  /** The section heading. Clients request the section by this title in lower case. */
  readonly title: string;
  readonly fields: (server: ServerPort, session: Session) => readonly Field[];
}

const SECONDS_PER_DAY = 86_400;

/** The sections in output order. `INFO default` includes all of them. */
const SECTIONS: readonly Section[] = [
  { title: "Server", fields: serverFields },
  { title: "Clients", fields: clientFields },
  { title: "Memory", fields: memoryFields },
  { title: "Persistence", fields: persistenceFields },
  { title: "Stats", fields: statisticsFields },
  { title: "Replication", fields: replicationFields },
  { title: "CPU", fields: cpuFields },
  {
    title: "Cluster",
    fields: (_, { listener }) => [["cluster_enabled", listener === "cluster" ? 1 : 0]],
  },
  { title: "Keyspace", fields: keyspaceFields },
  { title: "Paxlock", fields: paxlockFields },
  { title: "History", fields: historyFields },
];

/** Libraries check these constants at start-up. */
const NO_EVICTION: Field = ["maxmemory_policy", "noeviction"];
const NONE_EVICTED: Field = ["evicted_keys", 0];
const LOADED: readonly Field[] = [
  ["loading", 0],
  ["async_loading", 0],
  // Every write is on disk before it is acknowledged.
  ["aof_enabled", 1],
];

/** The part of each section that a tenant's users see. It reveals nothing about other tenants. */
const TENANT_FIELDS: Readonly<Record<string, Section["fields"] | "all">> = {
  Server: "all",
  Memory: (server, { db }) => [...usedMemory(server.tenants.usage(db).bytes), NO_EVICTION],
  Persistence: () => LOADED,
  Stats: () => [NONE_EVICTED],
  Replication: "all",
  Cluster: "all",
  Keyspace: "all",
};

const TENANT_SECTIONS = SECTIONS.flatMap(({ title, fields }): Section[] => {
  const own = TENANT_FIELDS[title];
  return own === undefined ? [] : [{ title, fields: own === "all" ? fields : own }];
});

/** A Sentinel port that needs no login shows only what HELLO shows. */
const ANONYMOUS_SECTIONS: readonly Section[] = [
  {
    title: "Server",
    fields: (_, session) => [
      ["redis_version", REDIS_VERSION],
      ["redis_mode", modeOf(session)],
    ],
  },
];

function planInfo(args: readonly string[], session: Session, server: ServerPort): Plan {
  const asked = args.slice(1).map((name) => name.toLowerCase());
  const everything =
    asked.length === 0 || asked.some((name) => /^(default|all|everything)$/.test(name));
  const parts: string[] = [];
  const visible = isTenantDatabase(session.db) ? TENANT_SECTIONS : SECTIONS;
  const sections = isOpenDiscovery(session, server) ? ANONYMOUS_SECTIONS : visible;
  for (const { title, fields } of sections) {
    if (!everything && !asked.includes(title.toLowerCase())) continue;
    const lines = fields(server, session).map(([name, value]) => `${name}:${value}\r\n`);
    parts.push(`# ${title}\r\n${lines.join("")}`);
  }
  return answer({ kind: "verbatim", format: "txt", text: parts.join("\r\n") });
}

function serverFields(server: ServerPort, session: Session): readonly Field[] {
  const uptime = Math.floor((server.monotonicMs() - server.startedAtMs) / 1000);
  return [
    ["redis_version", REDIS_VERSION],
    ["redis_mode", modeOf(session)],
    // Some clients require this field. Integers have 64 bits on every platform.
    ["arch_bits", 64],
    ["process_id", server.processId()],
    ["run_id", server.runId],
    ["tcp_port", server.port],
    ["server_time_usec", String(server.wallMicroseconds())],
    ["uptime_in_seconds", uptime],
    ["uptime_in_days", Math.floor(uptime / SECONDS_PER_DAY)],
    ["config_file", isTenantDatabase(session.db) ? "" : server.configFile],
    ["feature_level", server.featureLevel()],
  ];
}

function historyFields(server: ServerPort, { access }: Session): readonly Field[] {
  const { isOn, problem, bytes, sinks } = visibleHistory(server.history(), access);
  const fields: Field[] = [["history_enabled", Number(isOn)]];
  if (sinks.length > 0) fields.push(["history_buffer_bytes", bytes]);
  if (problem !== "") fields.push(["history_problem", problem]);
  for (const [index, { name, error, pending, lagMs, dropped, exported }] of sinks.entries()) {
    const status = error === null ? "elsewhere" : error === "" ? "ok" : "failing";
    const counts = `pending=${pending},lag_ms=${Math.round(lagMs)},dropped=${dropped},exported=${exported}`;
    fields.push(
      [`history_sink${index}_name`, name],
      [`history_sink${index}`, `status=${status},${counts}`],
    );
    if (error) fields.push([`history_sink${index}_error`, error.replace(/[^\x20-\x7e]+/g, " ")]);
  }
  return fields;
}

function clientFields(server: ServerPort): readonly Field[] {
  let connected = 0;
  let blocked = 0;
  let subscribed = 0;
  for (const session of server.sessions()) {
    connected += 1;
    if (clientType(session) === "pubsub") subscribed += 1;
    if (session.blocked) blocked += 1;
  }
  const { agents, streams, links } = server.statistics();
  return [
    ["connected_clients", connected + links],
    ["maxclients", server.config().get("maxclients") ?? "0"],
    ["blocked_clients", blocked],
    ["tracking_clients", server.tracking.statistics().clients],
    ["pubsub_clients", subscribed],
    ["connected_agents", agents],
    ["agent_clients", streams],
    ["agent_links", links],
  ];
}

/** `used_memory` is the size that counts against `maxmemory`, so their ratio shows how full the node is. */
function memoryFields(server: ServerPort): readonly Field[] {
  const { resident, heap, peak, state, stateMax } = server.memory();
  return [
    ...usedMemory(state),
    ["used_memory_heap", heap],
    ["used_memory_rss", resident],
    ["used_memory_rss_human", human(resident)],
    ["used_memory_peak", peak],
    ["used_memory_peak_human", human(peak)],
    ["number_of_cached_scripts", server.statistics().scriptsCached],
    ["maxmemory", stateMax],
    ["maxmemory_human", human(stateMax)],
    NO_EVICTION,
    ["mem_fragmentation_ratio", (resident / Math.max(heap, 1)).toFixed(2)],
  ];
}

function usedMemory(bytes: number): readonly Field[] {
  return [
    ["used_memory", bytes],
    ["used_memory_human", human(bytes)],
  ];
}

function persistenceFields(server: ServerPort): readonly Field[] {
  return [
    ...LOADED,
    ["rdb_last_save_time", server.lastCheckpointSeconds()],
    ["aof_last_write_status", server.statistics().diskWorks ? "ok" : "err"],
    ["paxlock_last_backup_time", server.lastBackupSeconds()],
  ];
}

function statisticsFields(server: ServerPort): readonly Field[] {
  const statistics = server.statistics();
  const tracking = server.tracking.statistics();
  return [
    ["total_connections_received", statistics.connectionsReceived],
    ["total_commands_processed", statistics.commandsProcessed],
    ["total_net_input_bytes", statistics.inputBytes],
    ["total_net_output_bytes", statistics.outputBytes],
    ["rejected_connections", statistics.connectionsRejected],
    ["resumed_agent_clients", statistics.streamsResumed],
    ["expired_keys", statistics.expiredKeys],
    NONE_EVICTED,
    ["keyspace_hits", statistics.keyspaceHits],
    ["keyspace_misses", statistics.keyspaceMisses],
    ["pubsub_channels", server.pubsub.channelCount()],
    ["pubsub_patterns", server.pubsub.patternCount()],
    ["pubsubshard_channels", server.pubsub.shardChannelCount()],
    ["tracking_total_keys", tracking.keys],
    ["tracking_total_items", tracking.items],
    ["tracking_total_prefixes", tracking.prefixes],
    ["total_error_replies", statistics.errorReplies],
  ];
}

/** A node that is not ready reports itself as a disconnected replica, so that health checks for `role:master` fail. */
function replicationFields(server: ServerPort): readonly Field[] {
  return [
    ...(!isReady(server)
      ? ([
          ["role", "slave"],
          ["master_host", ""],
          ["master_port", 0],
          ["master_link_status", "down"],
        ] as const)
      : ([["role", "master"]] as const)),
    ["connected_slaves", 0],
    ["master_replid", server.runId],
    ["master_repl_offset", 0],
  ];
}

function cpuFields(server: ServerPort): readonly Field[] {
  const { user, system } = server.cpuSeconds();
  return [
    ["used_cpu_sys", system.toFixed(6)],
    ["used_cpu_user", user.toFixed(6)],
  ];
}

type KeyspaceCounts = readonly [db: number, keys: number, leased: number, averageLeftMs: number];

/** One line for each database that has keys. On the Cluster port, only `avg_ttl` covers the slots of other nodes. */
function keyspaceFields(server: ServerPort, session: Session): readonly Field[] {
  const ranges = reportedSlots(session, server);
  return keyspaceCounts(server, session).flatMap(
    ([db, allKeys, allLeased, averageLeftMs]): Field[] => {
      const { keys, withDeadline } =
        ranges === null
          ? { keys: allKeys, withDeadline: allLeased }
          : server.slots.countHostedKeys(db, ranges);
      const counts = `keys=${keys},expires=${withDeadline},avg_ttl=${withDeadline === 0 ? 0 : averageLeftMs}`;
      return keys === 0 ? [] : [[`db${shownDatabase(db)}`, counts]];
    },
  );
}

/** Returns the key counts of the databases that the session may see, summed over all groups. */
function keyspaceCounts(server: ServerPort, { db: own }: Session): readonly KeyspaceCounts[] {
  if (isTenantDatabase(own)) {
    const { locks, leased, averageLeftMs } = server.tenants.usage(own);
    return [[own, locks, leased, averageLeftMs]];
  }
  const totals = new Map<number, { keys: number; leased: number; leftMs: number }>();
  for (const { keyspace } of server.groupStatistics()) {
    for (const [db, [keys, leased, averageLeftMs]] of keyspace) {
      const total = totals.get(db) ?? { keys: 0, leased: 0, leftMs: 0 };
      total.keys += keys;
      total.leased += leased;
      total.leftMs += averageLeftMs * leased;
      totals.set(db, total);
    }
  }
  return [...totals]
    .sort(([left], [right]) => left - right)
    .map(([db, { keys, leased, leftMs }]) => {
      const average = leased === 0 ? 0 : Math.floor(leftMs / leased);
      return [db, keys, leased, average];
    });
}

function paxlockFields(server: ServerPort): readonly Field[] {
  const statistics = server.statistics();
  const averageCommit =
    statistics.commits === 0 ? 0 : Math.round(statistics.commitMicroseconds / statistics.commits);
  const groups = server.groupStatistics();
  const hosted = groups.filter(({ isHosted }) => isHosted);
  const locks = server.locks.statistics();
  const restore = server.restoreStatus();
  const fields: Field[] = [
    ["paxlock_version", server.version],
    ["node_id", server.nodeId],
    ["nodes", server.nodes()],
    ["groups", groups.length],
    ["hosted_groups", hosted.length],
    ["hosted_keys", totalKeys(hosted)],
    ["groups_led", groups.filter(({ leader }) => leader === server.nodeId).length],
    ["groups_without_leader", groups.filter(({ leader }) => leader === 0).length],
    ["groups_refusing_writes", groups.filter(({ refusesWrites }) => refusesWrites).length],
    ["directory", server.directory],
    ["lock_sessions", locks.sessions],
    ["lock_requests_waiting", locks.requests],
    ["lock_watchers", locks.watchers],
    ["lock_chores", locks.cleanups],
    ["lock_waiters", locks.waiters],
    ["lock_deadlocks", locks.deadlocks],
    ["recovery_state", restore?.state ?? "none"],
    ["recovery_hold_ms", restore?.holdMs ?? 0],
    ["disk_commits", statistics.commits],
    ["disk_commit_usec_avg", averageCommit],
  ];
  for (const group of groups) {
    const keys = totalKeys([group]);
    fields.push([
      `group${group.group}`,
      `leader=${group.leader},ballot=${group.ballot},applied_slot=${group.appliedIndex},chosen_slot=${group.chosenIndex},log_bytes=${group.logBytes},keys=${keys}`,
    ]);
  }
  return fields;
}

/** Formats a size like Redis's `_human` fields, for example `2.64M`. */
function human(bytes: number): string {
  const units = ["B", "K", "M", "G", "T"];
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < units.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit === 0 ? value : value.toFixed(2)}${units[unit] ?? ""}`;
}

export const infoSpec = {
  name: "info",
  arity: -1,
  onSwitch: "plain",
  allowed: ["tenant", "sentinel", "discovery", "no-majority", "evacuation"],
  flags: ["loading", "stale"],
  categories: ["dangerous"],
  tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
  group: "server",
  summary: "Returns server information and metrics by section",
  since: "1.0.0",
  complexity: "O(N) in the number of connections and groups",
  history: [["7.0.0", "Takes several sections."]],
  arguments: [{ name: "section", type: "string", optional: true, multiple: true }],
  plan: planInfo,
} as const satisfies CommandSpec;
