/**
 * LOCK.WATCH: answers with the state of a lock as soon as it is newer than the version that the client
 * knows; the version rises with the slot up to which the group's log had been applied for a state, and through moves.
 *
 * This node hears of changes as it applies the log. Whether something has changed before, it knows for
 * a while; where it does not, it answers at once, and the client looks for itself. The state itself is
 * always read from whoever has all that was acknowledged; and that nothing has changed is said only when
 * this node has applied all of that, so a node that is cut off from the others answers an error.
 */
import type { GroupId, Millis } from "../base/ids.ts";
import type { Scheduler } from "../base/ports.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { LockPlan } from "../commands/plan.ts";
import { NOTHING, slotOf } from "../router/staleness-guard.ts";
import type { Replica } from "../replica/replica.ts";
import type { RoutedSink } from "../router/lane.ts";
import { NO_GROUP } from "../router/routes.ts";
import type { Blocker } from "./connection.ts";

export interface LockWaitParts {
  readonly replica: Replica;
  readonly scheduler: Scheduler;
}

/** How often it is looked whether this node has applied what was read elsewhere, and how many times. */
const CATCH_UP_MS: Millis = 20;
const CATCH_UP_LOOKS = 25;

type WatchPlan = Extract<LockPlan, { kind: "lock-watch" }>;

export class LockWatch implements Blocker {
  readonly #replica: Replica;
  readonly #scheduler: Scheduler;
  readonly #plan: WatchPlan;
  readonly #group: GroupId;
  #sink: RoutedSink | null;
  #stopWatching: () => void = () => undefined;
  readonly #stopListening: () => void;
  #stopTimer: () => void = () => undefined;
  /** It has changed: what is read now is the answer. */
  #reading = false;
  /** The time is over: what is read now says whether nothing has changed. */
  #ending = false;

  /** Begins at once; `sink` gets `[version, state]`, nil when nothing has changed in time, or an error. */
  constructor(parts: LockWaitParts, plan: WatchPlan, sink: RoutedSink) {
    this.#replica = parts.replica;
    this.#scheduler = parts.scheduler;
    this.#plan = plan;
    this.#group = this.#groupNow();
    this.#sink = sink;
    const { operation, version, waitMs } = plan;
    const { locks } = this.#replica;
    this.#stopListening = locks.whenStopping((told) => {
      this.#end(told);
    });
    if (this.#group === NO_GROUP) {
      this.#readAndAnswer();
      return;
    }
    this.#stopWatching = locks.watch(this.#group, operation, () => {
      // Changes that this node applies late may be in the client's version already.
      if (locks.appliedVersion(this.#group) > version || this.#groupNow() !== this.#group)
        this.#readAndAnswer();
    });
    if (version === 0 || locks.mayHaveChanged(this.#group, operation, version)) {
      this.#readAndAnswer();
      return;
    }
    this.#stopTimer = parts.scheduler.after(waitMs, () => {
      this.#timeOver();
    });
    // The client gets an error now if this node could not answer in the end, also if the time is over before that is
    // known.
    this.#read((reply) => {
      if (isError(reply) && !this.#reading) this.#end(reply);
    });
  }

  interrupt(error: ErrorReply | null): void {
    if (error !== null) this.#end(error);
    else if (!this.#reading) this.#timeOver();
  }

  gone(): void {
    this.#end(null);
  }

  #groupNow(): GroupId {
    const { db, key } = this.#plan.operation;
    return this.#replica.routing.routes.groupOf(db, key);
  }

  #read(resolve: (reply: Reply) => void): void {
    const sink = { context: { lane: this.#sink?.context?.lane }, resolve };
    this.#replica.routing.router.send(
      this.#groupNow(),
      this.#plan.operation,
      "readBehindWrites",
      sink,
    );
  }

  /** Says that nothing has changed only where this node knows it. */
  #timeOver(): void {
    if (this.#ending) return;
    this.#ending = true;
    this.#stopTimer();
    // A change that was acknowledged elsewhere may not have come here yet.
    this.#read((reply) => {
      if (isError(reply)) {
        if (!this.#reading) this.#end(reply);
      } else this.#endWhenApplied(reply, CATCH_UP_LOOKS);
    });
  }

  /** Ends without news when all before `state` is applied here; with the state if that takes too long. */
  #endWhenApplied(state: Reply, looks: number): void {
    if (this.#sink === null || this.#reading) return;
    if ((slotOf(state) ?? 0) <= this.#replica.locks.appliedVersion(this.#group)) this.#end(null);
    else if (looks === 0) this.#end(state);
    else {
      this.#stopTimer = this.#scheduler.after(CATCH_UP_MS, () => {
        this.#endWhenApplied(state, looks - 1);
      });
    }
  }

  #readAndAnswer(): void {
    if (this.#reading) return;
    this.#reading = true;
    this.#stopWatching();
    this.#stopTimer();
    this.#readNow();
  }

  #readNow(): void {
    this.#read((reply) => {
      if (slotOf(reply) === 0) this.#writeNothing();
      else this.#end(reply);
    });
  }

  /** Version 0 stands for none: a group without an entry gets one, so that the client can go on from it. */
  #writeNothing(): void {
    this.#replica.write(this.#group, NOTHING, {
      resolve: (reply) => {
        if (isError(reply)) this.#end(reply);
        else this.#readNow();
      },
    });
  }

  #end(reply: Reply): void {
    this.#stopListening();
    this.#stopWatching();
    this.#stopTimer();
    const sink = this.#sink;
    this.#sink = null;
    if (sink !== null) sink.resolve(reply);
  }
}
