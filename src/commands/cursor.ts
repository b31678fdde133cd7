/**
 * Cursors for SCAN and LOCK.LIST, which iterate over all groups.
 *
 * Groups are normally scanned one after another. A cursor encodes the last row ID and the group as `row *
 * GROUPS_MAX + group`, so it is valid on every node and after a restart. It is 0 only at the start and the
 * end.
 *
 * Once slots have moved, a key could move to a group that was already scanned. All groups are then scanned
 * together, in row ID order. A moved key gets a higher row ID [M4], so it may be returned twice but is never
 * missed.
 */
import type { GroupId } from "../base/ids.ts";
import { GROUPS_MAX } from "../base/limits.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { LockListOperation } from "../machine/locks/lock-operation.ts";
import type { ScanOperation } from "../machine/operation.ts";
import * as errors from "./error-replies.ts";
import type { EveryGroupPlan, Plan } from "./plan.ts";
import { firstError } from "./plans.ts";
import type { ServerPort } from "./server-port.ts";

/** Groups a cursor can name. */
const CURSOR_GROUPS = BigInt(GROUPS_MAX);

/** A cursor over all groups is this and the row to go on after. */
const SIDE_BY_SIDE = 2n ** 52n;

const UINT64 = 2n ** 64n;

/** The reply to a cursor that this server never gave: an empty last page. */
export const END_OF_CURSOR: Reply = ["0", []];

/** Where to go on. */
export interface CursorPlace {
  /** Null for all. */
  readonly group: GroupId | null;
  /** The row to go on after; 0 to begin. */
  readonly row: number;
}

/** Reads a cursor of a cluster with so many groups; null for one that this server never gave. */
export function parseCursor(argument: string, groups: number): CursorPlace | ErrorReply | null {
  const cursor = parseUnsigned(argument);
  if (cursor === null) return errors.INVALID_CURSOR;
  if (cursor > SIDE_BY_SIDE && cursor < 2n * SIDE_BY_SIDE) {
    return { group: null, row: Number(cursor - SIDE_BY_SIDE) };
  }
  const group = Number(cursor % CURSOR_GROUPS);
  const row = cursor / CURSOR_GROUPS;
  if (group >= groups || row > BigInt(Number.MAX_SAFE_INTEGER)) return null;
  return { group, row: Number(row) };
}

/** The plan for one page, of an operation whose own cursor does not count. `server` is null in a script. */
export function planPage(
  operation: ScanOperation | LockListOperation,
  { group, row }: CursorPlace,
  server: Pick<ServerPort, "groups" | "slots"> | null,
): Plan {
  const own = { ...operation, cursor: row };
  const finish = (reply: Reply): Reply => finishPage(reply, group ?? 0, server?.groups ?? 1);
  if (server === null) return { kind: "group", group: 0, operation: own, finish };
  const sideBySide = (cursor: number): EveryGroupPlan => {
    const through = server.slots.pageEnd(operation.db, cursor, operation.count);
    // Groups may have more than this node has applied; one that stops early makes the keys of others come twice.
    const count = operation.count * (operation.kind === "scan" ? 2 : 1);
    return {
      kind: "every-group",
      operation: { ...operation, cursor, count, through },
      merge: mergePages,
    };
  };
  if (group === null) return sideBySide(row);
  return { kind: "group", group, operation: own, finish, afterMoves: () => sideBySide(0) };
}

function mergePages(replies: readonly Reply[]): Reply {
  const error = firstError(replies);
  if (error !== null) return error;
  const pages = replies as readonly (readonly [number, readonly Reply[]])[];
  const row = Math.min(...pages.map(([next]) => (next === 0 ? Infinity : next)));
  const cursor = row === Infinity ? "0" : String(SIDE_BY_SIDE + BigInt(row));
  return [cursor, pages.flatMap(([, items]) => items)];
}

/** From a group's `[next row or 0, items]` to the answer, whose cursor leads on to the next group. */
function finishPage(reply: Reply, group: GroupId, groups: number): Reply {
  if (!Array.isArray(reply)) return reply;
  const [next, items] = reply as readonly Reply[];
  const row = typeof next === "number" ? next : 0;
  if (row !== 0) return [String(BigInt(row) * CURSOR_GROUPS + BigInt(group)), items ?? []];
  return [group + 1 < groups ? String(group + 1) : "0", items ?? []];
}

/** As C's `strtoul` reads it, on which Redis relies: a sign wraps around, a zero byte ends it. */
function parseUnsigned(argument: string): bigint | null {
  const [text = ""] = argument.split("\0", 1);
  if (!/^[+-]?[0-9]*$/.test(text) || text.length > 40) return null;
  const digits = text.replace(/^[+-]/, "");
  if (digits === "") return text === "" ? 0n : null;
  const value = BigInt(digits);
  if (value >= UINT64) return null;
  return text.startsWith("-") ? (UINT64 - value) % UINT64 : value;
}
