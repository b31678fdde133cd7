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

/** The number of groups that a cursor can encode. */
const CURSOR_GROUPS = BigInt(GROUPS_MAX);

/** A cursor that scans all groups in parallel is this offset plus the last row returned. */
const PARALLEL_CURSOR = 2n ** 52n;

const UINT64 = 2n ** 64n;

/** An empty last page: the reply to a cursor that this server cannot have issued. */
export const END_OF_CURSOR: Reply = ["0", []];

/** The position at which a scan continues. */
export interface CursorPlace {
  /** Null if all groups are scanned in parallel. */
  readonly group: GroupId | null;
  /** The scan continues after this row id. 0 starts at the beginning. */
  readonly row: number;
}

/** Decodes a cursor. Returns null if a cluster with this number of groups cannot have issued it. */
export function parseCursor(argument: string, groups: number): CursorPlace | ErrorReply | null {
  const cursor = parseUnsigned(argument);
  if (cursor === null) return errors.INVALID_CURSOR;
  if (cursor > PARALLEL_CURSOR && cursor < 2n * PARALLEL_CURSOR) {
    return { group: null, row: Number(cursor - PARALLEL_CURSOR) };
  }
  const group = Number(cursor % CURSOR_GROUPS);
  const row = cursor / CURSOR_GROUPS;
  if (group >= groups || row > BigInt(Number.MAX_SAFE_INTEGER)) return null;
  return { group, row: Number(row) };
}

/** Plans one page at the given position, ignoring `operation.cursor`. `server` is null in a script. */
export function planPage(
  operation: ScanOperation | LockListOperation,
  { group, row }: CursorPlace,
  server: Pick<ServerPort, "groups" | "slots"> | null,
): Plan {
  const own = { ...operation, cursor: row };
  const finish = (reply: Reply): Reply => finishPage(reply, group ?? 0, server?.groups ?? 1);
  if (server === null) return { kind: "group", group: 0, operation: own, finish };
  const inParallel = (cursor: number): EveryGroupPlan => ({
    kind: "every-group",
    operation: { ...operation, cursor },
    prepare: (send) => {
      // A leader may have more rows than the replica that was queried. Allow for some, because a group that fills
      // its page early moves the cursor back and makes other groups repeat keys.
      const count = operation.count * (operation.kind === "scan" ? 2 : 1);
      server.slots.pageEnd(operation.db, cursor, operation.count, (through) => {
        send({ ...operation, cursor, count, through });
      });
    },
    merge: mergePages,
  });
  if (group === null) return inParallel(row);
  return { kind: "group", group, operation: own, finish, afterMoves: () => inParallel(0) };
}

function mergePages(replies: readonly Reply[]): Reply {
  const error = firstError(replies);
  if (error !== null) return error;
  const pages = replies as readonly (readonly [number, readonly Reply[]])[];
  const row = Math.min(...pages.map(([next]) => (next === 0 ? Infinity : next)));
  const cursor = row === Infinity ? "0" : String(PARALLEL_CURSOR + BigInt(row));
  return [cursor, pages.flatMap(([, items]) => items)];
}

/** Converts a group's `[next row or 0, items]` into the reply. At the end of a group, the cursor moves to the next. */
function finishPage(reply: Reply, group: GroupId, groups: number): Reply {
  if (!Array.isArray(reply)) return reply;
  const [next, items] = reply as readonly Reply[];
  const row = typeof next === "number" ? next : 0;
  if (row !== 0) return [String(BigInt(row) * CURSOR_GROUPS + BigInt(group)), items ?? []];
  return [group + 1 < groups ? String(group + 1) : "0", items ?? []];
}

/** Parses like C's `strtoul`, which Redis uses: negative values wrap around, and a NUL byte ends the input. */
function parseUnsigned(argument: string): bigint | null {
  const [text = ""] = argument.split("\0", 1);
  if (!/^[+-]?[0-9]*$/.test(text) || text.length > 40) return null;
  const digits = text.replace(/^[+-]/, "");
  if (digits === "") return text === "" ? 0n : null;
  const value = BigInt(digits);
  if (value >= UINT64) return null;
  return text.startsWith("-") ? (UINT64 - value) % UINT64 : value;
}
