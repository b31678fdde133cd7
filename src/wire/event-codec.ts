/** The encoding of events in the event feed. Kinds are encoded by position, so add new ones at the end. */
import type { EventKind, GroupEvent } from "../machine/events.ts";
import { LOCK_MODES } from "../machine/locks/lock-operation.ts";
import type { Field } from "../machine/operations/fields.ts";
import { db, flag, listOf, node, nullable, number, oneOf } from "../machine/operations/fields.ts";
import { unionOf } from "../machine/operations/record.ts";
import { group, qualifiedName, reply, text, varint } from "./message-fields.ts";

const NUMBERED = { group, index: varint, position: varint };

const LOCK = {
  ...NUMBERED,
  version: varint,
  wallMs: number,
  db,
  key: text,
  owner: text,
  token: text,
  mode: oneOf(...LOCK_MODES),
  leaseMs: nullable(number),
  session: text,
  node,
  boot: varint,
  client: text,
  senderNode: node,
  senderBoot: varint,
  senderClient: text,
  reason: text,
  queuePosition: varint,
  waitedMs: nullable(number),
};

const NOTIFICATION = { ...NUMBERED, name: text, db, key: text };

const EVENTS = {
  acquired: LOCK,
  queued: LOCK,
  renewed: LOCK,
  revoked: LOCK,
  released: LOCK,
  expired: LOCK,
  broken: LOCK,
  lost: LOCK,
  rejected: LOCK,
  "timed-out": LOCK,
  cancelled: LOCK,
  deadlock: LOCK,
  "notify-generic": NOTIFICATION,
  "notify-string": NOTIFICATION,
  "notify-list": NOTIFICATION,
  "notify-set": NOTIFICATION,
  "notify-hash": NOTIFICATION,
  "notify-sorted-set": NOTIFICATION,
  "notify-expired": NOTIFICATION,
  message: { ...NUMBERED, channel: qualifiedName, message: text, sharded: flag },
  "wait-ended": {
    ...NUMBERED,
    session: text,
    node,
    boot: varint,
    request: varint,
    ticket: varint,
    reply,
    elsewhere: flag,
    endsMs: number,
  },
  "lock-changed": { ...NUMBERED, db, key: nullable(text) },
  "cycle-possible": NUMBERED,
  "key-changed": { ...NUMBERED, operation: number, db, key: text },
  "keys-read": { ...NUMBERED, operation: number, names: listOf(qualifiedName) },
  flushed: { ...NUMBERED, operation: number, db },
  document: { ...NUMBERED, name: text },
  record: { ...NUMBERED, name: text },
  gap: NUMBERED,
} satisfies Record<EventKind, object>;

export const eventKind: Field<EventKind> = oneOf(
  ...(Object.keys(EVENTS) as [EventKind, ...EventKind[]]),
);

export const event: Field<GroupEvent> = unionOf("kind", EVENTS);
