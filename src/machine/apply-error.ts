/** The error that stops a node when applying a log entry throws. It names the entry for the operator. */
import { BugError } from "../base/assert.ts";
import type { GroupId, LogIndex } from "../base/ids.ts";

/** The entry may be partly applied, so the state machine must not be used again. */
export class ApplyError extends BugError {
  readonly group: GroupId;
  readonly index: LogIndex;

  /** `step` names the failed operation without its arguments, which may be secret. */
  constructor(group: GroupId, index: LogIndex, step: string, cause: unknown) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    super(`cannot apply log index ${index} of group ${group}, ${step}: ${reason}`, { cause });
    this.group = group;
    this.index = index;
  }
}
