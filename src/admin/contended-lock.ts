/** A contended lock in the reply of LOCK.STATS, and its explanation for `paxlock top`, `paxlock info` and the dashboard. */
import { formatDuration } from "../base/format-duration.ts";
import { IMPORT_CLIENT_NAME } from "../base/identity/client-identity.ts";
import type { ValueOf } from "./record.ts";
import { integer, millis, nullable, record, required, text, word } from "./record.ts";

const HOLDER = record({
  token: required(text),
  address: text,
  clientName: text,
  user: text,
  heldMs: millis,
  /** Null without a lease. */
  remainingMs: nullable(millis),
  /** Null unless the holder's connection is known to have closed since the last renewal. */
  closedAgoMs: nullable(millis),
  /** The other holders that a break would also remove. */
  sharers: integer,
});

export const CONTENDED_LOCK = record({
  key: required(text),
  warning: nullable(word<"stuck" | "hot">()),
  /** During the present hold. */
  refused: integer,
  refusedLastMinute: integer,
  releasedLastMinute: integer,
  waiters: integer,
  usualHoldMs: nullable(millis),
  /** The oldest holder. Null if the lock is free, or the user may not run LOCK.INFO. */
  holder: nullable(HOLDER),
});

export type ContendedLockStats = ValueOf<typeof CONTENDED_LOCK>;

type Client = Pick<ValueOf<typeof HOLDER>, "address" | "clientName" | "user">;

const time = (ms: number): string => formatDuration(ms, "coarse");

const counted = (count: number, noun: string): string =>
  `${count} ${noun}${count === 1 ? "" : "s"}`;

/** Formats a client as `10.0.0.7:51234 (billing-1, user alice)`, without the default user. Empty if it is unknown. */
export function clientText({ address, clientName, user }: Client): string {
  if (clientName === IMPORT_CLIENT_NAME) return "a client of Redis (imported)";
  const names = [clientName, user === "" || user === "default" ? "" : `user ${user}`];
  const known = names.filter((name) => name !== "").join(", ");
  return address === "" || known === "" ? address : `${address} (${known})`;
}

/** Says how requests for the lock fail. Returns null if none do. */
export function contentionText(lock: ContendedLockStats): string | null {
  const { warning, refused, refusedLastMinute, releasedLastMinute, waiters } = lock;
  const parts = [];
  if (warning === "hot" || refusedLastMinute > refused) {
    const releases = counted(releasedLastMinute, "release");
    parts.push(`${counted(refusedLastMinute, "refusal")} and ${releases} in the last minute`);
  } else if (refused > 0) parts.push(`${counted(refused, "refusal")} during this hold`);
  if (waiters > 0) parts.push(counted(waiters, "waiter"));
  return parts.length === 0 ? null : parts.join(", ");
}

/** Returns the sentences that follow the lock's name and "is stuck" or "is hot". */
export function warningText(lock: ContendedLockStats): string[] {
  const { warning, holder, usualHoldMs } = lock;
  const sentences = [`${contentionText(lock) ?? "no refusals"}.`];
  const client = (holder && clientText(holder)) || "an unknown client";
  if (warning === "hot") {
    if (holder !== null) sentences.push(`Its latest holder is ${client}.`);
    return [...sentences, "Shorten the work under this lock, or use more specific locks."];
  }
  if (holder === null) return sentences;
  const usual =
    usualHoldMs === null ? "" : `, and 99% of the holds take at most ${time(usualHoldMs)}`;
  const { heldMs, remainingMs, closedAgoMs } = holder;
  return [
    ...sentences,
    `It has been held by ${client} for ${time(heldMs)}${usual}.`,
    ...(closedAgoMs === null ? [] : [closedText(closedAgoMs)]),
    remainingMs === null ? "It has no lease." : `Its lease ends in ${time(remainingMs)}.`,
  ];
}

export function closedText(agoMs: number): string {
  return `The holder's connection closed ${time(agoMs)} ago.`;
}
