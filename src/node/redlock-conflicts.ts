/** Logs a warning when one name is locked through both the Redlock ports and the main port. */
import type { Clock } from "../base/ports.ts";
import type { EventSource } from "../group/subscriptions.ts";
import type { Logger } from "./log.ts";

/** Misconfigured clients cause a conflict with every grant, so the warning is repeated at most this often. */
const WARNING_INTERVAL_MS = 60_000;

export function logRedlockConflicts(
  events: EventSource,
  log: Pick<Logger, "warn">,
  clock: Pick<Clock, "monotonicMs">,
): void {
  let warnedMs = -Infinity;
  events.subscribe({ kinds: ["redlock-conflict"], hostedOnly: true }, ([{ key }]) => {
    const nowMs = clock.monotonicMs();
    if (nowMs - warnedMs < WARNING_INTERVAL_MS) return;
    warnedMs = nowMs;
    log.warn(
      { key: Buffer.from(key, "latin1").toString() },
      "a lock may have two holders, because it was taken through both the Redlock ports and the main port, " +
        "which do not exclude each other; connect all clients of this lock to the same kind of port",
    );
  });
}
