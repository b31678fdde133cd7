/**
 * Waits for another node to take over a blocking pop whose stream is switching. Elements skip a suspended pop, so the
 * pop stays active meanwhile, and an element goes into its receipt.
 */
import type { Millis } from "../base/ids.ts";
import { keySlot } from "../base/slots/key-slots.ts";
import { isError } from "../base/reply.ts";
import type { RequestState } from "../machine/locks/find-request.ts";
import { lookUpOperation, requestStates } from "../machine/locks/find-request.ts";
import type { Anchor } from "./lane.ts";
import type { LockSession } from "./lock-session.ts";
import type { NodeContext } from "./node-context.ts";
import { NO_GROUP } from "./routes.ts";

/** Twice this time, and the undo, must fit into the 5 s for which a stopping node waits. */
const TAKEOVER_MS: Millis = 1_500;

/** An element whose key expires must return in time to wake another waiter. The signal of python-redis-lock lasts 1 s. */
const EXPIRING_ELEMENT_MS: Millis = 500;

const LOOKUP_EVERY_MS: Millis = 100;

interface MovingPop extends Anchor {
  readonly number: number;
  readonly session: LockSession;
}

/** `isOverdue` is true if no node has claimed the pop in time, although its group was working. */
export function awaitTakeover(
  context: NodeContext,
  pop: MovingPop,
  done: (isOverdue: boolean) => void,
): void {
  const { clock, scheduler } = context;
  let deadlineMs = clock.monotonicMs() + TAKEOVER_MS;
  let wasFound = false;
  const lookUpLater = (): void => {
    scheduler.after(LOOKUP_EVERY_MS, () => lookUp(context, pop, lookedUp));
  };
  const lookedUp = (state: RequestState | undefined): void => {
    // Only the claimant of a pop can see it.
    if (state === "unknown") return done(false);
    const nowMs = clock.monotonicMs();
    const isFound = state !== undefined && state !== "moved";
    // An election may have delayed both the first lookup and the takeover.
    if (isFound && !wasFound) deadlineMs = nowMs + TAKEOVER_MS;
    wasFound ||= isFound;
    if (typeof state === "object" && state.endsMs !== 0)
      deadlineMs = Math.min(deadlineMs, nowMs + EXPIRING_ELEMENT_MS);
    if (nowMs < deadlineMs) lookUpLater();
    else done(wasFound);
  };
  lookUpLater();
}

/** Reports undefined if the lookup fails. */
function lookUp(
  context: NodeContext,
  { db, key, session, number }: MovingPop,
  done: (state: RequestState | undefined) => void,
): void {
  const group = context.routes.groupOf(db, key);
  if (group === NO_GROUP) return done(undefined);
  const name = { session: session.id, request: number, slot: keySlot(db, key) };
  context.group(group).read(lookUpOperation({ node: context.self, boot: context.boot }, [name]), {
    resolve: (reply) => done(isError(reply) ? undefined : requestStates(reply)[0]),
  });
}
