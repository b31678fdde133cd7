/**
 * LOCK.WATCH replies with the state of a lock as soon as that state is newer than the client's version. Versions grow
 * with the applied log index, and continue to grow when the key moves to another group.
 *
 *     watching ──deadline──▶ expiring ──read──▶ catching-up ──log applied──▶ nil
 *         └─────────────────────┴───────────────────┴──the lock changes──▶ reading ──read──▶ [version, state]
 *
 * This node remembers recent changes only. If it cannot tell whether the lock has changed, it replies at once. The
 * state is always read linearizably, and nil is returned only after this node has applied every acknowledged write.
 * A node that is cut off from the others therefore returns an error.
 */
import type { GroupId, Millis } from "../base/ids.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { LockPlan } from "../commands/plan.ts";
import * as errors from "../group/error-replies.ts";
import { BlockedRequest } from "./blocked-request.ts";
import type { BlockedTable } from "./blocked-table.ts";
import type { RoutedSink } from "./lane.ts";
import type { LockChanges } from "./lock-changes.ts";
import type { NodeContext } from "./node-context.ts";
import { NO_GROUP } from "./routes.ts";
import { NO_OP } from "../group/no-op.ts";
import { startedVersion } from "../group/summary.ts";
import { UNMETERED } from "../group/tenant-meter.ts";
import { tenantOf } from "../machine/namespace.ts";
import { versionOf } from "./lock-version.ts";

/** At its deadline, a watch checks at this interval, and at most this many times, whether this node has caught up. */
const CATCH_UP_INTERVAL_MS: Millis = 20;
const CATCH_UP_CHECKS = 25;

export type WatchPlan = Extract<LockPlan, { kind: "lock-watch" }>;

type State =
  | { readonly kind: "watching" }
  /**
   * The timeout has passed. Before returning nil, the watch reads the leader's version to check that it missed no
   * change.
   */
  | { readonly kind: "expiring" }
  /** Waiting for this node to apply the leader's version. If that takes too long, the client receives `current`. */
  | { readonly kind: "catching-up"; readonly current: Reply; readonly checksLeft: number }
  /** The lock may have changed. The result of the read in flight is the reply. */
  | { readonly kind: "reading" };

/** The services that a watch uses: see `LockService`. */
interface WatchHost {
  readonly context: NodeContext;
  readonly blocked: BlockedTable;
  changesOf(group: GroupId): LockChanges;
}

export class LockWatch extends BlockedRequest {
  readonly #host: WatchHost;
  readonly #plan: WatchPlan;
  /** The group that owned the key when the watch began. */
  readonly #group: GroupId;
  #state: State = { kind: "watching" };

  /** Starts the watch. `sink` receives `[version, state]`, nil if nothing has changed in time, or an error. */
  constructor(host: WatchHost, plan: WatchPlan, sink: RoutedSink) {
    super(sink);
    this.#host = host;
    this.#plan = plan;
    const group = this.#currentGroup;
    this.#group = group;
    const { operation, version, waitMs } = plan;
    const onChange = (): void => {
      // A change that this node applies late may already be included in the client's version.
      const changedAt = startedVersion(host.context.group(group).delivered);
      if (changedAt > version || this.#currentGroup !== group) this.#changed();
    };
    // A key that is in transit between groups cannot be watched.
    const changes = group === NO_GROUP ? null : host.changesOf(group);
    host.blocked.addPoll(this, operation.db, changes?.watch(operation, onChange) ?? null);
    const { db, key } = operation;
    if (changes === null || version === 0 || changes.mayHaveChanged(db, key, version)) {
      this.#changed();
      return;
    }
    host.blocked.setDeadline(this, waitMs);
    // A node that cannot reach the group reports that now, and not only at the deadline.
    this.#probe(() => undefined);
  }

  expire(): void {
    const state = this.#state;
    if (state.kind === "catching-up") {
      this.#catchUp(state.current, state.checksLeft - 1);
    } else if (state.kind === "watching") {
      this.#state = { kind: "expiring" };
      this.#host.blocked.setDeadline(this, null);
      this.#probe((current) => this.#catchUp(current, CATCH_UP_CHECKS));
    }
  }

  interrupt(error: ErrorReply | null): void {
    if (error !== null) this.#end(error);
    else if (this.#state.kind === "watching") this.expire();
  }

  gone(): void {
    this.#end(null);
  }

  stop(): void {
    this.#end(errors.WAIT_STOPPED);
  }

  /** Returns nil once this node has applied the version of `current` without seeing the lock change. */
  #catchUp(current: Reply, checksLeft: number): void {
    if ((versionOf(current) ?? 0) <= this.#appliedVersion) this.#end(null);
    else if (checksLeft === 0) this.#end(current);
    else {
      this.#state = { kind: "catching-up", current, checksLeft };
      this.#host.blocked.setDeadline(this, CATCH_UP_INTERVAL_MS);
    }
  }

  #changed(): void {
    if (this.#state.kind === "reading") return;
    this.#state = { kind: "reading" };
    this.#host.blocked.setDeadline(this, null);
    // One change can wake thousands of watchers.
    const step = (): boolean => {
      if (this.hasClient) this.#readAndReply();
      return true;
    };
    const { tenantMeter = UNMETERED } = this.#host.context.options;
    tenantMeter.deliver(tenantOf(this.#plan.operation.db), { step, abandon: step, bytes: 0 });
  }

  #readAndReply(): void {
    this.#read((current) => {
      if (versionOf(current) !== 0) {
        this.#end(current);
        return;
      }
      // Clients treat version 0 as "no version", so first write an entry to a group whose log is empty.
      this.#host.context.group(this.#group).write(NO_OP, {
        resolve: (reply) => {
          if (isError(reply)) this.#end(reply);
          else this.#readAndReply();
        },
      });
    });
  }

  /** Reads the lock, and ends the watch if that fails. The result is dropped if the lock has changed in the meantime. */
  #probe(done: (current: Reply) => void): void {
    this.#read((current) => {
      if (this.#state.kind === "reading") return;
      if (isError(current)) this.#end(current);
      else done(current);
    });
  }

  #read(resolve: (reply: Reply) => void): void {
    const { router } = this.#host.context;
    const sink = { context: { lane: this.lane }, resolve };
    router.send(this.#currentGroup, this.#plan.operation, "readBehindWrites", sink);
  }

  #end(reply: Reply): void {
    this.#host.blocked.endPoll(this, reply);
  }

  get #currentGroup(): GroupId {
    const { db, key } = this.#plan.operation;
    return this.#host.context.routes.groupOf(db, key);
  }

  get #appliedVersion(): number {
    return this.#host.context.group(this.#group).delivered.lockVersion;
  }
}
