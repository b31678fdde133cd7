/**
 * The node's Prometheus metrics.
 *
 * Most values are read at scrape time. Command latencies and lock events are counted as they happen, starting
 * with the first scrape. Labels are limited to groups, nodes, databases, tenants, users and known command names, which
 * keeps cardinality low. `pattern-metrics.ts` has the metrics per name pattern.
 */
import type { HistoryStatus, SinkStatus } from "../base/history-sink.ts";
import { collectDefaultMetrics, Counter, Gauge, Registry } from "prom-client";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { Histogram } from "../base/histogram.ts";
import type { GroupId } from "../base/ids.ts";
import type { CertificateStatus } from "../base/tls-settings.ts";
import type { MemberNode } from "../admin/status.ts";
import type { ServerPort } from "../commands/server-port.ts";
import type { FlowStatistics, GroupStatistics } from "../commands/statistics.ts";
import { totalKeys } from "../commands/statistics.ts";
import { ALL } from "../commands/table.ts";
import { usageByLimit } from "../commands/access/tenant.ts";
import type { EventSource } from "../group/subscriptions.ts";
import type { LockEventKind } from "../machine/events.ts";
import { LOCK_KINDS } from "../machine/events.ts";
import { PATTERN_METRICS } from "./pattern-metrics.ts";
import { TimeHistogram } from "./time-histogram.ts";
import { HEALTH_CAUSES } from "../admin/health.ts";

export interface MetricsSource {
  readonly server: ServerPort;
  /** Calls the listener after each non-blocking command. Returns the unsubscribe function. */
  readonly onAnswered: (listener: CommandListener) => () => void;
  readonly events: EventSource;
}

/** Receives the command name as the client sent it, and the time from the command's arrival to its reply. */
export type CommandListener = (name: string, seconds: number) => void;

/** The label names of the metrics in {@link ROWS}. */
const LABELS = [
  "version",
  "node",
  "cluster",
  "group",
  "db",
  "tenant",
  "user",
  "resource",
  "sink",
  "peer",
  "certificate",
  "reason",
  "cause",
] as const;
type Labels = Readonly<Partial<Record<(typeof LABELS)[number], string | number>>>;
type Sample = readonly [value: number, labels?: Labels];

/** The values of the `command` label. Other names become "unknown", so that clients cannot create new series. */
const COMMANDS: ReadonlySet<string> = new Set(ALL.map(({ name }) => name));

/** Latency buckets, ranging from an in-memory read to a stalled disk. */
const SECONDS = [
  0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 10,
];

/** Buckets for waits and holds, ranging from a short critical section to a job that takes hours. */
const LONG_SECONDS = [0.001, 0.01, 0.1, 0.5, 1, 5, 10, 30, 60, 300, 1_800, 7_200];

/** The limit on cached upper- and lower-case spellings of command names. Real clients use one or two each. */
const SPELLINGS_MAX = 1_000;

interface Description {
  readonly name: string;
  readonly help: string;
}

/** A metric that is read on each scrape. A name that ends in `_total` is a counter, and any other name is a gauge. */
interface Row extends Description {
  readonly read: (server: ServerPort) => readonly Sample[];
}

const ROWS: readonly Row[] = [
  {
    name: "paxlock_info",
    help: "Always 1; the labels give the version, node id and cluster name",
    read: ({ version, nodeId, cluster }) => [[1, { version, node: nodeId, cluster }]],
  },
  {
    name: "paxlock_nodes",
    help: "Number of nodes in the cluster",
    read: (server) => [[server.nodes()]],
  },
  {
    name: "paxlock_desired_nodes",
    help: "Nodes needed to stay within --node-capacity and below 70% of the memory limit, as a multiple of the replica count; reported by the leader of group 0, with placement",
    read: (server) => {
      const nodes = server.desiredNodes();
      return nodes === null ? [] : [[nodes]];
    },
  },
  {
    name: "paxlock_feature_level",
    help: "Lowest feature level that any group uses",
    read: (server) => [[server.featureLevel()]],
  },
  {
    name: "paxlock_upgrade_held",
    help: "1 during PAXOS.UPGRADE HOLD",
    read: (server) => [[Number(server.status().heldLevel !== undefined)]],
  },
  {
    name: "paxlock_peer_connected",
    help: "1 if this node has a link to the other member",
    read: peers(({ connected }) => [Number(connected)]),
  },
  {
    name: "paxlock_peer_rejected",
    help: "1 if the other member replies but the handshake fails; the label reason then names the cause, such as cluster, peers or certificate",
    read: peers(({ problem }) =>
      problem?.rejected === true ? [1, { reason: problem.code }] : [0],
    ),
  },
  {
    name: "paxlock_members_checksum",
    help: "Checksum of the ids and addresses of the members; nodes that agree report the same value",
    read: (server) => {
      const members = server.status().nodes.map(({ node, address }) => `${node}=${address}`);
      const bytes = Buffer.from(members.join());
      // A node that waits to be added knows no members.
      return members.length === 0 ? [] : [[crc32c(bytes, 0, bytes.length)]];
    },
  },
  {
    name: "paxlock_certificate_expiry_timestamp_seconds",
    help: "Unix time at which the first certificate of a loaded file expires; the label is client, client-ca, peer or peer-ca",
    read: certificates(({ validToMs }) => validToMs / 1000),
  },
  {
    name: "paxlock_certificate_lifetime_seconds",
    help: "Total validity period of that certificate",
    read: certificates(({ validFromMs, validToMs }) => (validToMs - validFromMs) / 1000),
  },
  {
    name: "paxlock_group_leaderless",
    help: "1 if this node has not heard from a leader of the group for longer than a normal failover",
    read: groups(({ leaderless }) => Number(leaderless)),
  },
  {
    name: "paxlock_group_leader",
    help: "Node id of the group's leader as known to this node; 0 if there is none",
    read: groups(({ leader }) => leader),
  },
  {
    name: "paxlock_group_ballots_total",
    help: "Elections in the group, including those without a winner",
    // Ballot 17.2 is round 17, proposed by node 2.
    read: groups(({ ballot }) => Number(ballot.split(".", 1)[0]) || 0),
  },
  {
    name: "paxlock_group_refuses_writes",
    help: "1 if the group rejects writes because too few disks are writable",
    read: groups(({ refusesWrites }) => Number(refusesWrites)),
  },
  {
    name: "paxlock_group_mismatches",
    help: "Members of the group whose state differs from this node's replica",
    read: groups(({ mismatches }) => mismatches),
  },
  {
    name: "paxlock_group_quarantined",
    help: "1 if this node's replica no longer serves because no majority agrees with it",
    read: groups(({ isQuarantined }) => Number(isQuarantined)),
  },
  {
    name: "paxlock_group_applied_entries_total",
    help: "Log entries that this node has applied, per hosted group",
    read: groups(({ isHosted, appliedIndex }) => (isHosted ? appliedIndex : null)),
  },
  {
    name: "paxlock_group_early_answers_total",
    help: "Replies to writes and grants to waiters that this follower delivered without waiting for the leader's reply, per hosted group",
    read: groups(({ isHosted, earlyAnswers }) => (isHosted ? earlyAnswers : null)),
  },
  {
    name: "paxlock_group_log_bytes",
    help: "Size of the group's log on this node's disk",
    read: groups(({ logBytes }) => logBytes),
  },
  {
    name: "paxlock_group_hosted",
    help: "1 if this node has a replica of the group",
    read: groups(({ isHosted }) => Number(isHosted)),
  },
  {
    name: "paxlock_degraded",
    help: "1 if this node is much slower than a majority of the nodes, by cause: disk, cpu, link or lag",
    read: (server) => {
      const { degraded } = server.status();
      return HEALTH_CAUSES.map((cause) => [Number(cause === degraded?.cause), { cause }]);
    },
  },
  {
    name: "paxlock_repeated_outages",
    help: "Recent losses of contact with all peers, if there were several and they still keep this node from leading",
    read: (server) => [[server.status().outages ?? 0]],
  },
  {
    name: "paxlock_disk_works",
    help: "0 if the last write to this node's disk failed, otherwise 1",
    read: (server) => [[Number(server.statistics().diskWorks)]],
  },
  {
    name: "paxlock_disk_damaged",
    help: "1 while a file in the data directory is damaged and not yet repaired",
    read: (server) => [[Number(server.statistics().isDiskDamaged)]],
  },
  {
    name: "paxlock_disk_damaged_files_total",
    help: "Damaged files found in the data directory",
    read: (server) => [[server.statistics().damagedFiles]],
  },
  {
    name: "paxlock_disk_commits_total",
    help: "Commits written and fsynced to this node's disk",
    read: (server) => [[server.statistics().commits]],
  },
  {
    name: "paxlock_disk_commit_seconds_total",
    help: "Total time spent writing and fsyncing commits",
    read: (server) => [[server.statistics().commitMicroseconds / 1e6]],
  },
  {
    name: "paxlock_last_backup_timestamp_seconds",
    help: "Unix time at which the last completed backup of the cluster began; 0 if there was none",
    read: (server) => [[server.lastBackupSeconds()]],
  },
  {
    name: "paxlock_restore_incomplete",
    help: "1 while the cluster awaits a restore or loads its data",
    read: (server) => [[Number((server.restoreStatus()?.state ?? "held") !== "held")]],
  },
  {
    name: "paxlock_write_hold_remaining_seconds",
    help: "Time until keys are served again after a restore or PAXOS.ABANDON; 0 without a write freeze",
    read: (server) => [[(server.restoreStatus()?.holdMs ?? 0) / 1000]],
  },
  {
    name: "paxlock_history_sink_up",
    help: "0 if this node's last attempt to use the history sink failed, otherwise 1; absent if only other nodes name the sink",
    read: sinks(({ error }) => (error === null ? null : Number(error === ""))),
  },
  {
    name: "paxlock_history_pending_events",
    help: "Buffered events that the history sink has not confirmed, in hosted groups",
    read: sinks(({ pending }) => pending),
  },
  {
    name: "paxlock_history_lag_seconds",
    help: "Age of the oldest buffered event that the history sink has not confirmed",
    read: sinks(({ lagMs }) => lagMs / 1000),
  },
  {
    name: "paxlock_history_dropped_events",
    help: "Events lost in gaps since the history sink was added, in hosted groups",
    read: sinks(({ dropped }) => dropped),
  },
  {
    name: "paxlock_history_exported_events_total",
    help: "Events that this node has stored in the history sink",
    read: sinks(({ error, exported }) => (error === null ? null : exported)),
  },
  {
    name: "paxlock_state_bytes",
    help: "Memory used by keys, values, locks and waiters on this node",
    read: (server) => [[server.memory().state]],
  },
  {
    name: "paxlock_state_bytes_max",
    help: "Limit for paxlock_state_bytes; at the limit, writes that need more memory fail with OOM",
    read: (server) => [[server.memory().stateMax]],
  },
  {
    name: "paxlock_keys",
    help: "Keys per database in the whole cluster, including held locks",
    read: keys,
  },
  {
    name: "paxlock_hosted_keys",
    help: "Keys in the groups that this node hosts",
    read: (server) => [[totalKeys(server.groupStatistics().filter(({ isHosted }) => isHosted))]],
  },
  {
    name: "paxlock_expired_keys_total",
    help: "Keys that have expired on this node, including locks whose lease was not renewed",
    read: (server) => [[server.statistics().expiredKeys]],
  },
  {
    name: "paxlock_lock_waiters",
    help: "Requests waiting for a lock in the whole cluster",
    read: (server) => [[server.locks.statistics().waiters]],
  },
  {
    name: "paxlock_deadlocks_total",
    help: "Deadlocks that this node has resolved; sum over all nodes for the cluster total",
    read: (server) => [[server.locks.statistics().deadlocks]],
  },
  {
    name: "paxlock_tenant_used",
    help: "Usage per tenant and resource: rate (requests per second), locks (including other keys), waiters and bytes",
    read: tenants((_, used) => used),
  },
  {
    name: "paxlock_tenant_limit",
    help: "Limit per tenant and resource; absent if no limit is set",
    read: tenants((limit) => limit),
  },
  {
    name: "paxlock_queue_work_seconds_total",
    help: "Estimated work that each tenant, and each user without a tenant, has caused through this node",
    read: flows(({ workMs }) => workMs / 1000),
  },
  {
    name: "paxlock_queue_commands",
    help: "Commands that are waiting to start on this node, per tenant or user",
    read: flows(({ queued }) => queued),
  },
  {
    name: "paxlock_queue_wait_seconds_total",
    help: "Time for which commands have waited to start on this node, per tenant or user",
    read: flows(({ waitedMs }) => waitedMs / 1000),
  },
  {
    name: "paxlock_connections",
    help: "Connections that count against maxclients on this node: clients, and the links of agents",
    read: (server) => [[[...server.sessions()].length + server.statistics().links]],
  },
  {
    name: "paxlock_connections_max",
    help: "This node's maxclients",
    read: (server) => [[Number(server.config().get("maxclients"))]],
  },
  {
    name: "paxlock_connections_received_total",
    help: "Client connections received, including rejected ones",
    read: (server) => [[server.statistics().connectionsReceived]],
  },
  {
    name: "paxlock_connections_rejected_total",
    help: "Client connections rejected",
    read: (server) => [[server.statistics().connectionsRejected]],
  },
  {
    name: "paxlock_agents",
    help: "Agents that have connections of their applications on this node",
    read: (server) => [[server.statistics().agents]],
  },
  {
    name: "paxlock_agents_login_failing",
    help: "Agents that report to this node and cannot log in",
    read: (server) => [[server.status().agents?.failedLogin?.count ?? 0]],
  },
  {
    name: "paxlock_agents_with_one_node",
    help: "Agents that report to this node and can use only one of several nodes",
    read: (server) => [[server.status().agents?.oneNode?.count ?? 0]],
  },
  {
    name: "paxlock_agent_links",
    help: "Links of agents to this node, including idle ones",
    read: (server) => [[server.statistics().links]],
  },
  {
    name: "paxlock_agent_connections",
    help: "Clients that are connected to this node through an agent",
    read: (server) => [[server.statistics().streams]],
  },
  {
    name: "paxlock_agent_connections_resumed_total",
    help: "Connections that have continued on this node after their agent has switched to it",
    read: (server) => [[server.statistics().streamsResumed]],
  },
  {
    name: "paxlock_commands_total",
    help: "Commands received from clients",
    read: (server) => [[server.statistics().commandsProcessed]],
  },
  {
    name: "paxlock_error_replies_total",
    help: "Commands that returned an error",
    read: (server) => [[server.statistics().errorReplies]],
  },
  {
    name: "paxlock_internal_errors_total",
    help: "Requests that met a bug, which closed their connections; the log has the details",
    read: (server) => [[server.statistics().internalErrors]],
  },
];

/** The help texts of the metrics that are counted as events happen. */
const COUNTED = {
  paxlock_command_seconds:
    "Command latency from arrival to reply, excluding commands that waited for a lock",
  paxlock_lock_events_total:
    "Lock events in hosted groups; every host counts each event, so do not sum over nodes",
  paxlock_group_lock_events_total:
    "Lock events per hosted group; for the cluster total, take the maximum per group and sum over groups",
  paxlock_lock_wait_seconds:
    "Time that requests spent in the queue, in the groups that this node has led; sum over nodes",
  paxlock_lock_hold_seconds:
    "Duration of ended holds, in the groups that this node has led; sum over nodes",
} as const;
type CountedName = keyof typeof COUNTED;

const LOCK_HISTOGRAMS = [
  ["paxlock_lock_wait_seconds", "waits"],
  ["paxlock_lock_hold_seconds", "holds"],
] as const;

function described(name: CountedName): Description {
  return { name, help: COUNTED[name] };
}

/** Paxlock's own metrics, without those of the Node.js runtime. `docs/reference/metrics.md` is generated from them. */
export const METRICS: readonly Description[] = [
  ...ROWS,
  ...Object.entries(COUNTED).map(([name, help]) => ({ name, help })),
  ...PATTERN_METRICS,
];

export const METRIC_NAMES: readonly string[] = METRICS.map(({ name }) => name);

export class Metrics {
  readonly #registry = new Registry();
  readonly #source: MetricsSource;
  readonly #commands = new TimeHistogram(this.#registry, {
    ...described("paxlock_command_seconds"),
    label: "command",
    bounds: SECONDS,
  });
  /** The latency series by command name as sent, which saves converting the case for every command. */
  readonly #timesBySpelling = new Map<string, Histogram>();
  readonly #events = new Map<GroupId, Map<LockEventKind, { count: number }>>();
  #unsubscribes: (() => void)[] | null = null;

  constructor(source: MetricsSource) {
    this.#source = source;
    const events = this.#events;
    const countEvents = (name: CountedName, { byGroup }: { byGroup: boolean }): Counter =>
      new Counter({
        ...described(name),
        labelNames: ["event", "group"],
        registers: [this.#registry],
        collect() {
          this.reset();
          for (const [group, counts] of events) {
            for (const [event, { count }] of counts)
              this.inc(byGroup ? { event, group } : { event }, count);
          }
        },
      });
    countEvents("paxlock_lock_events_total", { byGroup: false });
    countEvents("paxlock_group_lock_events_total", { byGroup: true });
    for (const [name, kind] of LOCK_HISTOGRAMS) {
      new TimeHistogram(this.#registry, {
        ...described(name),
        bounds: LONG_SECONDS,
        series: () => source.server.lockStatistics.collector?.[kind],
      });
    }
    collectDefaultMetrics({ register: this.#registry });
    for (const row of ROWS) this.#add(row);
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  /** Renders the metrics, with the sinks named as in `shown`. */
  async textFor(shown: HistoryStatus): Promise<string> {
    const label = ({ name }: SinkStatus): string => `sink=${JSON.stringify(name)}`;
    let text = await this.text();
    for (const [index, sink] of this.#source.server.history().sinks.entries()) {
      const { name } = shown.sinks[index] ?? { name: "" };
      if (name !== sink.name) text = text.replaceAll(label(sink), label({ ...sink, name }));
    }
    return text;
  }

  async text(): Promise<string> {
    this.#unsubscribes ??= [
      this.#source.onAnswered((name, seconds) => {
        const times = this.#timesBySpelling.get(name) ?? this.#timesOf(name);
        times.record(seconds);
      }),
      this.#source.events.subscribe({ kinds: LOCK_KINDS, hostedOnly: true }, (events) => {
        // The events of one call belong to one log entry.
        const [{ group }] = events;
        const counts = this.#events.get(group) ?? new Map<LockEventKind, { count: number }>();
        this.#events.set(group, counts);
        for (const event of events) {
          const known = counts.get(event.kind);
          if (known === undefined) counts.set(event.kind, { count: 1 });
          else known.count += 1;
        }
      }),
    ];
    return this.#registry.metrics();
  }

  #timesOf(name: string): Histogram {
    const command = name.toLowerCase();
    const times = this.#commands.of(COMMANDS.has(command) ? command : "unknown");
    const isKept = COMMANDS.has(command) && this.#timesBySpelling.size < SPELLINGS_MAX;
    if (isKept) this.#timesBySpelling.set(name, times);
    return times;
  }

  close(): void {
    for (const end of this.#unsubscribes ?? []) end();
    this.#registry.clear();
  }

  #add({ name, help, read }: Row): void {
    const { server } = this.#source;
    const common = { name, help, labelNames: LABELS, registers: [this.#registry] };
    if (!name.endsWith("_total")) {
      new Gauge({
        ...common,
        collect() {
          this.reset();
          for (const [value, labels = {}] of read(server)) this.set(labels, value);
        },
      });
    } else {
      new Counter({
        ...common,
        collect() {
          this.reset();
          for (const [value, labels = {}] of read(server)) this.inc(labels, value);
        },
      });
    }
  }
}

/** Produces one sample per group. A null result omits the sample. */
function groups(measure: (group: GroupStatistics) => number | null): Row["read"] {
  return (server) =>
    server.groupStatistics().flatMap((group): Sample[] => {
      const value = measure(group);
      return value === null ? [] : [[value, { group: group.group }]];
    });
}

/** Produces one sample per member other than this node. */
function peers(measure: (peer: MemberNode) => Sample): Row["read"] {
  return (server) =>
    server
      .status()
      .nodes.filter(({ node }) => node !== server.nodeId)
      .map((peer) => {
        const [value, labels] = measure(peer);
        return [value, { ...labels, peer: peer.node }];
      });
}

function certificates(measure: (certificate: CertificateStatus) => number): Row["read"] {
  return (server) =>
    (server.status().certificates ?? []).map((each) => [measure(each), { certificate: each.kind }]);
}

/** Produces one sample per history sink. A null result omits the sample. */
function sinks(measure: (sink: SinkStatus) => number | null): Row["read"] {
  return (server) =>
    server.history().sinks.flatMap((sink): Sample[] => {
      const value = measure(sink);
      return value === null ? [] : [[value, { sink: sink.name }]];
    });
}

/** Produces one sample per tenant and resource. `limit` is null if unset, and a null result omits the sample. */
function tenants(measure: (limit: number | null, used: number) => number | null): Row["read"] {
  return (server) =>
    server.tenants.records().flatMap(([tenant, record]) =>
      usageByLimit(record, server).flatMap(([resource, used]): Sample[] => {
        const value = measure(record.has(resource) ? Number(record.get(resource)) : null, used);
        return value === null ? [] : [[value, { tenant, resource }]];
      }),
    );
}

/** Produces one sample per flow of the fair queue. */
function flows(measure: (flow: FlowStatistics) => number): Row["read"] {
  return (server) => server.tenants.flows().map(([owner, flow]) => [measure(flow), owner]);
}

/** Counts the keys of each database. Database 0 is reported even when it is empty. */
function keys(server: ServerPort): readonly Sample[] {
  const byDatabase = new Map<number, number>([[0, 0]]);
  for (const { keyspace } of server.groupStatistics()) {
    for (const [db, [count]] of keyspace) byDatabase.set(db, (byDatabase.get(db) ?? 0) + count);
  }
  return [...byDatabase].map(([db, count]): Sample => [count, { db }]);
}
