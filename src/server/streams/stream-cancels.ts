/** Cancels the waits that an agent's ended connections may have left behind, see `machine/receipts/ended-streams.ts`. */
import type { EndedStream } from "../../base/command-name.ts";
import type { Millis } from "../../base/ids.ts";
import { isError } from "../../base/reply.ts";
import type { NodeCore } from "../../core/node-core.ts";
import { FEATURES } from "../../machine/feature-level.ts";

/** The request needs no login, and a link has one at a time. This delay limits the work that it can cause. */
const DELAY_MS: Millis = 10;

/** Calls `done` later, with false if the agent must ask again. Nothing is written unless a group has such a wait. */
export function cancelWaits(
  core: NodeCore,
  streams: readonly EndedStream[],
  done: (isDone: boolean) => void,
): void {
  const send = (isDryRun: boolean): void => {
    core.everyGroup.send(
      { kind: "streams-ended", streams, isDryRun },
      {
        resolve: (replies) => {
          // A group without a leader must not delay the others.
          if (isDryRun && replies.some((found) => !isError(found) && found !== 0)) send(false);
          else done(!replies.some(isError));
        },
      },
    );
  };
  core.scheduler.after(DELAY_MS, () => {
    if (core.group(0).summary.level < FEATURES.endedStreams) done(true);
    else send(true);
  });
}
