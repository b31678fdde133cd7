/** What `paxlock top` and `paxlock info` print about a contended lock. Its key must be in the notation of `escapedText`. */
import type { ContendedLockStats } from "../../admin/contended-lock.ts";
import { closedText, contentionText, warningText } from "../../admin/contended-lock.ts";
import { shellWord } from "../init/directory.ts";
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
  if (holder === null) return [];
  const option = typeof namespace === "string" ? ["--tenant", namespace] : ["--db", `${namespace}`];
  // A terminal may not show or copy the invisible characters that the notation leaves unchanged.
  const operand = key.replaceAll(/\p{C}/gu, (text) =>
    Buffer.from(text).toString("hex").replaceAll(/../g, "\\x$&"),
  );
  const words = [
    ...(namespace === 0 ? [] : option),
    ...["--token", holder.token],
    ...(operand.includes("\\") ? ["--escaped"] : []),
    ...(operand.startsWith("-") ? ["--", operand] : [operand]),
  ];
  return [`Once its work has stopped, run: paxlock break ${words.map(shellWord).join(" ")}`];
}
