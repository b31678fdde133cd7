/** Raises the feature level of idle groups. A level rises only with a log entry, so they get a no-op. */
import type { ErrorReply, Reply } from "../base/reply.ts";
import { OK } from "../base/reply.ts";
import * as errors from "../admin/errors.ts";
import type { Group } from "../group/group.ts";
import { NO_OP } from "../group/no-op.ts";
import { LEAST_FEATURE_LEVEL } from "../machine/feature-level.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { AdminRequest } from "./admin-request.ts";
import { forwardToLeader, isMember, markStarted } from "./admin-request.ts";
import type { Task } from "./task.ts";
import { nextTick } from "./task.ts";
import { WriteGuard } from "./write-guard.ts";

export class FeatureLevels {
  readonly #context: NodeContext;
  readonly #guard = new WriteGuard();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Raises the groups that this node leads to the level that all nodes allow. Call this periodically. */
  run(): void {
    const { self, members, groups, outbound, catalog } = this.#context;
    const { supportedLevel } = catalog;
    for (const group of groups) {
      if (group.hosted?.leads !== true || group.summary.level >= supportedLevel) continue;
      const peers = [...members, ...group.summary.members].filter(({ id }) => id !== self);
      const level = Math.min(supportedLevel, ...peers.map(({ id }) => outbound.featureLevelOf(id)));
      // The minimum level means that a peer has not announced its release yet.
      if (level > LEAST_FEATURE_LEVEL) this.raise([group], level);
    }
  }

  /** Writes a no-op to each group below `level`. Call this repeatedly, until it returns true because none is left. */
  raise(groups: readonly Group[], level: number): boolean {
    const behind = groups.filter(({ summary }) => summary.level < level);
    for (const group of behind) this.#guard.writeIfIdle(group, NO_OP);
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

  /** Runs PAXOS.UPGRADE. The leader of group 0 logs the new level there, which lets the other groups follow. */
  *confirmUpgrade(request: AdminRequest): Task<Reply> {
    const context = this.#context;
    const { groups, outbound } = context;
    const { releaseLevel } = context.catalog;
    const group = context.group(0);
    for (; ; yield* nextTick()) {
      if (!isMember(context, context.self)) return errors.NO_MEMBER;
      if (group.summary.level < releaseLevel) {
        const error = request.isStarted ? null : this.#releaseError("PAXOS.UPGRADE", releaseLevel);
        if (error !== null) return error;
        if (group.hosted?.isLeader !== true) {
          forwardToLeader(context, request, group);
          continue;
        }
        outbound.pin.release(releaseLevel);
      }
      if (this.raise(groups, releaseLevel)) return OK;
      markStarted(context, request, group);
    }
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
