/** What `paxlock top` and `paxlock info` print about a contended lock. */
import type { ContendedLockStats } from "../../admin/contended-lock.ts";
import { closedText, contentionText, warningText } from "../../admin/contended-lock.ts";
import { shellWord } from "../init/directory.ts";
import { plural } from "./locks-text.ts";
import type { Namespace } from "./namespaces.ts";

/** Explains the warning of a lock, which the first line calls `name`. */
export function warningLines(
  lock: ContendedLockStats,
  name: string,
  namespace: Namespace,
): string[] {
  const [first, ...more] = warningText(lock);
  const advice = lock.warning === "stuck" ? breakAdvice(lock, namespace) : [];
  return [`${name} is ${lock.warning}: ${first}`, ...more, ...advice];
}

/** Returns the paragraph that follows the holders and waiters in `paxlock info`, or an empty string. */
export function contentionNotes(lock: ContendedLockStats | null, namespace: Namespace): string {
  if (lock === null) return "";
  const refusals = contentionText({ ...lock, waiters: 0 });
  const closedAgoMs = lock.holder?.closedAgoMs ?? null;
  const lines =
    lock.warning === null
      ? [
          ...(refusals === null ? [] : [`${refusals}.`]),
          ...(closedAgoMs === null
            ? []
            : [closedText(closedAgoMs), ...breakAdvice(lock, namespace)]),
        ]
      : warningLines(lock, "This lock", namespace);
  return lines.length === 0 ? "" : `\n${lines.join("\n").replaceAll(/[^\P{C}\n]/gu, "?")}\n`;
}

function breakAdvice({ key, holder }: ContendedLockStats, namespace: Namespace): string[] {
  // A backslash may be the notation for a byte that no command line can contain.
  if (holder === null || /[\\\p{C}]/u.test(key)) return [];
  if (holder.sharers > 0)
    return [`A break would also take it from ${plural(holder.sharers, "other holder")}.`];
  const option = typeof namespace === "string" ? ["--tenant", namespace] : ["--db", `${namespace}`];
  const words = [
    ...(namespace === 0 ? [] : option),
    ...["--token", holder.token],
    ...(key.startsWith("-") ? ["--", key] : [key]),
  ];
  return [`Once its work has stopped, run: paxlock break ${words.map(shellWord).join(" ")}`];
}
