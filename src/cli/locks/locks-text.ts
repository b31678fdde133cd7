/** The output of `paxlock locks` and `paxlock info`: holders and waiters, as tables or as JSON. */
import {
  clientText as plainClientText,
  type ContendedLockStats,
} from "../../admin/contended-lock.ts";
import { formatDuration } from "../../base/format-duration.ts";
import type {
  LockHolder,
  LockInfo,
  LockIntervention,
  LockOptions,
  LockWaiter,
} from "../../client/requests/replies.ts";
import { table } from "../output/columns.ts";

/** A lock with its first waiters. */
export interface ShownLock extends LockInfo {
  readonly key: string;
  /** Set in a list, which can cover several databases. */
  readonly db?: number;
  readonly queue: readonly LockWaiter[];
  readonly contention?: ContendedLockStats;
}

/** Tables truncate user-supplied text to this length. */
const CELL_LENGTH_MAX = 48;

/** One row for each holder and waiter, under the key of their lock. */
export function locksText(
  locks: readonly ShownLock[],
  { limit, more }: { readonly limit: number; readonly more: boolean },
  where = "",
): string {
  if (locks.length === 0) return `No locks${where}.\n`;
  const first = locks.some(({ db = 0 }) => db !== 0) ? 0 : 1;
  const rows = locks.flatMap(lockRows).map((row) => row.slice(first));
  const head = [
    "db",
    "key",
    "mode",
    "who",
    "state",
    "token",
    "for",
    "left",
    "client",
    "data",
  ].slice(first);
  const waiting = locks.reduce((sum, { waiters }) => sum + waiters, 0);
  const count = `${plural(locks.length, "lock")}${where}, ${waiting} waiting`;
  return [...table(head, rows), "", more ? moreText(limit) : count, ""].join("\n");
}

/** Returns the notice for a truncated list of locks. */
export function moreText(limit: number): string {
  return `The first ${limit} locks; there are more: raise --limit, or use --match.`;
}

/** Formats a lock as one line of JSON. Tokens are strings, because many parsers round integers above 2^53. */
export function lockJson(lock: ShownLock | null): string {
  return `${JSON.stringify(lock, (_, value: unknown) => (typeof value === "bigint" ? String(value) : value))}\n`;
}

/** Returns a string that changes when the locks change, but not when only time passes. */
export function locksSignature(locks: readonly ShownLock[]): string {
  return JSON.stringify(
    locks.map(({ db, key, mode, holders, waiters, queue, revoke }) => [
      db,
      key,
      mode,
      waiters,
      revoke?.reason ?? null,
      holders.map(({ owner, token, holds }) => [owner, String(token), holds]),
      queue.map(({ owner, position }) => [owner, position]),
    ]),
  );
}

/** The details of one lock. `where` names its namespace, see `Coverage`. */
export function infoText(key: string, lock: ShownLock | null, where = ""): string {
  if (lock === null) return `${shown(key)} is free${where}: it has no holders and no waiters.\n`;
  const { holders, queue, waiters, revoke, lastBreak, delayMs } = lock;
  const lines = [`${shown(key)}${where}: ${modeText(lock)}`];
  if (holders.length === 0) lines.push("", "No holders.");
  else {
    const head = ["holder", "token", "holds", "for", "left", "client", "session", "data"];
    lines.push(
      "",
      ...table(
        head,
        holders.map((holder) => holderCells(lock, holder)),
      ),
    );
  }
  if (delayMs > 0) {
    lines.push(
      "",
      `Not granted for another ${formatDuration(delayMs)}: the last holder did not release it (lock delay).`,
    );
  }
  if (waiters > 0) {
    const head = ["waiter", "mode", "priority", "for", "left", "client", "ticket", "data"];
    lines.push("", ...table(head, queue.map(waiterCells)));
    if (queue.length < waiters) lines.push(`  and ${waiters - queue.length} more`);
  } else lines.push("", "No queued requests.");
  const only = revoke?.tokens === undefined ? "" : ` for token ${revoke.tokens.join(", ")}`;
  if (revoke !== null) lines.push("", interventionText(`It was revoked${only}`, revoke));
  if (lastBreak !== null) lines.push("", interventionText("It was broken", lastBreak));
  const options = optionTexts(lock.options);
  if (options.length > 0) lines.push("", `Options: ${options.join(", ")}.`);
  return `${lines.join("\n")}\n`;
}

/**
 * Formats user-supplied text for a table cell: truncated, and without control characters that a terminal would
 * interpret.
 */
export function shown(text: string): string {
  const clean = [...text].map((character) => (/\p{C}/u.test(character) ? "?" : character));
  if (clean.length > CELL_LENGTH_MAX) return `${clean.slice(0, CELL_LENGTH_MAX - 1).join("")}…`;
  return clean.length === 0 ? '""' : clean.join("");
}

function lockRows(lock: ShownLock): string[][] {
  const rows = [
    ...lock.holders.map((holder) => [
      shown(holder.owner),
      holder.holds === 1 ? "holds" : `holds ${holder.holds}×`,
      String(holder.token),
      formatDuration(holder.sinceMs),
      left(holder.remainingMs),
      clientText(holder),
      holder.data === "" ? "" : shown(holder.data),
    ]),
    ...lock.queue.map((waiter) => [
      shown(waiter.owner),
      `waits, ${waiter.position}.`,
      "",
      formatDuration(waiter.waitedMs),
      formatDuration(waiter.remainingMs),
      clientText(waiter),
      waiter.data === "" ? "" : shown(waiter.data),
    ]),
  ];
  const hidden = lock.waiters - lock.queue.length;
  if (hidden > 0) rows.push([`and ${hidden} more waiting`, "", "", "", "", "", ""]);
  if (rows.length === 0) rows.push(["nobody", "", "", "", "", "", ""]);
  return rows.map((row, index) =>
    index === 0
      ? [String(lock.db ?? 0), shown(lock.key), modeText(lock), ...row]
      : ["", "", "", ...row],
  );
}

function modeText({ mode, limit, holders }: LockInfo): string {
  if (mode !== "permits") return mode;
  return `permits ${holders.reduce((sum, { permits }) => sum + permits, 0)}/${limit}`;
}

function holderCells({ mode }: LockInfo, holder: LockHolder): string[] {
  const { owner, token, holds, permits, remainingMs, sinceMs, session, data } = holder;
  return [
    shown(owner),
    String(token),
    mode === "permits" ? plural(permits, "permit") : String(holds),
    formatDuration(sinceMs),
    left(remainingMs),
    clientText(holder) || "-",
    session === "" ? "-" : shown(session),
    data === "" ? "-" : shown(data),
  ];
}

function waiterCells(waiter: LockWaiter): string[] {
  const { position, owner, mode, priority, waitedMs, remainingMs } = waiter;
  const { ticket, data } = waiter;
  return [
    `${position}. ${shown(owner)}`,
    mode,
    String(priority),
    formatDuration(waitedMs),
    formatDuration(remainingMs),
    clientText(waiter) || "-",
    ticket === "" ? "-" : shown(ticket),
    data === "" ? "-" : shown(data),
  ];
}

/** Formats the lock options that are set. */
function optionTexts({ limit, policy, maxTtlMs, delayMs, maxWaiters }: LockOptions): string[] {
  return [
    ...(limit === 0 ? [] : [`limit ${limit}`]),
    ...(policy === "fifo" ? [] : ["by priority"]),
    ...(maxTtlMs === 0 ? [] : [`leases up to ${formatDuration(maxTtlMs)}`]),
    ...(delayMs === 0 ? [] : [`delay ${formatDuration(delayMs)}`]),
    ...(maxWaiters === 0 ? [] : [`up to ${plural(maxWaiters, "waiter")}`]),
  ];
}

function clientText(client: Pick<LockHolder, "address" | "clientName" | "user">): string {
  const { address, clientName, user } = client;
  return plainClientText({
    address: address && shown(address),
    clientName: clientName && shown(clientName),
    user: user && shown(user),
  });
}

function interventionText(what: string, intervention: LockIntervention): string {
  const { reason, agoMs, by, byClientName, byUser } = intervention;
  const who =
    by === "" ? "" : ` from ${clientText({ address: by, clientName: byClientName, user: byUser })}`;
  return `${what} ${formatDuration(agoMs)} ago${who}${reason === "" ? "" : `: ${shown(reason)}`}.`;
}

function left(remainingMs: number): string {
  return remainingMs < 0 ? "no expiry" : formatDuration(remainingMs);
}

export function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
