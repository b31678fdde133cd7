/**
 * Puts the rows of a packet into a group that is in use.
 *
 * [M4] The group's tokens, row ids and versions of LOCK.WATCH are above those of the old group before it grants or
 *      answers anything. Times travel as what was left of them: a lease is longer by the move, never shorter.
 */
import { assert } from "../../base/assert.ts";
import type { Millis } from "../../base/ids.ts";
import { KeySlots } from "../../base/key-slots.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { fenceMovedVotes } from "../keyspace/redlock-votes.ts";
import { LockRestore } from "../locks/lock-restore.ts";
import { bindAllToLongest, mergeSession } from "../locks/sessions.ts";
import { ticketNumber } from "../locks/ticket-id.ts";
import { isRedlockDatabase } from "../namespace.ts";
import { removeTenant, tenantNames, writeTenant } from "../tenants.ts";
import type { Packet, PacketRow } from "./packet.ts";

/** Stamps are rounded down: without this, what is left of a lease could be shorter by a part of a millisecond. */
const ROUNDING_MS = 1;

export function importPacket(keyspace: Keyspace, packet: Packet): void {
  const { ownership } = keyspace;
  if (ownership.slots.size === 0 && ownership.group !== 0) replaceTenants(keyspace, packet);
  keyspace.advanceCountersPast(packet);
  const shiftMs = keyspace.nowMs - packet.nowMs + ROUNDING_MS;
  const rows = [...packet.rows].sort((a, b) => a.row - b.row);
  const firstVoteRow = rows.find(isVote)?.row ?? Infinity;
  const sessions = mergeSessions(keyspace, rows, shiftMs);
  const ids = newIds(keyspace, rows);
  const restore = new LockRestore(keyspace, null);
  for (const row of rows) {
    if (row.kind === "session") continue;
    const moved = translated(row, { ids, shiftMs, group: ownership.group });
    const fits =
      moved.kind === "string" || moved.kind === "content"
        ? keyspace.admit(moved)
        : restore.take(moved);
    assert(fits, "a group has nothing of a slot that it does not own");
  }
  assert(restore.finish() === null, "the rows of a packet fit together");
  bindAllToLongest(keyspace, sessions);
  fenceMovedVotes(keyspace, packet.voteFence, firstVoteRow);
  const { version, versionBase } = ownership.facts;
  ownership.change({
    version: version + 1,
    slots: ownership.slots.union(new KeySlots(packet.slots)).bounds,
    groups: packet.groups,
    versionBase: Math.max(versionBase, packet.lockVersion + 1 - keyspace.events.index),
  });
}

function isVote(row: PacketRow): boolean {
  const isKey = row.kind === "string" || row.kind === "content";
  return isKey && row.deadlineMs !== 0 && isRedlockDatabase(row.db);
}

/** A node that changes a tenant asks all groups that own slots, and may not know of others. */
function replaceTenants(keyspace: Keyspace, { tenants }: Packet): void {
  for (const name of tenantNames(keyspace)) removeTenant(keyspace, name);
  for (const [name, fields] of tenants) writeTenant(keyspace, name, new Map(fields));
}

/** The first row of a session has its end; further ones are further homes. Answers those that were known here. */
function mergeSessions(keyspace: Keyspace, rows: readonly PacketRow[], shiftMs: Millis): string[] {
  const ends = new Map<string, Millis>();
  const known: string[] = [];
  for (const row of rows) {
    if (row.kind !== "session") continue;
    const isKnown = keyspace.locks.sessions.find(row.session) !== null;
    if (isKnown && !ends.has(row.session)) known.push(row.session);
    const endsMs = ends.get(row.session) ?? shiftedEnd(row.endsMs, shiftMs);
    ends.set(row.session, endsMs);
    mergeSession(keyspace, row, endsMs);
  }
  return known;
}

/** New row ids in the order of the old ones, which is that of the queues: a place is a row id, too. */
function newIds({ locks }: Keyspace, rows: readonly PacketRow[]): ReadonlyMap<number, number> {
  const old = new Set<number>();
  for (const row of rows) {
    if (row.kind !== "session") old.add(row.row);
    if ("place" in row) old.add(row.place);
  }
  return new Map([...old].sort((a, b) => a - b).map((id) => [id, locks.ledger.nextRowId()]));
}

/** 0 stands for no end, so one that is long over in a group whose time has just begun is 1. */
function shiftedEnd(endsMs: Millis, shiftMs: Millis): Millis {
  return endsMs === 0 ? 0 : Math.max(1, endsMs + shiftMs);
}

type TranslatedField =
  | ("row" | "place" | "ticket" | "revoke" | "lastBreak")
  | `${"deadline" | "arrived" | "written" | "since" | "delayUntil"}Ms`;

/** A row with the ids and times of the new group. */
function translated(
  row: Exclude<PacketRow, { readonly kind: "session" }>,
  into: {
    readonly ids: ReadonlyMap<number, number>;
    readonly shiftMs: Millis;
    readonly group: number;
  },
): Exclude<PacketRow, { readonly kind: "session" }> {
  const { ids, shiftMs } = into;
  // The row is the caller's own, and a copy of each would double the pause.
  const own = row as Partial<Record<TranslatedField, unknown>>;
  own.row = ids.get(row.row);
  if ("place" in row) own.place = ids.get(row.place);
  if ("ticket" in row) own.ticket = ticketNumber(into.group, row.ticket);
  if ("deadlineMs" in row) own.deadlineMs = shiftedEnd(row.deadlineMs, shiftMs);
  if ("arrivedMs" in row) own.arrivedMs = row.arrivedMs + shiftMs;
  if ("writtenMs" in row) own.writtenMs = row.writtenMs + shiftMs;
  // The item of an exclusive holder has its times.
  const isOfItem = row.kind === "holder" && row.tokenCounter === 0;
  if ("sinceMs" in row && !isOfItem) own.sinceMs = row.sinceMs + shiftMs;
  if (row.kind === "lock") {
    const { delayUntilMs, revoke, lastBreak } = row;
    own.delayUntilMs = shiftedEnd(delayUntilMs, shiftMs);
    own.revoke = revoke && { ...revoke, atMs: revoke.atMs + shiftMs };
    own.lastBreak = lastBreak && { ...lastBreak, atMs: Math.max(0, lastBreak.atMs + shiftMs) };
  }
  return row;
}
