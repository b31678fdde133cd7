/** Detects values of `--history-keep` that could delete the history by mistake. */
import { minutesOrMonths, parseDuration } from "./quantities.ts";

const DAY_SECONDS = 86_400;

const CONFIRMATION = "--history-allow-short-keep yes";

/** Returns why a valid retention period must not be applied and how to confirm it, or null if it may be applied. */
export function retentionDoubt(text: string, allowsShort: boolean): string | null {
  const seconds = parseDuration(text, "seconds") ?? 0;
  if (seconds === 0) return null;
  const isShort = seconds < DAY_SECONDS;
  const confirm = isShort && !allowsShort ? ` with ${CONFIRMATION}` : "";
  const amount = minutesOrMonths(text)?.amount;
  if (amount !== undefined) {
    return `could mean months or minutes, so no history is deleted; write ${amount}mo, or ${amount}min${confirm}`;
  }
  if (isShort && /^\d+$/.test(text)) {
    return `has no unit, so no history is deleted; write ${text}d, or ${text}s${confirm}`;
  }
  return confirm === ""
    ? null
    : `is less than a day, so no history is deleted; confirm it${confirm}`;
}
