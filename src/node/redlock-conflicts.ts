/** Logs a warning when one name is locked through both the Redlock ports and the main port. */
import type { Clock } from "../base/ports.ts";
import { WarningThrottle } from "../base/warning-throttle.ts";
import type { EventSource } from "../group/subscriptions.ts";
import type { Logger } from "./log.ts";

export function logRedlockConflicts(
  events: EventSource,
  log: Pick<Logger, "warn">,
  clock: Pick<Clock, "monotonicMs">,
): void {
  const throttle = new WarningThrottle();
  events.subscribe({ kinds: ["redlock-conflict"], hostedOnly: true }, ([{ key }]) => {
    if (!throttle.allows(clock.monotonicMs())) return;
    log.warn(
      { key: Buffer.from(key, "latin1").toString() },
      "a lock may have two holders, because it was taken through both the Redlock ports and the main port, " +
        "which exclude each other only from feature level 17; finish the upgrade, or connect all clients of this lock to the same kind of port",
    );
  });
}
