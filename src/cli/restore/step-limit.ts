/** Restores a raised step limit with PAXOS.STEPLIMIT, which checks it against the new cluster's election timeout. */
import type { ClusterCopy } from "../../backup/copy.ts";
import { OPERATION_STEPS_MAX } from "../../base/limits.ts";
import { isErrorReply } from "../../resp/reply-parser.ts";
import type { ClusterClient } from "../connection/cluster-client.ts";
import { Unavailable } from "../output/complain.ts";

/** Never lowers the limit. Returns null, or a warning: the locks are worth restoring even without the limit. */
export async function restoreStepLimit(
  { documents }: ClusterCopy,
  client: ClusterClient,
): Promise<string | null> {
  const steps = Number(documents.get("step-limit") ?? 0);
  if (steps <= OPERATION_STEPS_MAX) return null;
  let reply = await client.attempt("PAXOS.STEPLIMIT");
  if (typeof reply === "number" && reply < steps)
    reply = await client.attempt("PAXOS.STEPLIMIT", String(steps));
  const warning = (reason: string): string =>
    `warning: the step limit was not restored (${reason}). Long scripts fail until you send PAXOS.STEPLIMIT ${steps}`;
  if (reply instanceof Unavailable) return warning(reply.message);
  return isErrorReply(reply) ? warning(reply.text) : null;
}
