/** MOVED replies on the Cluster port, for clients that refresh their slot table only when they receive one. */
import { hashSlot } from "../../base/slots/hash-slot.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { findKeys } from "../command-keys.ts";
import * as errors from "../error-replies.ts";
import type { ServerPort } from "../server-port.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";

/** Returns the MOVED error for a command on the Cluster port, or null if this node should execute the command. */
export function redirection(
  spec: CommandSpec,
  args: readonly string[],
  session: Session,
  server: ServerPort,
): ErrorReply | null {
  if (!server.routes.redirects) return null;
  // A transaction must stay on its connection, and a command without a reply would be lost silently.
  const isTransaction = session.transaction !== null || session.watched !== null;
  if (isTransaction || spec.name === "watch" || session.replyMode !== "on") return null;
  const [slot, ...others] = (findKeys(spec, args) ?? []).map(({ key }) => hashSlot(key));
  if (slot === undefined || others.some((other) => other !== slot)) return null;
  const target = server.routes.redirectTarget(session.db, slot);
  return target === null ? null : errors.moved(slot, target.host, target.ports.get("cluster") ?? 0);
}
