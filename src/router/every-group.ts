/**
 * Operations for all groups. One that concerns all keys, such as FLUSHALL, must meet each slot once: a packet on its
 * way must not survive a flush. So it is sent when this node sees each slot in one group, and runs only in a group that
 * is still as seen. Where one is not, moves are paused for a moment and all groups are asked again.
 */
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { MOVED } from "../machine/error-replies.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { guarded } from "../machine/moves/guard.ts";
import { isWrite, needsGuard } from "../machine/operations/table.ts";
import { moveOperation } from "../machine/moves/move-steps.ts";
import type { Operation } from "../machine/operation.ts";
import { isMoved } from "../machine/results.ts";
import type { NodeContext } from "./node-context.ts";
import type { ReplySink } from "../group/request.ts";
import { IGNORE_REPLY } from "../group/request.ts";

/** Gets the answers in order of group, once. */
export interface GroupsSink extends Omit<ReplySink, "resolve"> {
  resolve(replies: readonly Reply[]): void;
}

interface Job {
  readonly operation: Operation;
  readonly sink: GroupsSink;
  readonly sinceTick: number;
  /** Of the last attempt, and the routes that it went by. */
  replies: readonly Reply[];
  version: number;
}

const PAUSE = moveOperation({ step: "pause" });

export class EveryGroup {
  readonly #context: NodeContext;
  readonly #waiting: Job[] = [];
  #pausedTick = -1;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  send(operation: Operation, sink: GroupsSink): void {
    const sinceTick = this.#context.tick;
    this.#attempt({ operation, sink, sinceTick, replies: [MOVED], version: -1 });
  }

  /** The routes have changed, or time has passed. */
  goOn(): void {
    for (const job of this.#waiting.splice(0)) {
      if (this.#context.tick - job.sinceTick < this.#context.requestTicks) this.#attempt(job);
      else job.sink.resolve(job.replies);
    }
  }

  stop(): void {
    for (const { sink, replies } of this.#waiting.splice(0)) sink.resolve(replies);
  }

  #attempt(job: Job): void {
    const { operation, sink } = job;
    const { groups, routes } = this.#context;
    const meetsSlots = needsGuard(operation) || operation.kind === "lock-session-attach";
    if (meetsSlots && (job.version === routes.version || (routes.hasMoved && !routes.isWhole))) {
      this.#wait(job);
      return;
    }
    job.version = routes.version;
    const replies = groups.map((): Reply => null);
    const way = isWrite(operation) ? "write" : "readBehindWrites";
    // A write must run in all groups or in none, so it continues when its client gives up.
    const context = { witness: sink.context?.witness ?? null };
    let missing = groups.length;
    for (const { id: group, machine } of groups) {
      const { version } = machine.ownership.facts;
      const own = meetsSlots && version !== 0 ? guarded(operation, { version }) : operation;
      this.#context[way](group, own, {
        context,
        isOvertaken: sink.isOvertaken,
        resolve: (reply) => {
          replies[group] = reply;
          missing -= 1;
          if (missing > 0) return;
          // A write that an earlier attempt has done in part must not be told as not done at all.
          if (way !== "write" || !replies.every(isError) || job.replies.every(isError))
            job.replies = replies;
          if (meetsSlots && replies.some(isMoved)) this.#attempt(job);
          else sink.resolve(job.replies);
        },
      });
    }
  }

  #wait(job: Job): void {
    this.#waiting.push(job);
    if (this.#pausedTick === this.#context.tick) return;
    this.#pausedTick = this.#context.tick;
    for (const { id, machine } of this.#context.groups) {
      if (machine.level >= FEATURES.moves) this.#context.write(id, PAUSE, IGNORE_REPLY);
    }
  }
}
