/** Raises the groups to a feature level on request. An idle group would otherwise wait for its next log entry. */
import type { GroupId } from "../base/ids.ts";
import type { ErrorReply } from "../base/reply.ts";
import * as errors from "../group/error-replies.ts";
import type { Group } from "../group/group.ts";
import { NO_OP } from "../group/no-op.ts";
import type { NodeContext } from "../router/node-context.ts";

export class FeatureLevels {
  readonly #context: NodeContext;
  /** The groups whose no-op has no reply yet. */
  readonly #writing = new Set<GroupId>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Writes a no-op to each group below `level`. Call this repeatedly, until it returns true because none is left. */
  raise(groups: readonly Group[], level: number): boolean {
    const behind = groups.filter(({ summary }) => summary.level < level);
    for (const group of behind.filter(({ id }) => !this.#writing.has(id))) {
      this.#writing.add(group.id);
      group.write(NO_OP, { resolve: () => void this.#writing.delete(group.id) });
    }
    return behind.length === 0;
  }

  /** Returns the reason why group 0 cannot reach the `level` that `subject` needs, or null. */
  levelError(subject: string, level: number): ErrorReply | null {
    const { self, members, outbound, catalog } = this.#context;
    if (this.#context.group(0).summary.level >= level) return null;
    const isPinned =
      catalog.supportedLevel < level ||
      members.some(({ id }) => id !== self && outbound.featureLevelOf(id) < level);
    return (
      this.#releaseError(subject, level) ?? (isPinned ? errors.levelPinned(subject, level) : null)
    );
  }

  /** Returns the reason why the upgrade to this node's release cannot be confirmed now, or null. */
  confirmationError(): ErrorReply | null {
    const level = this.#context.catalog.releaseLevel;
    if (this.#context.group(0).summary.level >= level) return null;
    return this.#releaseError("PAXOS.UPGRADE", level);
  }

  #releaseError(subject: string, level: number): ErrorReply | null {
    const { self, members, outbound } = this.#context;
    for (const { id } of members.filter((member) => member.id !== self)) {
      // A node that is down may be in the middle of a rollback.
      if (!outbound.isConnected(id)) return errors.releaseUnknown(subject, id);
      if (outbound.releaseLevelOf(id) < level) return errors.releaseTooOld(subject, id, level);
    }
    return null;
  }
}
