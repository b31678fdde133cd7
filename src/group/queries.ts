/**
 * Queries return the parts of a group's state that are too large for its summary: see `Group.query`.
 *
 * To add a query, declare it here, implement it in `replica/applied-state.ts`, and give its encoding in
 * `wire/query-codec.ts`.
 */
import type { SlotRange } from "../base/slots/hash-slot.ts";
import type { NodeId } from "../base/ids.ts";
import type { KeySlot } from "../base/slots/key-slots.ts";
import type { Reply } from "../base/reply.ts";
import type { SessionView } from "../machine/locks/lock-views.ts";
import type { LoadReport } from "./load-report.ts";
import type { FrontCounts, Suspects } from "./wait-suspects.ts";

export interface GroupQueries {
  /** Checks whether the script is cached, in which case an EVAL need not carry its body. */
  hasScript(sha: string): boolean;
  scriptBody(sha: string): string | null;
  scriptShas(): readonly string[];
  /** Lists the sessions of a node that hold or wait for a lock. For node 0, lists each session once per node it has used. */
  sessions(node: NodeId): readonly SessionView[];
  /**
   * Counts the contended locks that each owner holds or is next in line for. This is step 1 of
   * `wait-suspects.ts`.
   */
  lockFronts(): FrontCounts;
  /**
   * Lists the owners that may be in a deadlock, given the merged `lockFronts` of all groups; see
   * `wait-suspects.ts`.
   */
  deadlockSuspects(fronts: FrontCounts): Suspects;
  /** Returns the wait-for edges, encoded like the reply to `lock-edges`. */
  waitEdges(count: number): Reply;
  /** Returns the hash slot of a ticket, or null if the group does not have the ticket. */
  slotOfTicket(ticket: number): KeySlot | null;
  /** Returns the row numbers of the next `count` keys and the next `count` locks, from which SCAN picks a page end. */
  rowsAfter(db: number, cursor: number, count: number): readonly number[];
  countKeys(
    db: number,
    ranges: readonly SlotRange[],
  ): { readonly keys: number; readonly withDeadline: number };
  /** Picks a key in the ranges by a 32-bit random number. Returns null if they hold no key. */
  randomKey(db: number, ranges: readonly SlotRange[], random: number): string | null;
  /** Returns the load of the last `windowMs`, and starts measuring it. Only the leader can: others return null. */
  load(windowMs: number): LoadReport | null;
}

export type QueryName = keyof GroupQueries;
export type QueryArguments<Name extends QueryName> = Parameters<GroupQueries[Name]>;
export type QueryResult<Name extends QueryName> = ReturnType<GroupQueries[Name]>;

/** Runs a query that is given as data. */
export function runQuery<Name extends QueryName>(
  queries: GroupQueries,
  name: Name,
  args: QueryArguments<Name>,
): QueryResult<Name> {
  return Reflect.apply(queries[name], queries, args) as QueryResult<Name>;
}
