/**
 * PAXOS.BACKUP BEGIN: opens a snapshot at the leader of every group, such that each slot is in exactly one snapshot.
 *
 * The first attempt changes nothing in the cluster. If slots moved during it, moves are paused for the next attempts.
 * Each pause lasts `MOVES_PAUSE_MS` and is renewed only until the snapshots are open, so no failure can leave it on.
 *
 * With PARTIAL, groups that stay without a leader are left out, and so are the slots that no other group owns.
 */
import type { GroupId, Millis } from "../../base/ids.ts";
import { KeySlots } from "../../base/key-slots.ts";
import { MOVES_PAUSE_MS } from "../../base/limits.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import type { BeginReply } from "../../commands/paxos/paxos-backup.ts";
import * as errors from "../../group/error-replies.ts";
import type { Group } from "../../group/group.ts";
import { hasLeader } from "../../group/group.ts";
import { IGNORE_REPLY } from "../../group/request.ts";
import { pendingAbandons } from "../../machine/abandon/records.ts";
import { FEATURES } from "../../machine/feature-level.ts";
import { moveOperation } from "../../machine/moves/move-steps.ts";
import { ownSlots } from "../../machine/split/sides.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { AskNode } from "../split/survey.ts";
import { clusterIdOf } from "../status/status.ts";
import type { OpenReply } from "./open-snapshots.ts";

/** The admin command with which one node asks a group's leader for a snapshot: `paxos.snapshot group`. */
export const OPEN_SNAPSHOT = "paxos.snapshot";

/** Well below `ADMIN_REQUESTS_MAX`, so that a cluster with many groups still accepts other commands. */
const REQUESTS_IN_FLIGHT_MAX = 32;

const RENEW_PAUSE_MS: Millis = MOVES_PAUSE_MS / 4;

export class BeginBackup {
  readonly #context: NodeContext;
  readonly #ask: AskNode;
  readonly #done: (reply: Reply) => void;
  #deadlineMs: Millis;
  #allowsPartial = false;
  #lost: readonly GroupId[] = [];
  /** The slots that were in no snapshot of the previous attempt. */
  #missedBefore: KeySlots | null = null;
  #isPausing = false;
  #isFinished = false;

  constructor(context: NodeContext, ask: AskNode, done: (reply: Reply) => void) {
    this.#context = context;
    this.#ask = ask;
    this.#done = done;
    this.#deadlineMs = context.clock.monotonicMs() + context.timings.adminTimeoutMs;
  }

  start({ allowsPartial }: { readonly allowsPartial: boolean }): void {
    this.#allowsPartial = allowsPartial;
    if (allowsPartial) this.#awaitLeaders(this.#context.groups.filter(({ id }) => id !== 0));
    else this.#attempt();
  }

  get #groups(): readonly Group[] {
    return this.#context.groups.filter(({ id }) => !this.#lost.includes(id));
  }

  /** A group that is only electing a leader must not be left out. */
  #awaitLeaders(suspects: readonly Group[]): void {
    const { clock, scheduler, timings, isStopping } = this.#context;
    const leaderless = suspects.filter((group) => !hasLeader(group));
    if (leaderless.length > 0 && clock.monotonicMs() < this.#deadlineMs && !isStopping) {
      scheduler.after(RENEW_PAUSE_MS, () => this.#awaitLeaders(leaderless));
      return;
    }
    this.#lost = leaderless.map(({ id }) => id);
    this.#deadlineMs = clock.monotonicMs() + timings.adminTimeoutMs;
    this.#attempt();
  }

  #attempt(): void {
    const waiting = this.#groups.map(({ id }) => id);
    const opened: OpenReply[] = [];
    let failure: ErrorReply | null = null;
    let inFlight = REQUESTS_IN_FLIGHT_MAX;
    const askNext = (): void => {
      const group = failure === null ? waiting.shift() : undefined;
      if (group === undefined) {
        if (--inFlight === 0) this.#conclude(opened, failure);
        return;
      }
      this.#ask([OPEN_SNAPSHOT, String(group)], {
        resolve: (reply) => {
          if (Array.isArray(reply)) opened.push(reply as unknown as OpenReply);
          else failure ??= this.#failureOf(group, reply);
          askNext();
        },
      });
    };
    for (let lane = 0; lane < REQUESTS_IN_FLIGHT_MAX; lane += 1) askNext();
  }

  /** `reply` is an `OpenResult`, or an error if the request did not reach a leader that knows it. */
  #failureOf(group: GroupId, reply: Reply): ErrorReply {
    if (reply === null) return errors.BACKUP_SLOTS_MOVING;
    if (typeof reply === "string") return errors.cannotBackUp(group, reply);
    const { self, outbound } = this.#context;
    const { leader } = this.#context.group(group).summary;
    const isOld = outbound.isConnected(leader) && outbound.releaseLevelOf(leader) < FEATURES.backup;
    if (isOld) return errors.tooOldForBackup(leader);
    return errors.cannotBackUp(group, `node ${self} gets no reply from a leader`);
  }

  #conclude(opened: readonly OpenReply[], failure: ErrorReply | null): void {
    const { routes, clock, scheduler, isStopping } = this.#context;
    const missing = failure === null ? missingSlots(opened, ownSlots(routes.map)) : null;
    if (missing !== null && (missing.size === 0 || this.#areLost(missing))) {
      this.#finish(this.#reply(opened, missing));
      return;
    }
    this.#missedBefore = missing;
    const error = failure ?? errors.BACKUP_SLOTS_MOVING;
    for (const [[, snapshot]] of opened)
      this.#ask(["paxos.backup", "close", snapshot], IGNORE_REPLY);
    if (
      error !== errors.BACKUP_SLOTS_MOVING ||
      isStopping ||
      clock.monotonicMs() > this.#deadlineMs
    ) {
      this.#finish(error);
      return;
    }
    if (!this.#isPausing) this.#pauseMoves();
    // The delay lets the packets that are in transit arrive.
    scheduler.after(RENEW_PAUSE_MS, () => this.#attempt());
  }

  /** Slots between two live groups are in no snapshot either, but they arrive while moves are paused. */
  #areLost(missing: KeySlots): boolean {
    const hasLoss = this.#lost.length + pendingAbandons(this.#context.routes.map).length > 0;
    const groups = this.#groups;
    const isAtRest = groups.every(({ summary }) =>
      groups.every(({ id }) => id !== summary.ownership.outgoing?.to),
    );
    const wasMissing =
      this.#missedBefore !== null && missing.without(this.#missedBefore).size === 0;
    return this.#allowsPartial && hasLoss && isAtRest && wasMissing;
  }

  #pauseMoves(): void {
    const { scheduler, isStopping } = this.#context;
    if (this.#isFinished || isStopping) return;
    this.#isPausing = true;
    for (const group of this.#groups) {
      if (group.summary.level < FEATURES.moves) continue;
      group.write(moveOperation({ step: "pause" }), IGNORE_REPLY);
    }
    scheduler.after(RENEW_PAUSE_MS, () => this.#pauseMoves());
  }

  #reply(opened: readonly OpenReply[], missing: KeySlots): BeginReply {
    const { catalog, groups } = this.#context;
    const level = Math.max(...groups.map(({ summary }) => summary.level));
    const snapshots = opened.map(([snapshot]) => snapshot).sort(([a], [b]) => a - b);
    const reply = [clusterIdOf(this.#context), catalog.foundingGroups, level, snapshots] as const;
    return this.#lost.length + missing.size === 0 ? reply : [...reply, [this.#lost, missing.text]];
  }

  #finish(reply: Reply): void {
    this.#isFinished = true;
    this.#done(reply);
  }
}

/** Returns the slots that are in no snapshot, or null if a slot is in two. */
function missingSlots(opened: readonly OpenReply[], all: KeySlots): KeySlots | null {
  let rest = all;
  for (const [, text] of opened) {
    const slots = new KeySlots(text);
    if (slots.without(rest).size > 0) return null;
    rest = rest.without(slots);
  }
  return rest;
}
