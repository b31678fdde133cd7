/**
 * The audit list of `src/README.md`: the source files on which mutual exclusion depends. `audit.test.ts` states when
 * the list is complete. Run `npm run docs` after a change.
 */

/** File names without `.ts`, separated by spaces, for each directory of `src`. Both are in reading order. */
export type FileNames = Readonly<Record<string, string>>;

export interface Part {
  readonly title: string;
  /** The claim that the reader should check in this part. */
  readonly claim: string;
  readonly labels: string;
  readonly files: FileNames;
  /** Relative to `test`. */
  readonly test: string;
  /** The title of a planted bug in one of the files, which the test catches. */
  readonly bug: string;
}

export interface Exclusion {
  readonly reason: string;
  /** `*` stands for a whole directory tree, in which no file may be listed. */
  readonly files: FileNames;
}

/** The random simulations, which catch the planted bugs that name no scenario. */
export const SIMULATOR = "sim/runs.long.ts";

/** The parts on which every lock depends. */
export const CORE_PARTS: readonly Part[] = [
  {
    title: "Paxos",
    claim: "All replicas commit the same entries.",
    labels: "P1 P2 P4 P5 P6 P10 P11 P13",
    files: {
      paxos:
        "ballot members membership log acceptor outbox roles candidacy leadership shared-votes validate-change catch-up group",
    },
    test: SIMULATOR,
    bug: "an acceptor takes part in ballots below its promise",
  },
  {
    title: "Durability",
    claim: "A vote is on disk before it counts, and a restart forgets nothing.",
    labels: "P3 P7 P12",
    files: {
      group: "outbound",
      replica: "disk-queue group-checkpoints snapshot-sender snapshot-receiver",
      storage: "folder-storage log-segment log-writer log-reader state-file rewrite recovery",
      "machine/checkpoint": "checkpoints",
      node: "recovery",
    },
    test: SIMULATOR,
    bug: "an answer leaves before its record is on disk",
  },
  {
    title: "Verdicts",
    claim: "A node that has lost its data, or was removed, never votes again.",
    labels: "D1 D2 D3 D4 D5 D7",
    files: {
      transport: "verdict handshake admission replacement bootstrap-check peer-transport",
      "machine/cluster": "member-directories",
      "cluster/members": "roster-policy",
      node: "verdict-file data-folder bootstrap node",
    },
    test: SIMULATOR,
    bug: "a rollback is detected only by the boot counter",
  },
  {
    title: "The replica loop",
    claim: "Each operation is applied once, in log order, and its own client gets the reply.",
    labels: "P6 G3",
    files: {
      replica:
        "replica replica-loop batch proposals proposer group-replica batch-replies forward-filter forwarded-operations failover early-answers",
      router: "forwarding early-answer-order",
      machine: "machine executor transaction",
      "machine/replies": "reply-window result-encoding",
    },
    test: SIMULATOR,
    bug: "a leader takes another value that was chosen for its own",
  },
  {
    title: "Reads",
    claim: "A deposed leader confirms no hold.",
    labels: "P8 P9",
    files: { replica: "read-index leader-reads", paxos: "lease options" },
    test: SIMULATOR,
    bug: "a read is answered before a majority has confirmed its round",
  },
  {
    title: "Time, keys and tokens",
    claim: "No lease ends early, `SET NX` takes only a free key, and tokens increase.",
    labels: "K1 K2 K3 K4 L13 R5",
    files: {
      node: "clock",
      replica: "group-time first-entry",
      "machine/keyspace":
        "keyspace string-operations key-operations expire-operations creation write-limits",
      "machine/locks": "expiry",
    },
    test: SIMULATOR,
    bug: "group time follows the wall clock",
  },
  {
    title: "Grants and releases",
    claim: "Holders never conflict, and a release or renewal affects only the owner's hold.",
    labels: "L1 L2 L3 L4 L5 L6 L7 L8 L11 L17",
    files: {
      "machine/locks":
        "lock-records holder-table waiter-table wait-queue lock-table acquire reentry grant grant-waiters release lease-extension intervene numbered-requests sequence-table lock-rows lock-restore",
    },
    test: SIMULATOR,
    bug: "permits that are taken are given once more",
  },
  {
    title: "Waits and sessions",
    claim: "A client learns how its request ended, and relies on no more than it holds.",
    labels: "L9 L10 L16 L18 L19 L20",
    files: {
      "machine/locks": "cancel find-request session-table sessions",
      "machine/locks/tickets": "tickets",
      "machine/locks/polling": "nx-request places",
      router:
        "wait-reply group-request lock-request lock-request-tracker staleness-guard lock-cancellation lock-cleanups bound-grant connection-sessions nx-wait",
      "cluster/members": "lost-nodes",
    },
    test: "sim/schedules.long.ts",
    bug: "a late grant of a bound lock is delivered without confirmation",
  },
];

/** The parts that matter only with a certain feature. */
export const FEATURE_PARTS: readonly Part[] = [
  {
    title: "Agents",
    claim: "A resent command takes effect once, in order, and in the same cluster.",
    labels: "S1 S2 S3 S4 S7 S8 S9 S10 S11 S12",
    files: {
      "machine/receipts":
        "named-commands receipt-table horizons key-marks undeclared-keys fences delayed-reply named-waits moved-receipts",
      router: "resends split wait-undo release-rank release-order connection-fences",
      "server/streams":
        "stream-progress frame-stamps stream-ties stream-state stream-settings connection-stream stream",
      "server/connections": "connection-input",
      server: "dispatcher",
      agent: "stream target-state cluster-guard cluster-choice",
    },
    test: SIMULATOR,
    bug: "a named write runs again although it has a receipt [S1]",
  },
  {
    title: "Library scripts and Redlock ports",
    claim: "A script is atomic, and a name has one holder across all ports.",
    labels: "K6 V1 V2 V3 V4 V5 V7 V9 W1",
    files: {
      "machine/script": "running-script native-programs",
      "machine/keyspace": "undo-tracker field-leases port-exclusion vote-tally redlock-votes",
      "machine/locks/libraries": "collection-locks granting-commands redlock-view",
      "commands/data": "hash-expiry",
      "machine/watch": "missing-keys",
    },
    test: SIMULATOR,
    bug: "a Redlock vote ignores the main port",
  },
  {
    title: "Slot moves, placement and splits",
    claim: "One group owns a key, and a move keeps its holders, leases and token order.",
    labels: "M1 M2 M3 M4 C3 G1 G2 X1 X2 X3",
    files: {
      "machine/moves": "ownership guard move-steps take-out packet put-in",
      "machine/cluster": "cluster-map cluster-nodes",
      router: "router lane departures",
      "router/remote": "remote-access",
      "cluster/members": "membership-policy recent-removals",
      "machine/split": "rules seal seed steps default-databases",
      "cluster/split": "split-command verify-seals split-policy",
      core: "group-founder hosting restart-gate separation",
      "commands/access": "acl",
      "commands/redis": "hello",
      http: "login",
    },
    test: SIMULATOR,
    bug: "the old group serves on",
  },
  {
    title: "Restore and abandon",
    claim: "Recovered slots grant nothing until old leases have ended, and then use higher tokens.",
    labels: "R1 R2 R3 A1 A2 A3 A4 A5",
    files: {
      backup: "build-copy freeze-time requested-leases counter-floor restore-plan restore-steps",
      "machine/restore": "clock-floor restore-state closed-error steps load",
      "machine/abandon": "longest-lease counter-mark records steps",
      "cluster/abandon": "clocks abandon-plan abandon-command abandon-round",
      core: "abandoned-replicas inbox",
    },
    test: SIMULATOR,
    bug: "a restored cluster gets no write freeze",
  },
  {
    title: "Migration from Redis",
    claim: "A tenant grants nothing while Redis may, and each copy is complete.",
    labels: "T1 T2 T3 T4 T5 T6",
    files: {
      "machine/migration": "state migrations decide adopt closed operation load dump",
      "commands/access": "tenant-migrate",
      router: "every-group",
    },
    test: SIMULATOR,
    bug: "a stale LOAD or CLEAR changes a tenant's keys [T4]",
  },
];

export const EXCLUSIONS: readonly Exclusion[] = [
  {
    reason:
      "Runs in the application. Audit the client that you use, against `docs/writing-a-client.md`.",
    files: { client: "*", cli: "*" },
  },
  {
    reason: "Only declares or reports what a listed file decides.",
    files: {
      agent: "frames",
      base: "ports",
      commands: "cursor",
      group: "error-replies hosted-group request summary",
      machine: "error-replies inspector",
      "machine/restore": "fields",
      replica: "options",
      wire: "peer-messages",
    },
  },
  {
    reason:
      "Chooses a time, a node or a route. A bug delays or refuses requests, and the group still decides.",
    files: {
      agent: "agent judge learning preference return",
      cluster: "memory-limit",
      "cluster/clients": "*",
      "cluster/health": "*",
      "cluster/leaders": "*",
      "cluster/members": "drains",
      "machine/keyspace": "net-effect",
      paxos: "candidate-timer page-sender slow-entries",
      "replica/batching": "*",
      router: "routes ties",
      "server/admission": "*",
      "server/connections": "evacuation",
      "server/streams": "link-backlog",
      transport: "peer-list",
    },
  },
  {
    reason:
      "Ends waits, or passes on what a group has decided. A bug leaves a lock held or a client waiting.",
    files: {
      "cluster/deadlocks": "*",
      "machine/locks/deadlocks": "*",
      router: "lock-service wait-notifier",
    },
  },
  {
    reason: "Serves events, history, listings or list elements, none of which grants a lock.",
    files: {
      "cluster/history": "*",
      machine: "event-recorder",
      "machine/history": "*",
      "machine/locks": "lock-list",
      "machine/locks/pops": "*",
      router: "group-client lock-changes pop-request",
      "router/remote": "feed-client",
      "server/streams": "message-log stream-messages",
    },
  },
  {
    reason: "Passes a command on to the groups, whose listed code checks and applies it.",
    files: {
      cluster: "admin admin-request feature-levels",
      "cluster/members": "member-commands",
      "cluster/placement": "*",
    },
  },
];
