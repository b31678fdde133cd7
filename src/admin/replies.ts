/**
 * The replies of administrative commands other than PAXOS.STATUS. Users' scripts and released CLIs depend on the
 * fields: add new ones freely, but never rename one or change its meaning.
 */
import type { Codec, ValueOf } from "./record.ts";
import {
  dictionary,
  flag,
  integer,
  list,
  named,
  nullable,
  optional,
  record,
  required,
  text,
  word,
} from "./record.ts";

export type IdentityReply = ValueOf<typeof IDENTITY>;
export type GroupLayout = ValueOf<typeof GROUPS>[number];
export type MoveProgress = ValueOf<typeof MOVES>[number];
export type BalanceStatus = ValueOf<typeof BALANCE>;
export type BalanceState = BalanceStatus["state"];
export type SplitProgress = ValueOf<typeof SPLIT>;
export type PlannedAbandonment = ValueOf<typeof ABANDON_PLAN>;
export type AbandonStatus = ValueOf<typeof ABANDON_STATUS>;

/** PAXOS.GROUPS. */
export const GROUPS = list(
  record({
    group: integer,
    state: word<"founding" | "serving" | "emptying" | "closed">(),
    /** The number of hash slots of the default databases. */
    slots: integer,
    ranges: list(list(integer) as Codec<readonly [first: number, last: number]>),
    /** The number of hash slots of each tenant that has any in the group. */
    tenantSlots: dictionary(integer),
    /** Absent without placement. */
    hosts: optional(list(integer)),
  }),
);

/** PAXOS.MOVES. */
export const MOVES = list(
  record({
    id: integer,
    subject: text,
    /** The groups that have yet to send slots. */
    from: list(integer),
    /** Null if the slots are spread over all groups. */
    to: nullable(integer),
    state: word<"moving" | "done" | "cancelled" | "failed">(),
    slots: integer,
    arrived: integer,
    elapsedMs: integer,
    longestPauseMs: integer,
    /** The reason why some slots were not moved, or an empty string. */
    reason: text,
  }),
);

/** PAXOS.BALANCE. */
export const BALANCE = record({
  enabled: flag,
  /** `working` includes waiting, for example for a move to end. */
  state: word<"off" | "working" | "balanced">(),
  detail: text,
  warnings: list(text),
  desiredNodes: nullable(integer),
  /** The totals of the groups that each node hosts. */
  nodes: list(
    record({ node: integer, draining: flag, requestsPerSecond: integer, bytes: integer }),
  ),
  /** Oldest first. `move` is the id of the slot move that the action started, or 0. */
  actions: list(record({ ageMs: integer, action: text, reason: text, move: integer })),
});

/** PAXOS.PREFER. */
export const PREFERENCE = record({ nodes: list(integer), zones: list(text) });

/** PAXOS.SPLIT, without arguments or with CHECK. */
export const SPLIT = record({
  /** `planned` and `done` occur only in the reply to CHECK, and `none` only without it. */
  stage: word<"none" | "planned" | "preparing" | "ready" | "committed" | "done">("none"),
  /** The current step, or the reason for waiting. */
  detail: text,
  /** The nodes that leave. */
  nodes: list(integer),
  /** The tenants that leave. */
  tenants: list(text),
  /** The id of the cluster that replies. */
  cluster: text,
  /** The number of client connections to a node that will not serve their keys after the split. */
  wrongSide: integer,
  /** The nodes whose connections are unknown. */
  silent: list(integer),
  /** Some of each node's connections on the wrong side. `name` is from CLIENT SETNAME, or empty. */
  connections: list(record({ node: integer, address: text, user: text, name: text })),
  /** The clusters on the other side of earlier splits. */
  others: list(
    record({
      cluster: text,
      nodes: list(integer),
      addresses: list(text),
      tenants: list(text),
      hasDefaultDatabases: named("default-databases", flag),
      tlsAddresses: optional(list(text)),
    }),
  ),
});

/** PAXOS.ABANDON with DRYRUN. */
export const ABANDON_PLAN = record({
  group: integer,
  /** Any action but `abandon` means that the group has been abandoned before. */
  action: word<"abandon" | "continue" | "lengthen" | "none">(),
  cluster: text,
  hosts: list(integer),
  unreachable: list(integer),
  survivor: nullable(integer),
  target: nullable(integer),
  holdMs: integer,
  tokensAbove: text,
  /** The time for which later restores and abandons can keep tokens below 2^53. */
  headroomYears: integer,
  lost: text,
  warnings: list(text),
});

/** PAXOS.ABANDON with a group. Without arguments, the command returns a list of these records. */
export const ABANDON_STATUS = record({
  group: integer,
  state: word<"recovering" | "held" | "recovered">(),
  survivor: nullable(integer),
  /** The remaining time for which the group's hash slots stay closed. */
  holdMs: integer,
  tokensAbove: text,
  lost: text,
  /** The current step of the abandon, or its reason for waiting. */
  detail: text,
});

/** PAXOS.VERIFY: the cursor of the next step, or 0 at the end, and the log index of this step. */
export const VERIFY_STEP = record({ cursor: integer, index: integer });

/** The reply to PAXOS.IDENTITY. */
export const IDENTITY = record({
  identity: required(text),
  name: text,
  /** The identities of the clusters from which restores and splits have led to this one. */
  predecessors: list(text),
  /** Empty if the connection has not logged in. */
  user: text,
});
