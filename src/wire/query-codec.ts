/** The encoding of queries and their results. Queries are encoded by position, so add new ones at the end. */
import { HASH_SLOTS } from "../base/slots/hash-slot.ts";
import { NAMESPACES } from "../base/slots/key-slots.ts";
import type { Field } from "../machine/operations/fields.ts";
import { db, flag, listOf, node, nullable, number, u32 } from "../machine/operations/fields.ts";
import { recordOf, unionOf } from "../machine/operations/record.ts";
import { checked, mapOf, reply, text, tupleOf, varint } from "./message-fields.ts";

const fronts = mapOf(db, mapOf(text, varint));

const keySlot = checked(varint, (slot) => slot < NAMESPACES * HASH_SLOTS);

const loadReport = recordOf({
  measuredMs: varint,
  requests: mapOf(keySlot, varint),
  stored: mapOf(keySlot, varint),
  links: listOf(tupleOf(keySlot, keySlot)),
  tangled: listOf(checked(varint, (namespace) => namespace < NAMESPACES)),
});

const range = checked(
  recordOf({ first: varint, last: varint }),
  ({ first, last }) => first <= last && last < HASH_SLOTS,
);

/** The arguments and the result of each query in `group/queries.ts`. */
const QUERIES = {
  hasScript: [tupleOf(text), flag],
  scriptBody: [tupleOf(text), nullable(text)],
  scriptShas: [tupleOf(), listOf(text)],
  sessions: [
    tupleOf(node),
    listOf(recordOf({ session: text, node, boot: varint, endsMs: number })),
  ],
  lockFronts: [tupleOf(), fronts],
  deadlockSuspects: [tupleOf(fronts), recordOf({ owners: listOf(text), waitsForOwnLock: flag })],
  waitEdges: [tupleOf(varint), reply],
  slotOfTicket: [tupleOf(varint), nullable(varint)],
  rowsAfter: [tupleOf(db, number, number), listOf(varint)],
  countKeys: [tupleOf(db, listOf(range)), recordOf({ keys: varint, withDeadline: varint })],
  randomKey: [tupleOf(db, listOf(range), u32), nullable(text)],
  load: [tupleOf(varint), nullable(loadReport)],
} as const;

type Queries = typeof QUERIES;

export type QueryCall = {
  [Name in keyof Queries]: {
    readonly name: Name;
    readonly args: ReturnType<Queries[Name][0]["read"]>;
  };
}[keyof Queries];

export type QueryAnswer = {
  [Name in keyof Queries]: {
    readonly name: Name;
    readonly result: ReturnType<Queries[Name][1]["read"]>;
  };
}[keyof Queries];

function byName(property: "args" | "result", position: 0 | 1): Field {
  const cases = Object.entries(QUERIES).map(([name, types]) => [
    name,
    { [property]: types[position] },
  ]);
  return unionOf("name", Object.fromEntries(cases));
}

export const queryCall = byName("args", 0) as Field<QueryCall>;

export const queryAnswer = byName("result", 1) as Field<QueryAnswer>;
