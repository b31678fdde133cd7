/** The RESP server's counters, since startup or the last CONFIG RESETSTAT. */
import type { ErrorReply } from "../../base/reply.ts";
import { WRONG_PASS } from "../../commands/error-replies.ts";
import type { Session } from "../../commands/session.ts";
import { tenantOf } from "../../machine/namespace.ts";
import { RecentErrors } from "./recent-errors.ts";

export class Counters {
  connectionsReceived = 0;
  connectionsRejected = 0;
  commandsProcessed = 0;
  inputBytes = 0;
  outputBytes = 0;
  errorReplies = 0;
  streamsResumed = 0;
  /** See `server/connections/request-failure.ts`. A reset keeps it, so that no command can hide a bug. */
  internalErrors = 0;
  readonly recentErrors = new RecentErrors();

  countError(error: ErrorReply, { db, refusedLoginDb = 0 }: Session): void {
    this.errorReplies += 1;
    this.recentErrors.add(error.text, error === WRONG_PASS ? refusedLoginDb : tenantOf(db));
  }

  reset(): void {
    this.connectionsReceived = 0;
    this.connectionsRejected = 0;
    this.commandsProcessed = 0;
    this.inputBytes = 0;
    this.outputBytes = 0;
    this.errorReplies = 0;
    this.streamsResumed = 0;
  }
}
