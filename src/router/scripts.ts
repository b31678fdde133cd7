/**
 * Which scripts this node can tell the body of: those its groups have, and those on their way.
 *
 * A pipeline may say SCRIPT FLUSH, SCRIPT LOAD, EVALSHA in one breath. What EVALSHA finds must follow
 * the order of the pipeline, although none of the three has passed through the log.
 */
import type { GroupId } from "../base/ids.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { Operation } from "../machine/operation.ts";
import type { ReplySink } from "../group/request.ts";
import { wrapSink } from "../group/request.ts";
import type { NodeContext } from "./node-context.ts";

/** A script whose loading is on its way. */
interface LoadingScript {
  readonly body: string;
  /** Writes that carry it and are not applied. */
  writes: number;
}

export class Scripts {
  readonly #context: NodeContext;
  /** By hash: those that were dispatched after the last flush. */
  readonly #loading = new Map<string, LoadingScript>();
  /** While flushes are on their way, what groups have applied says nothing about what comes behind them. */
  #flushes = 0;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** How many different scripts are cached. */
  get count(): number {
    return new Set(this.#context.groups.flatMap(({ machine }) => [...machine.scriptShas()])).size;
  }

  /** True when the group has applied the script and nothing on its way takes it away. */
  groupHas(group: GroupId, sha: string): boolean {
    return this.#flushes === 0 && this.#context.group(group).machine.hasScript(sha);
  }

  /** True when EVALSHA may go to another node without the body: NOSCRIPT from there is right, and final. */
  leaderHas(group: GroupId, sha: string): boolean {
    const { isLeader, machine } = this.#context.group(group);
    return !isLeader && machine.level >= FEATURES.keptNoScript && this.groupHas(group, sha);
  }

  /**
   * The body of a script that any group has, or is about to have by what was dispatched so far. While
   * a SCRIPT FLUSH is on its way, only what was dispatched behind it is known.
   */
  body(sha: string): string | null {
    const loading = this.#loading.get(sha)?.body ?? null;
    if (loading !== null || this.#flushes > 0) return loading;
    for (const group of this.#context.groups) {
      const body = group.machine.scriptBody(sha);
      if (body !== null) return body;
    }
    return null;
  }

  /** Wraps the sinks of the rare operations that change which scripts are known. */
  track(group: GroupId, operation: Operation, sink: ReplySink): ReplySink {
    if (operation.kind === "script-flush") {
      this.#flushes += 1;
      this.#loading.clear();
      return wrapSink(sink, (reply) => {
        this.#flushes -= 1;
        for (const sha of this.#loading.keys()) this.#forgetIfApplied(sha);
        sink.resolve(reply);
      });
    }
    if (operation.kind !== "script-load" && operation.kind !== "eval") return sink;
    const { sha, body } = operation;
    if (body === null || this.groupHas(group, sha)) return sink;
    if (!this.#context.options.compiles(sha, body)) return sink;
    const loading = this.#loading.get(sha) ?? { body, writes: 0 };
    loading.writes += 1;
    this.#loading.set(sha, loading);
    return wrapSink(sink, (reply) => {
      loading.writes -= 1;
      this.#forgetIfApplied(sha);
      sink.resolve(reply);
    });
  }

  /** While other groups are still to be flushed, what was loaded behind the flush stays known here. */
  #forgetIfApplied(sha: string): void {
    if (this.#flushes === 0 && this.#loading.get(sha)?.writes === 0) this.#loading.delete(sha);
  }
}
