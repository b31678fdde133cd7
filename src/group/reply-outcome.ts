/** What an error reply says about whether its operation was executed. */
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";

const AGAIN = ["UNKNOWN", "TRYAGAIN", "CLUSTERDOWN", "MISCONF"];

/** True when an answer does not tell that the operation was executed. */
export function mayHaveFailed(reply: Reply): boolean {
  if (!isError(reply)) return false;
  const [code = ""] = reply.text.split(" ", 1);
  return AGAIN.includes(code);
}

/** True when an answer says that nobody knows whether the operation was, or will be, executed. */
export function isUnknown(reply: Reply): boolean {
  return isError(reply) && reply.text.startsWith("UNKNOWN ");
}
