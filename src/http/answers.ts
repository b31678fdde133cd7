/** Response schemas for `/openapi.json`. A test validates real responses against them. */
import { HISTORY_WARNINGS } from "../base/history-query.ts";
import { HISTORY_KINDS } from "../base/history-sink.ts";
import { CERTIFICATE_OPTIONS, CERTIFICATE_STATES } from "../base/tls-settings.ts";
import { LOGIN_STATES } from "../admin/agents.ts";
import { FLEET_FAULTS } from "../commands/paxos/fleet.ts";
import { RESTORE_STATES } from "../admin/status.ts";
import { PLACE_PHASES, TICKET_STATES } from "../machine/locks/lock-records.ts";
import { LEASE_WARNINGS } from "../statistics/lease-warning.ts";
import { LOCK_WARNINGS } from "../statistics/lock-warning.ts";

type Schema = Readonly<Record<string, unknown>>;
type Answers = Readonly<Record<number, Schema>>;

const text = { type: "string" } as const;
const number = { type: "integer" } as const;
const flag = { type: "boolean" } as const;

function orNull({ type, ...more }: Schema): Schema {
  return { type: [type, "null"], ...more };
}

function list(items: Schema): Schema {
  return { type: "array", items };
}

/** Generated clients use `title` as a type name, so it must never change. A later version may add fields. */
function object(
  title: string,
  required: Readonly<Record<string, Schema>>,
  optional: object = {},
): Schema {
  const properties = { ...required, ...optional };
  return { title, type: "object", required: Object.keys(required), properties };
}

function said(description: string, schema: Schema, media = "application/json"): Schema {
  return { description, content: { [media]: { schema } } };
}

const RETRY = { "retry-after": { ...number, description: "Seconds to wait before retrying" } };

/** The errors that any command can return. */
const REFUSALS: readonly (readonly [status: number, description: string, headers?: Schema])[] = [
  [400, "The request is invalid; do not retry it unchanged"],
  [401, "Credentials are missing or wrong", { "www-authenticate": text }],
  [403, "Permission denied"],
  [404, "The lock, ticket or tenant does not exist"],
  [409, "The request conflicts with the state of the lock: for example, another owner holds it"],
  [413, "The request body is too large"],
  [415, "The Content-Type is not application/json"],
  [421, "After a split, another cluster has the user, the tenant or the default databases"],
  [429, "The queue is full, or the tenant has reached a limit", RETRY],
  [503, "The node is temporarily unavailable; retry the request", RETRY],
  [504, "The outcome is unknown: the request may or may not have been executed"],
  [507, "The memory limit is reached, or too few disks are writable"],
];

const problem = object("Problem", {
  status: number,
  title: { ...text, description: "The error code, such as HELD or NOPERM" },
  detail: text,
});

const refusals = Object.fromEntries(
  REFUSALS.map(([status, description, headers]) => [
    status,
    { ...said(description, problem, "application/problem+json"), ...(headers && { headers }) },
  ]),
);

function ofCommand(answers: Answers): Answers {
  return { ...answers, ...refusals };
}

const notice = orNull(
  object(
    "Intervention",
    {
      reason: text,
      by: text,
      agoMs: number,
      byClientName: text,
      byUser: text,
    },
    {
      tokens: {
        ...list(text),
        description: "Present if only the holds with these tokens are revoked",
      },
    },
  ),
);

const client = { clientName: text, user: text };

const settings = object("LockOptions", {
  limit: number,
  policy: { ...text, enum: ["fifo", "priority"] },
  maxttl: number,
  delay: number,
  maxwaiters: number,
});

const holder = object("Holder", {
  owner: text,
  token: text,
  holds: number,
  permits: number,
  remainingMs: { ...number, description: "-1 if the lease never expires" },
  sinceMs: number,
  session: text,
  address: text,
  data: text,
  ...client,
});

const waiter = object(
  "Waiter",
  {
    owner: text,
    mode: text,
    permits: number,
    priority: number,
    position: number,
    waitedMs: number,
    remainingMs: number,
    session: text,
    address: text,
    data: text,
    ticket: orNull(text),
    ...client,
  },
  { polling: { ...text, enum: [...PLACE_PHASES] } },
);

const lock = {
  key: text,
  mode: { ...text, enum: ["exclusive", "shared", "permits", "free"] },
  limit: number,
  holders: list(holder),
  waiters: number,
  delayMs: number,
  revoke: notice,
  lastBreak: notice,
  options: settings,
};

const grant = { key: text, owner: text, token: text, remainingMs: number, holds: number };

const state = { ...text, enum: ["pending", ...TICKET_STATES] };
const place = { position: number, waitedMs: number, remainingMs: number };
const ticketState = object(
  "Ticket",
  { state, key: text, owner: text },
  { ...place, token: text, holds: number },
);

const resources = { name: text, rate: number, locks: number, waiters: number, bytes: number };
const usage = {
  ...resources,
  workMs: { ...number, description: "The estimated work in the last second" },
  queued: { ...number, description: "The commands that are waiting to start" },
  waitedMs: {
    ...number,
    description: "The total wait of the commands that started in the last second",
  },
};
const limits = object("TenantLimits", { ...resources, lease: number });

export const tenants = ofCommand({
  200: said(
    "All tenants; 0 means no limit",
    object("TenantList", { tenants: list(limits) }, { usage: list(object("TenantUsage", usage)) }),
  ),
});

export const me = ofCommand({
  200: said(
    "A tenant's user who may run INFO also receives the tenant's limits and usage",
    object(
      "CurrentUser",
      {
        user: text,
        tenant: orNull(text),
        seesAllTenants: { ...flag, description: "True if the user may list and read all tenants" },
        changesAllTenants: {
          ...flag,
          description: "True if the user may change a tenant's locks from outside the tenant",
        },
        readableKeys: { ...list(text), description: "Glob patterns, in escaped form" },
        changeableKeys: {
          ...list(text),
          description: "The patterns that also allow writes, as a break or revocation needs",
        },
        interventions: {
          type: "array",
          items: { type: "string", enum: ["break", "revoke"] },
          description: "What the user may do to at least some locks",
        },
      },
      { limits, usage: object("TenantUsage", usage) },
    ),
  ),
});

export const tenantUsage = ofCommand({
  200: said(
    "The usage as known to this node; `rate` is in requests per second across all nodes",
    object("TenantUsage", usage),
  ),
});

const ofTenant = {
  tenant: {
    ...text,
    description: "Set for a tenant's lock in a response that covers several tenants",
  },
};
const listedLock = object("ListedLock", { ...lock, db: number }, ofTenant);

export const matches = ofCommand({
  200: said(
    "The locks of this name that have holders or waiters",
    object("LockMatches", { locks: list(listedLock) }),
  ),
});

export const locks = ofCommand({
  200: said(
    "One page of locks; the cursor is 0 on the last page",
    object(
      "LockPage",
      { cursor: text, locks: list(listedLock) },
      { examined: { ...number, description: "With `scan`, about how many keys were examined" } },
    ),
  ),
});

export const oneLock = ofCommand({
  200: said("The lock", object("Lock", { ...lock, queue: list(waiter) })),
});

export const acquired = ofCommand({
  200: said("The owner holds the lock", object("Grant", grant, { state })),
  202: {
    ...said(
      "The request is queued (`Prefer: respond-async`); poll the ticket at `Location`",
      object("QueuedTicket", { ticket: text, state, key: text, owner: text, ...place }),
    ),
    headers: { location: text, "preference-applied": text },
  },
});

export const renewed = ofCommand({
  200: said("The lease was renewed", object("Renewal", { token: text, remainingMs: number })),
});

export const released = ofCommand({
  200: said("The lock was released", object("Release", { released: flag })),
});

export const intervened = ofCommand({
  200: said("The number of holders affected", object("AffectedHolders", { holders: number })),
});

export const options = ofCommand({ 200: said("The options; 0 means not set", settings) });

export const optionsSet = ofCommand({
  200: said("The options are in effect", object("OptionsUpdate", { set: flag })),
});

export const ticket = ofCommand({ 200: said("The state of the ticket", ticketState) });

const member = object(
  "GroupMember",
  {
    node: number,
    voter: flag,
    chosenSlot: orNull(number),
    behind: orNull(number),
  },
  { diverged: flag },
);

const certificate = object("Certificate", {
  kind: { ...text, enum: Object.keys(CERTIFICATE_OPTIONS) },
  subject: text,
  validFromMs: number,
  validToMs: number,
  remainingMs: number,
  state: { ...text, enum: CERTIFICATE_STATES },
});

const agent = object("Agent", {
  id: text,
  address: { ...text, description: "The IP address from which the agent has connected" },
  host: text,
  user: text,
  login: { ...text, enum: LOGIN_STATES },
  version: text,
  node: { ...number, description: "The node for new connections, or 0" },
  connections: number,
  usableNodes: { ...list(number), description: "The ready nodes to which it has links" },
  spareAddresses: { ...number, description: "Addresses that it knows but does not need now" },
  problem: { ...text, description: "Its latest problem, which may have ended" },
  problemAgeMs: number,
  faults: list({ ...text, enum: FLEET_FAULTS }),
});

export const agents = ofCommand({
  200: said(
    "The agents, starting with those that have faults",
    object("AgentList", {
      agents: list(agent),
      unlistedNodes: { ...list(number), description: "Members whose agents may be missing" },
    }),
  ),
});

const agentFinding = object("AgentFinding", { count: number, names: list(text) });

export const cluster = ofCommand({
  200: said(
    "The cluster status, from the nodes that responded",
    object(
      "ClusterStatus",
      {
        cluster: text,
        asked: number,
        nodes: list(
          object(
            "NodeStatus",
            {
              node: number,
              address: text,
              state: { ...text, enum: ["up", "down"] },
              voter: flag,
              version: orNull(text),
              featureLevel: orNull(number),
              diskFailure: orNull(text),
              leads: list(number),
            },
            {
              zone: text,
              certificates: list(certificate),
              rejected: flag,
              stopping: flag,
              downMs: { ...number, description: "How long the node has been unreachable" },
              replaceInMs: {
                ...number,
                description: "The time until its replicas move to other nodes",
              },
              notReplaced: { ...text, description: "Why its replicas will not move" },
              reason: text,
              agents: object(
                "AgentSummary",
                { agents: number, streams: number, resumed: number },
                {
                  failedLogin: agentFinding,
                  oneNode: agentFinding,
                  otherCluster: agentFinding,
                  untrusted: agentFinding,
                  expiring: agentFinding,
                },
              ),
              sinkErrors: list(object("SinkError", { sink: text, error: text })),
              recovery: object("Recovery", {
                state: { ...text, enum: RESTORE_STATES },
                holdMs: number,
              }),
            },
          ),
        ),
        groups: list(
          object(
            "GroupStatus",
            {
              group: number,
              leader: number,
              ballot: text,
              chosenSlot: number,
              appliedSlot: number,
              leaseMs: orNull(number),
              refusesWrites: flag,
              members: list(member),
            },
            { hosts: list(number), handedOver: flag },
          ),
        ),
        tolerance: object("Tolerance", {
          failures: number,
          weakestGroup: number,
          workingVoters: number,
          voters: number,
          lostGroups: list(number),
        }),
        featureLevel: orNull(number),
        mixed: flag,
        changes: list(text),
        warnings: list(text),
        problems: list(text),
      },
      {
        upgrade: object("HeldUpgrade", { supportedLevel: number }),
        heldLevel: number,
        preferredLeaders: object("PreferredLeaders", { nodes: list(number), zones: list(text) }),
        sentinelMaster: number,
        lastBackupMs: number,
      },
    ),
  ),
});

export const layout = ofCommand({
  200: said(
    "The replies of PAXOS.GROUPS, PAXOS.MOVES and PAXOS.BALANCE; `balancer` is null without placement",
    object("Layout", {
      groups: list(
        object(
          "GroupLayout",
          {
            group: number,
            state: text,
            slots: number,
            ranges: list(list(number)),
            tenantSlots: list(object("TenantSlots", { tenant: text, slots: number })),
          },
          { hosts: list(number) },
        ),
      ),
      moves: list(
        object("SlotMove", {
          id: number,
          subject: text,
          from: list(number),
          to: orNull(number),
          state: text,
          slots: number,
          arrived: number,
          elapsedMs: number,
          longestPauseMs: number,
          reason: text,
        }),
      ),
      balancer: orNull(
        object("Balancer", {
          enabled: number,
          state: text,
          detail: text,
          warnings: list(text),
          desiredNodes: orNull(number),
          nodes: list(
            object("NodeLoad", {
              node: number,
              draining: number,
              requestsPerSecond: number,
              bytes: number,
            }),
          ),
          actions: list(
            object("BalancerAction", { ageMs: number, action: text, reason: text, move: number }),
          ),
        }),
      ),
    }),
  ),
});

const optionalMs = orNull({ ...number, description: "Null without a measurement" });

const contendedLock = object("ContendedLock", {
  key: text,
  warning: { type: ["string", "null"], enum: [...LOCK_WARNINGS, null] },
  refused: { ...number, description: "The attempts that were refused during the present hold" },
  refusedLastMinute: number,
  releasedLastMinute: number,
  waiters: number,
  usualHoldMs: optionalMs,
  holder: orNull(
    object("ContendedLockHolder", {
      token: text,
      address: text,
      clientName: text,
      user: text,
      heldMs: number,
      remainingMs: orNull({ ...number, description: "Null without a lease" }),
      closedAgoMs: orNull({ ...number, description: "Null unless its connection has closed" }),
      sharers: {
        ...number,
        description: "The other holders that a break without a token would also remove",
      },
    }),
  ),
});

export const contention = ofCommand({
  200: said(
    "The lock, as in the statistics; omitted if they know nothing about it",
    object("LockContention", {}, { lock: contendedLock }),
  ),
});

export const lockStats = ofCommand({
  200: said(
    "Patterns with a warning come first, then those with failed or long waits, then the busiest",
    object("LockStatistics", {
      patterns: list(
        object("PatternStatistics", {
          db: number,
          tenant: orNull(text),
          pattern: orNull({ ...text, description: "A glob pattern, or null for all other names" }),
          warning: { type: ["string", "null"], enum: [...LEASE_WARNINGS, null] },
          grants: number,
          refused: number,
          waits: number,
          waitMedianMs: optionalMs,
          waitP99Ms: optionalMs,
          timedOut: number,
          deadlocked: number,
          holdMedianMs: optionalMs,
          holdP99Ms: optionalMs,
          leaseMs: optionalMs,
          renewals: number,
          released: number,
          expired: number,
          broken: number,
          lost: number,
          nearExpiry: number,
          late: number,
          examples: { ...list(text), description: "The latest keys that have caused the warning" },
          locks: { ...list(contendedLock), description: "The most contended locks, worst first" },
          merged: { ...number, description: "1 if the pattern is folded or configured" },
        }),
      ),
      missingNodes: { ...list(number), description: "The nodes whose counts are missing" },
      tenant: orNull({ ...text, description: "The tenant to which the result is confined" }),
    }),
  ),
});

export const hottest = ofCommand({
  200: said(
    "The most frequently granted lock comes first",
    object("HottestLocks", {
      locks: list(object("HotLock", { key: text, grants: number, db: number }, ofTenant)),
    }),
  ),
});

export const activity = ofCommand({
  200: said(
    "Counters and current totals",
    object("Activity", {
      node: number,
      commands: number,
      errors: number,
      entries: number,
      keys: number,
      waiters: number,
      connections: number,
      groups: list(object("GroupActivity", { group: number, keys: number, leaderless: flag })),
      stateBytes: number,
      stateBytesMax: number,
      history: object("HistoryStatus", {
        isOn: flag,
        problem: text,
        bytes: number,
        sinks: list(
          object("SinkStatus", {
            name: text,
            pending: number,
            lagMs: { type: "number" },
            dropped: number,
            exported: number,
            error: orNull({ ...text, description: "Empty if the sink works" }),
          }),
        ),
      }),
    }),
  ),
});

export const alive = { 200: said("The process is responsive", text, "text/plain") };

export const ready = {
  200: said("The node is ready for clients", text, "text/plain"),
  503: said("The node is not ready; the body gives the reason", text, "text/plain"),
};

export const metrics = {
  200: said("Metrics in the Prometheus text format", text, "text/plain"),
  401: refusals[401],
  403: refusals[403],
  503: refusals[503],
};

const unixMs = { ...number, description: "A Unix time in milliseconds" } as const;
const fraction = { type: "number" } as const;
const acquireMs = orNull({
  ...fraction,
  description: "The time until a sampled lock request was granted, refused or queued",
});
const waitMs = orNull({
  ...fraction,
  description: "The time in the queue, of the waits that ended",
});
const POINTS = "One point every five seconds since this node started, oldest first";

const clusterPoint = object("ClusterPoint", {
  timeMs: unixMs,
  members: number,
  nodes: { ...number, description: "The number of members whose activity is included" },
  commandsPerSecond: fraction,
  errorsPerSecond: fraction,
  topErrors: {
    ...list(
      object("ErrorRate", {
        code: text,
        cause: { ...text, description: "For the code ERR, a description if one is known" },
        tenant: orNull({
          ...text,
          description: "Null without a tenant, or without permission to list tenants",
        }),
        perSecond: fraction,
      }),
    ),
    description: "The five most frequent errors. They may lag by one point",
  },
  connections: number,
  keys: { ...number, description: "Includes the keys of tenants" },
  waiters: number,
  stateBytes: { ...number, description: "The memory for keys on the node that uses the most" },
  acquireP50Ms: acquireMs,
  acquireP99Ms: acquireMs,
  waitP50Ms: waitMs,
  waitP99Ms: waitMs,
});

const tenantPoint = object("TenantPoint", {
  timeMs: unixMs,
  rate: number,
  locks: number,
  waiters: number,
  bytes: number,
});

export const clusterTrends = ofCommand({
  200: said(POINTS, object("ClusterTrends", { points: list(clusterPoint) })),
});

export const tenantTrends = ofCommand({
  200: said(POINTS, object("TenantTrends", { points: list(tenantPoint) })),
});

const period = { fromMs: orNull(unixMs), toMs: orNull(unixMs) };
const pastClient = orNull(object("HistoryClient", { address: text, name: text, user: text }));
const pastLock = {
  tenant: text,
  db: number,
  key: text,
  owner: text,
  mode: text,
  client: pastClient,
};

const pastEvent = object("HistoryEvent", {
  timeMs: unixMs,
  kind: { ...text, enum: HISTORY_KINDS },
  ...pastLock,
  token: orNull(text),
  leaseMs: orNull(number),
  waitedMs: orNull(number),
  request: { ...text, description: "Links a `queued` event to the event that ends the wait" },
  detail: text,
  actor: { ...pastClient, description: "The client that intervened or performed the action" },
  version: { ...number, description: "Orders the events of one lock" },
  stream: number,
  sequence: number,
});

const pastHold = object("HistoryHold", {
  ...pastLock,
  token: text,
  acquiredMs: orNull({ ...number, description: "Null if the grant was not recorded" }),
  endedMs: orNull(unixMs),
  status: {
    ...text,
    description: "`held`, `revoked`, `unknown`, or the event that ended the hold",
  },
});

const historyPage = object("HistoryPage", {
  zone: { ...text, description: "The time zone in which the times of the query were read" },
  cluster: text,
  ...period,
  events: list(pastEvent),
  holds: list(pastHold),
  waiters: list(pastEvent),
  cursor: orNull({ ...text, description: "Leads to older events; null on the last page" }),
  warnings: list(
    object("HistoryWarning", {
      code: { ...text, enum: Object.keys(HISTORY_WARNINGS) },
      message: text,
      ...period,
    }),
  ),
});

export const history = ofCommand({
  200: {
    description:
      "The newest matching events, oldest first. A page may be empty and have a cursor. With CSV, any cursor and warning codes are in the headers Paxlock-Cursor and Paxlock-Warnings.",
    content: { "application/json": { schema: historyPage }, "text/csv": { schema: text } },
  },
});
