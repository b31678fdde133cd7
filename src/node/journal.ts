/** Marks the priority of output that goes to systemd's journal, which otherwise stores every line as information. */
import { fstatSync } from "node:fs";

/** The prefixes of sd-daemon(3), which the journal removes. */
const PREFIXES: Readonly<Record<string, string>> = { fatal: "<2>", error: "<3>", warn: "<4>" };

/** The variable alone proves nothing, because a child with redirected output inherits it. */
export function isJournal({ fd }: { readonly fd?: number }): boolean {
  const stream = process.env["JOURNAL_STREAM"];
  if (stream === undefined || fd === undefined) return false;
  const { dev, ino } = fstatSync(fd, { bigint: true });
  return stream === `${dev}:${ino}`;
}

export function withPriority(level: string, lines: string): string {
  return lines.replaceAll(/[^\n]+/g, `${PREFIXES[level] ?? ""}$&`);
}
