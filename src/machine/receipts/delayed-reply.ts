/** [S7] Shortens the remaining time in a stored reply by the time since its command ran. */
import type { Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import type { Operation } from "../operation.ts";

/** The reply of a script is unchanged, because its meaning is not known. */
export function afterDelay(operation: Operation, reply: Reply, delayMs: Millis): Reply {
  if (delayMs <= 0) return reply;
  if (operation.kind === "guard") return afterDelay(operation.operation, reply, delayMs);
  if (operation.kind === "ttl" && !operation.absolute) {
    return shortened(reply, operation.unit === "ms" ? delayMs : Math.ceil(delayMs / 1000));
  }
  if (!Array.isArray(reply)) {
    return operation.kind.startsWith("lock-") ? withShorterFields(reply, delayMs) : reply;
  }
  const items = reply as readonly Reply[];
  if (operation.kind === "transaction") {
    return items.map((item, at) => {
      const part = operation.operations[at];
      return part === undefined ? item : afterDelay(part, item, delayMs);
    });
  }
  const { kind } = operation;
  const isGrant = kind === "lock-acquire" || kind === "lock-acquire-all" || kind === "lock-renew";
  return isGrant ? items.map((item, at) => (at === 1 ? shortened(item, delayMs) : item)) : reply;
}

/** Handles the description of a ticket or lock, which may list holders. */
function withShorterFields(reply: Reply, delayMs: Millis): Reply {
  if (typeof reply !== "object" || reply === null) return reply;
  if (!("kind" in reply)) return reply.map((item) => withShorterFields(item, delayMs));
  if (reply.kind !== "map") return reply;
  const entries = reply.entries.map(([field, value]): [Reply, Reply] => [
    field,
    field === "remaining-ms" ? shortened(value, delayMs) : withShorterFields(value, delayMs),
  ]);
  return { ...reply, entries };
}

/** A negative time means that there is no lease. */
function shortened(time: Reply, by: number): Reply {
  return typeof time === "number" && time > 0 ? Math.max(0, time - by) : time;
}
