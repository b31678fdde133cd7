/**
 * Gives a request one deadline, however often its stream switches. Each node's own timeout starts when the request
 * arrives there, so a series of switches would otherwise postpone the reply without limit.
 */
import type { Millis, WallMillis } from "../../base/ids.ts";
import type { Scheduler } from "../../base/ports.ts";
import { hasTrait } from "../../commands/traits.ts";
import { UNDECIDED_IN_TIME } from "../../group/error-replies.ts";
import type { Connection } from "../connections/connection.ts";
import { RESENT_TOO_LATE } from "../error-replies.ts";

/** Even an overdue request gets this long, so that a working node returns its real result. */
const LAST_ATTEMPT_MS: Millis = 500;

export interface DeadlineHost {
  readonly scheduler: Scheduler;
  readonly requestTimeoutMs: Millis;
  stampMs(): WallMillis;
}

export class ResendDeadline {
  readonly #host: DeadlineHost;
  readonly #waitedMs: Millis;
  #isUsed = false;
  #cancel: (() => void) | null = null;

  /** `waitedMs` is the time since the stream's last reply, on earlier links. */
  constructor(host: DeadlineHost, waitedMs: Millis) {
    this.#host = host;
    this.#waitedMs = waitedMs;
  }

  /** Call this before a resent command runs. Only the first one counts. */
  start(connection: Connection, stamp: WallMillis): void {
    if (this.#isUsed) return;
    this.#isUsed = true;
    const host = this.#host;
    // The time behind an earlier command does not count, and neither does the time until the command was complete.
    const spentMs = Math.max(0, Math.min(this.#waitedMs, host.stampMs() - stamp));
    const leftMs = Math.max(host.requestTimeoutMs - spentMs, LAST_ATTEMPT_MS);
    this.#cancel = host.scheduler.after(leftMs, () => expire(connection));
  }

  /** Call this when a command is answered, because the later ones are then making progress, and when the stream ends. */
  stop(): void {
    this.#isUsed = true;
    this.#cancel?.();
    this.#cancel = null;
  }
}

function expire(connection: Connection): void {
  for (const pending of connection.unanswered()) {
    const command = pending.command?.command ?? null;
    if (pending.name?.isResent !== true || command === null) continue;
    // A wait has a deadline of its own, and a login would still take effect after its error.
    if (pending === connection.input.blocked || hasTrait(command.spec, "redirects")) continue;
    pending.expire(command.mayWrite ? UNDECIDED_IN_TIME : RESENT_TOO_LATE);
  }
}
