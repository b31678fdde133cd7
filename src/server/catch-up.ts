/**
 * Waits until this node has applied everything that was acknowledged before a command, so that the command can rely on
 * the node's own copy of the state. A follower replies as soon as the leader has applied an entry, which is earlier.
 */
import { gather } from "../base/scheduling/gather.ts";
import type { GroupId, Millis } from "../base/ids.ts";
import type { ErrorReply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { clusterIdOf } from "../cluster/status/status.ts";
import { SPLIT_UNDECIDED } from "../group/error-replies.ts";
import { wrapSink } from "../group/request.ts";
import type { NodeCore } from "../core/node-core.ts";
import type { RoutedSink } from "../router/lane.ts";
import { READ_VERSION, versionOf } from "../router/lock-version.ts";
import * as errors from "./error-replies.ts";

/** A follower is usually about a millisecond behind. The interval between checks doubles up to this limit. */
const CHECK_INTERVAL_MAX_MS: Millis = 16;

export class CatchUp {
  readonly #node: NodeCore;

  constructor(node: NodeCore) {
    this.#node = node;
  }

  /** Calls `done` once: with null when the groups are current here, or with the reason why they are not. */
  wait(groups: readonly GroupId[], done: (failure: ErrorReply | null) => void): void {
    let firstFailure: ErrorReply | null = null;
    const waitFor = (group: GroupId, resolve: () => void): void => {
      this.#waitFor(group, (failure) => {
        firstFailure ??= failure;
        resolve();
      });
    };
    gather(groups, waitFor, () => done(firstFailure));
  }

  /** Wraps `sink`, so that it receives the success of a user or tenant change only once this node enforces the change. */
  onceInForce(sink: RoutedSink): RoutedSink {
    const cluster = clusterIdOf(this.#node);
    return wrapSink(sink, (reply) => {
      if (isError(reply)) {
        sink.resolve(reply);
        return;
      }
      this.wait([0], (failure) => {
        // A user or tenant change that was made after a split was committed is missing from the new cluster.
        const hasLeft = this.#node.separation.isSeceding || clusterIdOf(this.#node) !== cluster;
        if (hasLeft) sink.resolve(SPLIT_UNDECIDED);
        else sink.resolve(failure === null ? reply : errors.NOT_IN_FORCE_YET);
      });
    });
  }

  #waitFor(group: GroupId, done: (failure: ErrorReply | null) => void): void {
    const { clock, timings, options } = this.#node;
    const endsMs = clock.monotonicMs() + timings.requestTimeoutMs;
    const check = (version: number, intervalMs: Millis): void => {
      // A group without a local replica is queried at its leader, which has just answered the read.
      const { hosted } = this.#node.group(group);
      if (hosted === null || hosted.summary.lockVersion >= version) done(null);
      else if (clock.monotonicMs() >= endsMs) done(errors.NODE_BEHIND);
      else {
        options.scheduler.after(intervalMs, () => {
          check(version, Math.min(2 * intervalMs, CHECK_INTERVAL_MAX_MS));
        });
      }
    };
    this.#node.group(group).read(READ_VERSION, {
      resolve: (state) => {
        if (isError(state)) done(state);
        else check(versionOf(state) ?? Infinity, 1);
      },
    });
  }
}
