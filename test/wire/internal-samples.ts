/** The golden entry of the internal operations: each kind, each case of a union, and each optional field. */
import { KeySlots } from "../../src/base/slots/key-slots.ts";
import type { MapChange } from "../../src/machine/cluster/cluster-map.ts";
import type { Entry } from "../../src/machine/entry.ts";
import { NO_ORIGINS } from "../../src/machine/entry.ts";
import { guarded } from "../../src/machine/moves/guard.ts";
import { changeMapOperation, placementOperation } from "../../src/machine/moves/map-operations.ts";
import { moveOperation } from "../../src/machine/moves/move-steps.ts";
import type { SplitEdit } from "../../src/machine/split/steps.ts";
import { splitOperation } from "../../src/machine/split/steps.ts";
import type { LoadedRecord } from "../../src/machine/restore/fields.ts";
import type { Operation, OperationOf } from "../../src/machine/operation.ts";

const request = { session: "session", node: 2, boot: 3, request: 300 };
const asker = { ...request, address: "10.0.0.1:4000" };
const pop = { type: "list", before: ["lmove"], after: ["to", "left", "right"] } as const;
const putBack = {
  kind: "element-put-back",
  db: 1,
  key: "k",
  args: ["lpush", "k", "\u00ff"],
} as const;
const leave = { step: "leave", slots: "0:0-8191", to: 2, move: 3, groups: 4 } as const;
const move = { subject: "slots 0-99", slots: "0:0-99", counted: "0:0-49" };
const scan = { kind: "scan", db: 0, cursor: 5, count: 10, match: null, type: null } as const;

const changes: readonly MapChange[] = [
  { kind: "groups", count: 2, spread: null },
  { kind: "groups", count: 3, spread: { ...move, to: { spread: 3 } } },
  { kind: "found", groups: 2, members: [{ id: 1, address: "10.0.0.1:16379", voter: true }] },
  { kind: "move", ...move, to: { group: 1 } },
  { kind: "memory", bytes: 50_000_000 },
  { kind: "cancel", id: 1 },
  { kind: "arrived", id: 2, slots: "0:1-99" },
  { kind: "paused", id: 3, pauseMs: 12.5 },
  { kind: "stuck", id: 4, slots: "0:0", reason: "too large" },
];

export const internalEntry: Entry = {
  ...{ level: 6, nowMs: 1_000, wallMs: 1_700_000_000_000, proposal: null, origins: NO_ORIGINS },
  operations: [
    { kind: "element-pop", db: 1, keys: ["a"], pop, waitMs: 5_000, asker },
    {
      kind: "element-pop",
      db: 0,
      keys: ["a", "b"],
      pop: { ...pop, type: "zset" },
      waitMs: 0,
      asker: null,
    },
    { ...putBack, endsMs: 0, clock: null },
    { ...putBack, endsMs: 9_000, clock: { group: 1, nowMs: 400 } },
    { kind: "lock-give-up", ...request },
    {
      ...{ kind: "lock-requests", node: 2, boot: 3 },
      requests: [null, 16_383].map((slot) => ({ session: "session", request: 300, slot })),
    },
    { kind: "lock-ticket-slot", id: 2 ** 42 + 7 },
    { kind: "lock-session-clear", session: "session", row: 9 },
    { kind: "script-exists", shas: ["a".repeat(40), ""] },
    moveOperation(leave),
    moveOperation({ ...leave, tiedFor: 40 }),
    moveOperation({ step: "enter", from: 1, number: 2 }, "packet"),
    moveOperation({ step: "refuse", from: 1, number: 3 }),
    moveOperation({ step: "forget", number: 4 }),
    moveOperation({ step: "return", number: 5 }),
    moveOperation({ step: "pause" }),
    moveOperation({ ...leave, view: { lastMove: 5, partners: "0:9000" } }),
    moveOperation({ step: "enter", from: 1, number: 6, fence: 5 }, "packet"),
    moveOperation({ step: "fence", move: 6 }),
    ...changes.map(changeMapOperation),
    { kind: "map-read" },
    guarded({ kind: "lock-withdraw", ...request }, { slot: 12 }),
    guarded(scan, { version: 1 }),
    guarded({ ...scan, through: Number.MAX_SAFE_INTEGER }, { version: 2 }),
  ],
};

export const placementEntry: Entry = {
  ...internalEntry,
  operations: [
    placementOperation(
      {
        kind: "replicas",
        count: 3,
        hosts: [
          [1, 2, 3],
          [4, 5, 255],
        ],
      },
      { expected: 0 },
    ),
    placementOperation(
      { kind: "hosts", group: 1, hosts: [4, 5, 7] },
      { expected: 300, note: { action: "replace node 6", reason: "it is unreachable" } },
    ),
    placementOperation({ kind: "open", hosts: [{ id: 4, address: "10.0.0.4:16379" }] }),
    placementOperation({ kind: "drain", node: 2, draining: true }),
    placementOperation({ kind: "balancing", on: false }),
    placementOperation({ kind: "zone", node: 3, zone: "eu-west-1a" }),
    placementOperation({ kind: "move", ...move, to: { group: 1 } }),
    placementOperation({ kind: "note" }, { note: { action: "wait", reason: "" } }),
    { kind: "cluster-nodes", asOf: 70_000, nodes: [1, 2, 200] },
  ],
};

const splitEdits: readonly SplitEdit[] = [
  { kind: "split-start", nodes: [4], tenants: ["a"], addresses: [{ node: 4, address: "d:6379" }] },
  { kind: "split-seal", groups: [1, 3] },
  { kind: "split-unseal" },
  { kind: "split-cancel" },
  {
    kind: "split-commit",
    parent: "p",
    child: "p-split1",
    members: [{ id: 4, address: "d:16379", voter: true }],
  },
  { kind: "split-finish" },
];

export const splitTlsEntry: Entry = {
  ...internalEntry,
  operations: [
    splitOperation(
      {
        ...{ kind: "split-start-tls", nodes: [4], tenants: ["a"] },
        addresses: [{ node: 4, address: "d:6379", tlsAddress: "d:6380" }],
      },
      300,
      { action: "split", reason: "requested" },
    ),
  ],
};

export const splitEntry: Entry = {
  ...internalEntry,
  operations: [
    ...splitEdits.map((edit) =>
      splitOperation(edit, 300, { action: "split", reason: "requested" }),
    ),
    { kind: "split-seal", version: 301, closed: [0, 2] },
    { kind: "split-found", seed: "{}" },
  ],
};

export const nodeIdEntry: Entry = {
  ...internalEntry,
  operations: [{ kind: "new-node-id", requestId: "a1", above: 200, members: [1, 2, 130] }],
};

export const directoryEntry: Entry = {
  ...internalEntry,
  operations: [{ kind: "member-directory", node: 130, id: "00ff", isRemoved: true }],
};

export const replicaChecksEntry: Entry = {
  ...internalEntry,
  operations: [
    { kind: "state-scan", cursor: 2 ** 42 + 7 },
    { kind: "raise-tokens", epoch: 31, counter: 503 },
  ],
};

export const tenantUsageEntry: Entry = {
  ...internalEntry,
  operations: [{ kind: "tenant-usage", tenant: 40, locks: 300, waiters: 2, bytes: 90_000 }],
};

export const levelHoldEntry: Entry = {
  ...internalEntry,
  operations: [true, false].map((isHeld) => ({ kind: "level-hold", isHeld })),
};

export const backupEntry: Entry = {
  ...internalEntry,
  operations: [{ kind: "backup-done", wallMs: 1_800_000_000_000 }],
};

const historyFields = { id: "a1", cluster: "p", sinks: ["postgres://db/h", "stdout"] };
const historyLimits = { renewals: true, keepMs: 7_776_000_000, bytesMax: 65_536 };

export const historyEntry: Entry = {
  ...internalEntry,
  operations: [
    { kind: "history-options", node: 2, ...historyFields, keys: "lock:*", ...historyLimits },
    { kind: "history-configure", version: 9, ...historyFields, keys: ["a*"], ...historyLimits },
    { kind: "history-confirm", stream: "a1-0-x", sink: "stdout", sequence: 300 },
    { kind: "history-action", detail: "PAXOS.GROUPS 2", actor: "10.0.0.1:5000 cli admin" },
  ],
};

export const historyLossEntry: Entry = {
  ...internalEntry,
  operations: [
    { kind: "history-rewind", stream: "a1-0-x", sink: "stdout", confirmed: 300, sequence: 250 },
    { kind: "history-late-start", fromMs: 1_800_000_000_000 },
  ],
};

export const historySecretEntry: Entry = {
  ...internalEntry,
  operations: [
    { kind: "history-secret", secret: "0f1e" },
    {
      kind: "recovery-step",
      id: "old@1f",
      step: {
        name: "load",
        records: [
          { type: "secrets", secrets: ["0f1e", "2d3c"] },
          { type: "plain", db: 1, key: "k", value: "v", ttlMs: 300, client: "" },
        ],
      },
    },
  ],
};

const holder = {
  owner: "o",
  ttlMs: 9_000,
  permits: 2,
  holds: 3,
  delayMs: 50,
  data: "d",
  client: "",
};

/** One record of each type. */
export const loadedRecords: readonly LoadedRecord[] = [
  { type: "lock", db: 0, key: "a", value: "o", ttlMs: 9_000, client: "10.0.0.1:5000 app default" },
  { type: "data", db: 1, key: "count", value: "7", ttlMs: 0 },
  { type: "collection", db: 0, key: "h", content: "hash", texts: ["o", "1"], ttlMs: 9_000 },
  { type: "holders", db: 0, key: "s", mode: "permits", limit: 5, holders: [holder] },
  {
    ...{ type: "options", db: 0, key: "s", limit: 5, policy: "priority" },
    ...{ maxTtlMs: 60_000, delayMs: 10, maxWaiters: 4 },
  },
  { type: "user", name: "app", fields: ["state", "on"] },
  { type: "tenant", name: "shop", fields: ["database", "34", "id", "0.0"] },
  { type: "script", owner: 0, body: "{}" },
];

const floor = { tokenCounter: 2 ** 40, nextRow: 2 ** 30, lockVersion: 2 ** 41 };

export const recoveryEntry: Entry = {
  ...internalEntry,
  operations: [
    { kind: "recovery-step", id: "old@1f", step: { name: "begin", floor } },
    { kind: "recovery-step", id: "old@1f", step: { name: "load", records: loadedRecords } },
    { kind: "recovery-step", id: "old@1f", step: { name: "finish", holdMs: 5_000, records: [] } },
    { kind: "recovery-read" },
  ],
};

export const preferenceEntry: Entry = {
  ...internalEntry,
  operations: [
    { kind: "leader-preference", expected: null, nodes: [1, 200], zones: [] },
    { kind: "leader-preference", expected: 300, nodes: [2], zones: ["east", "west"] },
  ],
};

const terms = { holdMs: 5_000, floor };
const lost = { group: 1, survivor: 4, survivorIndex: 70, knownIndex: 72 };

/** Group 1 is lost while a packet from group 0 is on its way there. */
export const abandonEntry: Entry = {
  ...internalEntry,
  operations: [
    { kind: "counter-mark", counters: floor, wallMs: 1_700_000_000_000, silent: [1] },
    { kind: "abandon-change", edit: { kind: "start", ...lost, ...terms } },
    { kind: "abandon-change", edit: { kind: "round" } },
    { kind: "abandon-seal", round: 2, groups: [1] },
    { kind: "abandon-change", edit: { kind: "load", round: 2, groups: 2 } },
    {
      ...{ kind: "abandon-load", round: 2, slots: KeySlots.ofHashSlots(8_192, 16_383).text },
      ...{ records: loadedRecords.slice(0, 1), replacesPacket: 1, groups: 2, ...terms },
      tenants: [{ name: "shop", fields: [{ field: "database", value: "34" }] }],
    },
    { kind: "abandon-change", edit: { kind: "finish", round: 2 } },
    { kind: "abandon-read", subject: "counters" },
    { kind: "abandon-read", subject: "packet" },
  ],
};

export const waitUndoEntry: Entry = {
  ...internalEntry,
  operations: [
    {
      ...{
        kind: "wait-undo",
        db: 1,
        keys: ["a", "b"],
        user: "default",
        stream: "0123456789abcdef",
      },
      ...{ offset: 300, attempt: 2, node: 3, boot: 4, request: 5, owner: "me" },
      ...{ pop: { before: ["lmpop", "1"], after: ["left"] }, graceMs: 2_000, isGivenUp: true },
    },
  ],
};

export const unblockEntry: Entry = {
  ...internalEntry,
  operations: waitUndoEntry.operations.map((undo) => ({ ...undo, error: "UNBLOCKED" })),
};

export const waitCancelEntry: Entry = {
  ...internalEntry,
  operations: [
    {
      ...{ kind: "wait-cancel", session: "s", node: 3, boot: 4, request: 5, db: 1 },
      ...{ locks: ["a", "b"], owner: "me", tokens: ["7", "8"], isAll: true, isExclusive: false },
      ...{ hadNoHold: true, isGivenUp: false },
    },
  ],
};

export const streamsEndedEntry: Entry = {
  ...internalEntry,
  operations: [
    {
      kind: "streams-ended",
      streams: [{ stream: "0123456789abcdef", answered: 300, attempt: 2 }],
      isDryRun: false,
    },
  ],
};

export const popsDeliveredEntry: Entry = {
  ...internalEntry,
  operations: [{ kind: "pops-delivered", node: 2, boot: 3, requests: [7, 300] }],
};

export const releaseFenceEntry: Entry = {
  ...internalEntry,
  operations: [
    {
      ...{ kind: "release-fence", db: 3, user: "default", stream: "0123456789abcdef" },
      ...{ offset: 301, stamp: 1_700_000_000_000, releaseAfter: 10, releaseThrough: 100 },
      ...{ refusedFrom: 200, refusedThrough: 300 },
    },
  ],
};

export const migrationEntry: Entry = {
  ...internalEntry,
  operations: (
    [
      { name: "show", withPlan: true },
      {
        name: "set",
        phase: "draining",
        ...{ expected: 300, owner: "me", login: "l-", plan: "p" },
        ...{ patienceMs: 2_000, floorMs: 5_000, isChecked: true },
      },
      { name: "expire", step: 301 },
      { name: "check", step: 302 },
      {
        name: "adopt",
        id: "0.1",
        migration: {
          phase: "restored",
          ...{ step: 303, owner: "me", login: "l-" },
          ...{ deadlineMs: 70_000, floorMs: 5_000, isTimedOut: true },
        },
      },
      { name: "clear", db: 40, step: 304 },
      {
        name: "load",
        db: 40,
        step: 305,
        records: [{ key: "k", ttl: "9", command: "hset", args: ["f", "v"], fieldTtls: ["f", "8"] }],
      },
      { name: "dump", db: 40, step: 306, after: "k" },
    ] satisfies OperationOf<"migration">["action"][]
  ).map((action): Operation => ({ kind: "migration", tenant: "team", action })),
};

export const resentReadEntry: Entry = {
  ...internalEntry,
  operations: [
    {
      ...{ kind: "resent-read", user: "default", stream: "0123456789abcdef", offset: 300 },
      stamp: 1_700_000_000_000,
      operation: {
        kind: "transaction",
        watched: [],
        operations: [{ kind: "get", db: 1, key: "k" }],
      },
    },
  ],
};
