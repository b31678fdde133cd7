/** The messages of placement: a generator for each kind, and the content of the golden body. */
import fc from "fast-check";
import type { EventKind, GroupEvent } from "../../src/machine/events.ts";
import {
  DENIAL_KINDS,
  EVENT_KINDS,
  LOCK_KINDS,
  NOTIFICATION_KINDS,
} from "../../src/machine/events.ts";
import { nameIn } from "../../src/machine/namespace.ts";
import type { QueryName } from "../../src/group/queries.ts";
import type { QueryAnswer, QueryCall } from "../../src/wire/query-codec.ts";
import type { FeedResult, RemoteMessage, SummaryMessage } from "../../src/wire/remote-messages.ts";

const numbered = { group: 3, index: 500, position: 2 };

const lock = {
  ...{ ...numbered, version: 9_000, wallMs: 1_700_000_000_000.5, db: 34, key: "k\xff", owner: "o" },
  ...{
    token: "281474976710657",
    mode: "permits" as const,
    leaseMs: 30_000,
    session: "s",
    node: 4,
    boot: 2,
  },
  ...{ client: "10.0.0.1:5", senderNode: 5, senderBoot: 3, senderClient: "10.0.0.2:6" },
  ...{ reason: "stuck", queuePosition: 7, waitedMs: null },
} as const;

/** The kinds of events that exist at the feature level of placement. */
export const sampleEvents: readonly GroupEvent[] = [
  ...[...LOCK_KINDS, ...DENIAL_KINDS].map((kind): GroupEvent => ({ kind, ...lock })),
  ...Object.values(NOTIFICATION_KINDS).map((kind): GroupEvent => ({
    kind,
    ...numbered,
    name: "set",
    db: 1,
    key: "k",
  })),
  { kind: "message", ...numbered, channel: nameIn(34, "news"), message: "\xff\0", sharded: true },
  {
    kind: "wait-ended",
    ...{ ...numbered, session: "s", node: 4, boot: 2, request: 8, ticket: 2 ** 44 + 1 },
    ...{ reply: ["1", 2], elsewhere: true, endsMs: 0 },
  },
  { kind: "lock-changed", ...numbered, db: 0, key: null },
  { kind: "cycle-possible", ...numbered },
  { kind: "key-changed", ...numbered, operation: -1, db: 0, key: "k" },
  { kind: "keys-read", ...numbered, operation: 1, names: ["k", nameIn(35, "k")] },
  { kind: "flushed", ...numbered, operation: 0, db: 15 },
  { kind: "document", ...numbered, name: "ownership" },
  { kind: "record", ...numbered, name: "alice" },
  { kind: "gap", ...numbered },
];

const fronts = new Map([[1, new Map([["alice", 2]])]]);
const range = { first: 0, last: 16_383 };

const QUERIES: {
  readonly [Name in QueryName]: Omit<Extract<QueryCall, { name: Name }>, "name"> &
    Omit<Extract<QueryAnswer, { name: Name }>, "name">;
} = {
  hasScript: { args: ["ab"], result: true },
  scriptBody: { args: ["ab"], result: "return 1" },
  scriptShas: { args: [], result: ["ab", "cd"] },
  sessions: { args: [4], result: [{ session: "s", node: 4, boot: 2, endsMs: 10.5 }] },
  lockFronts: { args: [], result: fronts },
  deadlockSuspects: { args: [fronts], result: { owners: ["1 alice"], waitsForOwnLock: false } },
  waitEdges: { args: [100], result: [["a", "b"]] },
  slotOfTicket: { args: [2 ** 44], result: null },
  rowsAfter: { args: [0, 17, 10], result: [18, 400] },
  countKeys: { args: [0, [range]], result: { keys: 5, withDeadline: 1 } },
  randomKey: { args: [0, [range], 2 ** 32 - 1], result: "k" },
  load: {
    args: [30_000],
    result: {
      ...{ measuredMs: 12_000, requests: new Map([[7, 300]]), stored: new Map([[16_390, 4_096]]) },
      ...{ links: [[7, 900]], tangled: [1] },
    },
  },
};

const queries = Object.entries(QUERIES);
const calls = queries.map(([name, { args }]) => ({ name, args }) as QueryCall);
const answers = queries.map(([name, { result }]) => ({ name, result }) as QueryAnswer);

const exchange = { group: 3, boot: 7, id: 300 };
const feedOwnership = { version: 2, versionBase: 40, slots: "0:0-99" };

const results: readonly FeedResult[] = [
  { outcome: "rejected" },
  { outcome: "gap", through: 600, ownership: feedOwnership },
  {
    outcome: "events",
    after: 499,
    through: 510,
    entries: [
      {
        index: 500,
        events: sampleEvents,
        origins: [{ index: 1, sequence: 90 }],
        ownership: null,
      },
      { index: 505, events: [], origins: [], ownership: feedOwnership },
    ],
    missed: [{ kind: "acquired", since: 502 }],
  },
];

export const sampleSummary: SummaryMessage = {
  kind: "summary",
  group: 3,
  figures: {
    ...{ ballot: 1_283, leaseMs: 600, members: [{ id: 3, address: "c:7000", voter: true }] },
    ...{
      clusterNodes: [3, 4],
      refusesWrites: false,
      level: 6,
      chosenIndex: 501,
      appliedIndex: 500,
    },
    ...{ nowMs: 1_000.5, lockVersion: 540, stateBytes: 4_096, entryBytesMax: 2 ** 30 },
    ...{ waiterCount: 2, deadlockLook: 1, expiredKeys: 3, keyspaceHits: 4, keyspaceMisses: 5 },
  },
  ownership: {
    ...{ version: 2, groups: 4, versionBase: 40, pausedUntilMs: 0, sent: 1, returned: 0 },
    outgoing: { number: 1, to: 2, slots: "0:100", move: 6 },
    fence: 5,
    verdicts: { 1: { number: 3, isTaken: true } },
  },
  slots: "0:0-99",
  counts: [{ db: 0, keys: 9, withDeadline: 1, averageTtlMs: 20, bytes: 900, waiters: 2 }],
};

const filter = [
  { kinds: ["expired", "lost"], buckets: [0, 4_095] },
  { kinds: ["message"], buckets: null },
] as const;

/** Each kind of message, query and event. */
export const goldenOfPlacement: readonly RemoteMessage[] = [
  sampleSummary,
  { ...sampleSummary, slots: null, counts: null },
  { kind: "summary-ack", group: 3, needsSlots: true },
  ...calls.map((call) => ({ kind: "query", ...exchange, call }) as const),
  ...[null, ...answers].map((answer) => ({ kind: "query-reply", ...exchange, answer }) as const),
  { kind: "feed-demand", kinds: ["acquired", "key-changed"] },
  { kind: "feed-poll", ...exchange, after: null, filterVersion: 2, filter },
  { kind: "feed-poll", ...exchange, after: 499, filterVersion: 2, filter: null },
  ...results.map(
    (result) => ({ kind: "feed-batch", ...exchange, filterVersion: 2, result }) as const,
  ),
];

const group = fc.nat({ max: 1_023 });
const count = fc.maxSafeNat();
const ids = { group, boot: count, id: count };
const kinds = fc.subarray<EventKind>([...EVENT_KINDS]);

export const remoteFields = {
  summary: {
    group,
    figures: fc.constant(sampleSummary.figures),
    ownership: fc.constant(sampleSummary.ownership),
    slots: fc.constantFrom(null, "", sampleSummary.slots),
    counts: fc.constantFrom(null, [], sampleSummary.counts),
  },
  "summary-ack": { group, needsSlots: fc.boolean() },
  query: { ...ids, call: fc.constantFrom(...calls) },
  "query-reply": { ...ids, answer: fc.constantFrom(null, ...answers) },
  "feed-demand": { kinds },
  "feed-poll": {
    ...ids,
    after: fc.option(count),
    filterVersion: count,
    filter: fc.constantFrom(null, filter),
  },
  "feed-batch": {
    ...ids,
    group: fc.constant(numbered.group),
    filterVersion: count,
    result: fc.constantFrom(...results),
  },
};
