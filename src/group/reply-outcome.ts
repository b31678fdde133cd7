/** Decides from the cause of an error whether its operation was executed. */
import type { Reply } from "../base/reply.ts";
import { causeOf } from "../base/reply.ts";

/** True if the operation was rejected for a temporary reason, or if its outcome is unknown. */
export function mayHaveFailed(reply: Reply): boolean {
  const type = causeOf(reply)?.type;
  return type === "transient" || type === "moved" || type === "unknown-outcome";
}

/** True if the operation may have taken effect, or may still do so. */
export function isUnknown(reply: Reply): boolean {
  return causeOf(reply)?.type === "unknown-outcome";
}
