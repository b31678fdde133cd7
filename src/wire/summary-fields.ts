/** The fields of a `GroupSummary` that a leader sends as they are. The receiver derives the others. */
import type { ValuesOf } from "../machine/operations/fields.ts";
import { db, flag, listOf, node, number } from "../machine/operations/fields.ts";
import { recordOf } from "../machine/operations/record.ts";
import { checked, text, varint } from "./message-fields.ts";

export const SUMMARY_FIELDS = {
  ballot: varint,
  leaseMs: number,
  members: listOf(recordOf({ id: checked(node, (id) => id !== 0), address: text, voter: flag })),
  clusterNodes: listOf(node),
  refusesWrites: flag,
  level: varint,
  chosenIndex: varint,
  appliedIndex: varint,
  nowMs: number,
  lockVersion: varint,
  stateBytes: number,
  entryBytesMax: number,
  waiterCount: varint,
  deadlockLook: varint,
  expiredKeys: varint,
  keyspaceHits: varint,
  keyspaceMisses: varint,
};

/** The names of the fields that a summary message copies from a `GroupSummary`. */
export const FIGURE_NAMES = Object.keys(SUMMARY_FIELDS) as (keyof typeof SUMMARY_FIELDS)[];

export type SummaryFigures = ValuesOf<typeof SUMMARY_FIELDS>;

export const databaseCounts = recordOf({
  db,
  keys: varint,
  withDeadline: varint,
  averageTtlMs: number,
  bytes: number,
  waiters: varint,
});

export type DatabaseCounts = ReturnType<typeof databaseCounts.read>;
