/** The encoding of the messages in `remote-messages.ts`. Each is its code, followed by its fields in this order. */
import type { EncodedSlots } from "../base/slots/key-slots.ts";
import { isSlotsText, KeySlots } from "../base/slots/key-slots.ts";
import { FEED_BUCKETS } from "../base/limits.ts";
import type { OwnershipFacts, Verdict } from "../machine/moves/ownership.ts";
import type { Field, Fields, ValuesOf } from "../machine/operations/fields.ts";
import { flag, listOf, nullable, number, optional, text } from "../machine/operations/fields.ts";
import { recordOf, unionOf } from "../machine/operations/record.ts";
import { event, eventKind } from "./event-codec.ts";
import { checked, converted, group, tupleOf, varint } from "./message-fields.ts";
import { queryAnswer, queryCall } from "./query-codec.ts";
import type { FeedBatchMessage, RemoteMessage } from "./remote-messages.ts";
import { databaseCounts, SUMMARY_FIELDS } from "./summary-fields.ts";

const slots = checked(text, isSlotsText);

/** A slot transfer that started before an upgrade still stores its slots as `SlotBounds`. */
const packetSlots = converted(
  slots,
  (stored: EncodedSlots) => new KeySlots(stored).text,
  (sent): EncodedSlots => sent,
);

const verdicts = converted(
  listOf(tupleOf(group, recordOf({ number: varint, isTaken: flag }))),
  (byGroup: OwnershipFacts["verdicts"]) =>
    Object.entries(byGroup).map(([id, verdict]): [number, Verdict] => [Number(id), verdict]),
  (pairs) => Object.fromEntries(pairs),
);

const ownership = recordOf({
  version: varint,
  groups: varint,
  versionBase: varint,
  pausedUntilMs: number,
  sent: varint,
  returned: varint,
  outgoing: nullable(recordOf({ number: varint, to: group, slots: packetSlots, move: varint })),
  verdicts,
  fence: optional(varint),
});

const EXCHANGE = { group, boot: varint, id: varint };

const clause = recordOf({
  kinds: listOf(eventKind),
  buckets: nullable(listOf(checked(varint, (bucket) => bucket < FEED_BUCKETS))),
});

const feedOwnership = recordOf({ version: varint, versionBase: varint, slots });

export const feedEntry = recordOf({
  index: varint,
  events: listOf(event),
  origins: listOf(recordOf({ index: varint, sequence: varint })),
  ownership: nullable(feedOwnership),
});

const feedResult = unionOf("outcome", {
  rejected: {},
  gap: { through: varint, ownership: feedOwnership },
  events: {
    after: varint,
    through: varint,
    entries: listOf(feedEntry),
    missed: listOf(recordOf({ kind: eventKind, since: varint })),
  },
});

/** Checks that the entries are in log order and in the batch's range, and that each event belongs to its entry. */
function isConsistent({ group: id, result }: FeedBatchMessage): boolean {
  if (result.outcome !== "events") return true;
  const { after, through, entries } = result;
  return entries.every(
    ({ index, events }, at) =>
      index > (entries[at - 1]?.index ?? after) &&
      index <= through &&
      events.every((each) => each.group === id && each.index === index),
  );
}

function messageOf<Kind extends string, Set extends Fields>(
  kind: Kind,
  fields: Set,
): Field<{ readonly kind: Kind } & ValuesOf<Set>> {
  const record: Field = recordOf(fields, kind);
  return record as Field<{ readonly kind: Kind } & ValuesOf<Set>>;
}

type MessageOf<Kind> = Extract<RemoteMessage, { readonly kind: Kind }>;

export const REMOTE_ROWS: {
  readonly [Kind in RemoteMessage["kind"]]: Field<MessageOf<Kind>> & { readonly code: number };
} = {
  summary: {
    code: 15,
    ...messageOf("summary", {
      group,
      figures: recordOf(SUMMARY_FIELDS),
      ownership,
      slots: nullable(slots),
      counts: nullable(listOf(databaseCounts)),
    }),
  },
  "summary-ack": { code: 16, ...messageOf("summary-ack", { group, needsSlots: flag }) },
  query: { code: 17, ...messageOf("query", { ...EXCHANGE, call: queryCall }) },
  "query-reply": {
    code: 18,
    ...messageOf("query-reply", { ...EXCHANGE, answer: nullable(queryAnswer) }),
  },
  "feed-demand": { code: 19, ...messageOf("feed-demand", { kinds: listOf(eventKind) }) },
  "feed-poll": {
    code: 20,
    ...messageOf("feed-poll", {
      ...EXCHANGE,
      after: nullable(varint),
      filterVersion: varint,
      filter: nullable(listOf(clause)),
    }),
  },
  "feed-batch": {
    code: 21,
    ...checked(
      messageOf("feed-batch", { ...EXCHANGE, filterVersion: varint, result: feedResult }),
      isConsistent,
    ),
  },
};

/** Estimates the encoded size of a message. */
export function remoteMessageBytes(message: RemoteMessage): number {
  const row: Field<RemoteMessage> = REMOTE_ROWS[message.kind];
  return row.size?.(message) ?? 0;
}
