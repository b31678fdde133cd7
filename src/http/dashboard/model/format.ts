/** Formats numbers, times and users' text for display. Times are in the browser's time zone. */
import { formatDuration } from "../../../base/format-duration.ts";
import type { HistoryClient } from "../../../base/history-sink.ts";
import type { Client, LockName } from "./responses.ts";

export const ZONE = Intl.DateTimeFormat().resolvedOptions().timeZone;

const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumFractionDigits: 1 });
const LONG = /^(.{60}).{20,}(.{20})$/su;

export function count(value: number): string {
  return Math.round(value).toLocaleString("en");
}

export function compact(value: number): string {
  return COMPACT.format(value);
}

export function plural(value: number, noun: string): string {
  return `${count(value)} ${noun}${value === 1 ? "" : "s"}`;
}

export function bytes(value: number): string {
  const units = ["B", "KB", "MB", "GB", "TB"];
  const power = Math.max(0, Math.min(units.length - 1, Math.floor(Math.log2(value) / 10)));
  const scaled = value / 1024 ** power;
  return `${Number(scaled.toFixed(scaled < 100 ? 1 : 0))} ${units[power] ?? ""}`;
}

export function duration(ms: number): string {
  return formatDuration(ms, "coarse");
}

/** Like {@link duration}, with tenths of a millisecond. */
export function latency(ms: number): string {
  return ms < 10 ? `${Number(ms.toFixed(1))} ms` : duration(ms);
}

/** A remaining time, where a negative number means that there is no deadline. */
export function remaining(ms: number): string {
  return ms < 0 ? "never" : duration(ms);
}

const pad = (value: number, digits = 2): string => String(value).padStart(digits, "0");

export function day(ms: number): string {
  const date = new Date(ms);
  return `${date.getFullYear()}-${pad(date.getMonth() + 1)}-${pad(date.getDate())}`;
}

export function clock(ms: number): string {
  const date = new Date(ms);
  return `${pad(date.getHours())}:${pad(date.getMinutes())}:${pad(date.getSeconds())}`;
}

/** The time with milliseconds, and with its date unless that is today. */
export function instant(ms: number): string {
  const date = day(ms) === day(Date.now()) ? "" : `${day(ms)} `;
  return `${date}${clock(ms)}.${pad(new Date(ms).getMilliseconds(), 3)}`;
}

/** Writes invisible characters as the server writes other bytes, so that different names look different. */
export function visible(text: string): string {
  return text.replace(/[\p{C}\p{Zl}\p{Zp}]|(?! )\p{Zs}|^ | $/gu, (character) =>
    [...new TextEncoder().encode(character)]
      .map((byte) => `\\x${byte.toString(16).padStart(2, "0")}`)
      .join(""),
  );
}

export function isLong(text: string): boolean {
  return LONG.test(text);
}

/** Keys can have 64 KB, and owners more. A long text keeps its beginning and its end. */
export function brief(text: string): string {
  if (text === "") return "(empty)";
  const [, start, end = ""] = LONG.exec(text) ?? [];
  return visible(start === undefined ? text : `${start} … ${end}`);
}

export function lockText({ tenant, db, key }: LockName): string {
  const inDb = db === 0 ? "" : ` in database ${db}`;
  return `${brief(key)}${tenant === "" ? inDb : ` of tenant ${tenant}`}`;
}

export function clientText({ address, clientName = "", user = "" }: Client): string {
  const parts = [clientName, address, user === "" || user === "default" ? "" : `user ${user}`];
  return parts
    .filter((part) => part !== "")
    .map(brief)
    .join(" · ");
}

export function pastClientText(client: HistoryClient | null): string {
  return client === null ? "" : clientText({ ...client, clientName: client.name });
}

export function sentence(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1);
}
