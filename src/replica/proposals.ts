/**
 * The batches of one group on this node, from their first operation to the answer.
 *
 *     waiting ─▶ in flight, by slot ─┬─▶ its own bytes are chosen: answered
 *        ▲                           └─▶ others are: lost ─┐
 *        └──────────── this node leads (again) ────────────┤
 *                                                          └─▶ it does not: to the next leader
 *
 * Several may be in flight: each names the one before it and is void without it, see `Proposal`. So
 * when one is lost, all behind it are.
 *
 * Lost batches go on only when no slot of a batch of this node is undecided any more: until then an
 * earlier one may still turn out to have been executed, or not.
 */
import { present } from "../base/assert.ts";
import type { Millis, Slot, WallMillis } from "../base/ids.ts";
import {
  ENTRY_BYTES_MAX,
  ENTRY_OPERATIONS_MAX,
  GATHERED_OPERATIONS,
  GATHERING_SLOT_MS_MAX,
} from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import type { Entry, Proposal } from "../machine/entry.ts";
import { NO_ORIGINS } from "../machine/entry.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { Machine } from "../machine/machine.ts";
import type { EvalOperation, Operation } from "../machine/operation.ts";
import { evalOperation } from "../machine/operation.ts";
import type { PaxosGroup } from "../paxos/group.ts";
import { encodeEntry } from "../wire/entry-codec.ts";
import type { OriginName } from "./batch.ts";
import { Batch } from "./batch.ts";
import type { ReplicaContext } from "../group/context.ts";
import * as errors from "../group/error-replies.ts";
import { tellTraces } from "../group/request-trace.ts";

/** A proposed batch, kept as objects so that the proposer need not decode its own entry. */
export interface InFlight {
  readonly slot: Slot;
  /** When it was proposed, by the monotonic clock. */
  readonly sinceMs: Millis;
  readonly batch: Batch;
  readonly entry: Entry;
  readonly bytes: Uint8Array;
}

/** A batch takes no more requests after this part of their time, so that none waits much too short. */
const BATCH_AGE_PARTS = 5;

/** By so much the fastest slot counts as slower with each one behind it. */
const FORGOTTEN_MS = 0.005;

/** Field by field: copying by spread costs a microsecond. */
function bodiless(operation: EvalOperation): EvalOperation {
  const { db, sha, keys, args, readOnly, access, confinedTo } = operation;
  return evalOperation({ db, sha, body: null, keys, args, readOnly, access, confinedTo });
}

export class Proposals {
  readonly #context: ReplicaContext;
  /** Oldest first; the last one takes new operations. */
  readonly #waiting: Batch[] = [];
  /** Oldest first. In a Map all that passes through would grow old, see `base/sequence-map.ts`. */
  readonly #inFlight: InFlight[] = [];
  /** Oldest first. */
  #lost: Batch[] = [];
  /** The youngest batch in flight. */
  #lastProposed: Batch | null = null;
  /**
   * The number of the youngest proposal while it is in flight, else 0. What an earlier reign left in
   * flight is decided before the next one proposes.
   */
  #openNumber = 0;
  /** Batches in flight that may change which scripts the group has. */
  #scriptChangesInFlight = 0;
  /** The time of the fastest slot of late: that of links and disks, without waits for a processor. */
  #fastestMs = Infinity;

  constructor(context: ReplicaContext) {
    this.#context = context;
  }

  get isEmpty(): boolean {
    return this.#waiting.length + this.#inFlight.length + this.#lost.length === 0;
  }

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  /** True when what waits should wait on for an open slot: it is little, and a slot takes next to no time. */
  get gathers(): boolean {
    const operations = this.#waiting[0]?.operations.length ?? 0;
    if (this.#waiting.length > 1 || operations >= GATHERED_OPERATIONS) return false;
    return this.#fastestMs <= GATHERING_SLOT_MS_MAX;
  }

  /** How many slots were proposed here and are not decided. */
  get inFlight(): number {
    return this.#inFlight.length;
  }

  get hasLost(): boolean {
    return this.#lost.length > 0;
  }

  /** True when a client of this node waits for a slot that is not decided yet. */
  get hasUndecided(): boolean {
    for (const { batch } of this.#inFlight) if (batch.hasLocal) return true;
    return false;
  }

  /** True when a client of this node waits at all. */
  get hasClients(): boolean {
    return this.hasLost || this.hasUndecided || this.#waiting.some((batch) => batch.hasLocal);
  }

  /** The batch that the newest operation is in, or null; reads behind writes wait there. */
  get newest(): Batch | null {
    return this.#waiting.at(-1) ?? this.#lastProposed;
  }

  /** The batch that takes new operations. `sinceTick` is when the client began to wait. */
  building(sinceTick: number = this.#context.tick): Batch {
    const last = this.#waiting.at(-1);
    if (
      last !== undefined &&
      last.bytes < ENTRY_BYTES_MAX &&
      last.operations.length < ENTRY_OPERATIONS_MAX &&
      sinceTick - last.sinceTick <= this.#context.requestTicks / BATCH_AGE_PARTS
    ) {
      if (sinceTick < last.sinceTick) last.sinceTick = sinceTick;
      return last;
    }
    const batch = new Batch(sinceTick);
    this.#waiting.push(batch);
    return batch;
  }

  /** Puts `operation` in the place of one that was forwarded, if that was not proposed yet. */
  takeBack({ node, boot, sequence }: OriginName, operation: Operation): void {
    for (const { origins, operations } of [...this.#lost, ...this.#waiting]) {
      for (const origin of origins) {
        if (origin.sequence !== sequence || origin.node !== node || origin.boot !== boot) continue;
        operations[origin.index] = operation;
      }
    }
  }

  /** Proposes the oldest batch that waits; only while there is one and the group takes proposals. */
  propose(
    paxos: PaxosGroup,
    machine: Machine,
    stamp: {
      readonly level: number;
      readonly nowMs: Millis;
      readonly wallMs: WallMillis;
      readonly named: boolean;
      readonly stateBytesMax: number;
    },
  ): void {
    const batch = present(this.#waiting.shift(), "a batch waits");
    this.#stripScripts(batch, machine);
    if (batch.changesScripts) this.#scriptChangesInFlight += 1;
    this.#lastProposed = batch;
    const proposal = stamp.named ? this.#nextName() : null;
    const { level, stateBytesMax } = stamp;
    const isBounded = level >= FEATURES.stateBytesMax && stateBytesMax < machine.stateBytesMax;
    const entry: Entry = {
      level,
      nowMs: stamp.nowMs,
      wallMs: stamp.wallMs,
      operations: batch.operations,
      proposal,
      origins: batch.origins.length === 0 ? NO_ORIGINS : batch.origins,
      ...(isBounded ? { stateBytesMax } : {}),
    };
    const bytes = encodeEntry(entry);
    const slot = paxos.propose(bytes);
    this.#inFlight.push({ slot, sinceMs: this.#context.clock.monotonicMs(), batch, entry, bytes });
    if (this.#context.traces) tellTraces(batch.sinks, "proposed", { slot });
  }

  /** A slot is decided: takes out what was proposed for it here, or gives undefined. */
  decided(slot: Slot): InFlight | undefined {
    const flight = this.#inFlight.find((open) => open.slot === slot);
    if (flight === undefined) return undefined;
    const tookMs = this.#context.clock.monotonicMs() - flight.sinceMs;
    this.#fastestMs = Math.min(tookMs, this.#fastestMs + FORGOTTEN_MS);
    this.#left(flight);
    return flight;
  }

  /** A batch was not executed and will not be: neither will those that were proposed behind it. */
  lose(flight: InFlight): void {
    this.#lost.push(flight.batch);
    let lost = flight.entry.proposal?.number ?? 0;
    for (const next of [...this.#inFlight]) {
      const { proposal } = next.entry;
      if (proposal === null || proposal.after === 0 || proposal.after !== lost) return;
      lost = proposal.number;
      this.#left(next);
      this.#lost.push(next.batch);
    }
  }

  /** A snapshot has replaced the entries up to `slot`: hands over the batches whose outcome is thus unknown. */
  takeThrough(slot: Slot): readonly Batch[] {
    const taken = this.#inFlight.filter((open) => open.slot <= slot);
    for (const flight of taken) this.#left(flight);
    return taken.map(({ batch }) => batch);
  }

  /** This node does not lead any more: hands over what was not proposed. */
  takeWaiting(): readonly Batch[] {
    this.#lastProposed = null;
    const taken = this.#waiting.splice(0);
    for (const batch of taken) this.#context.load.remove(batch.operations.length, batch.bytes);
    return taken;
  }

  /** Hands over what was lost. */
  takeLost(): readonly Batch[] {
    const taken = this.#lost;
    this.#lost = [];
    return taken;
  }

  /** Proposes what was lost again, before everything else. */
  proposeLostAgain(): void {
    const lost = this.takeLost()
      .map((batch) => (batch.abandoned ? batch.forOrigins() : batch))
      .filter(({ sinks, readSinks }) => sinks.length + readSinks.length > 0);
    for (const batch of lost) this.#context.load.add(batch.operations.length, batch.bytes);
    this.#waiting.unshift(...lost);
  }

  /** Answers what has not been proposed; it never happens. */
  refuseWaiting(reply: Reply): void {
    for (const batch of this.#waiting.splice(0)) this.#refuse(batch, reply);
  }

  /** Tells the clients of what has been proposed and not applied that nobody knows. */
  abandonInFlight(reply: Reply): void {
    for (const { batch } of this.#inFlight) batch.abandon(reply);
  }

  /** Ends what began to wait at or before `lateTick`. */
  expire(lateTick: number, told: { readonly waiting: Reply; readonly inFlight: Reply }): void {
    for (let batch = this.#waiting[0]; batch !== undefined; batch = this.#waiting[0]) {
      if (batch.sinceTick > lateTick) break;
      this.#waiting.shift();
      this.#refuse(batch, told.waiting);
    }
    for (const { batch } of this.#inFlight) {
      if (batch.sinceTick <= lateTick) batch.abandon(told.inFlight);
    }
    for (const batch of this.#lost) {
      if (batch.sinceTick <= lateTick) batch.abandon(errors.NO_LEADER_IN_TIME);
    }
  }

  #refuse(batch: Batch, reply: Reply): void {
    this.#context.load.remove(batch.operations.length, batch.bytes);
    batch.refuse(reply);
  }

  /** Names a proposal, and the open one that it builds on. */
  #nextName(): Proposal {
    const { self, boot } = this.#context;
    const number = this.#context.nextProposal();
    const after = this.#openNumber;
    this.#openNumber = number;
    return { node: self, boot, number, after };
  }

  /** The batch is no longer in flight. */
  #left(flight: InFlight): void {
    const { batch, entry } = flight;
    this.#inFlight.splice(this.#inFlight.indexOf(flight), 1);
    if (this.#lastProposed === batch) this.#lastProposed = null;
    if (entry.proposal?.number === this.#openNumber) this.#openNumber = 0;
    if (batch.changesScripts) this.#scriptChangesInFlight -= 1;
    this.#context.load.remove(batch.operations.length, batch.bytes);
  }

  /**
   * Leaves the bodies of scripts out of the log where the group is sure to have them when the entry is
   * applied: it has them now, and nothing on its way before them changes that.
   */
  #stripScripts(batch: Batch, machine: Machine): void {
    const { operations } = batch;
    let sure = this.#scriptChangesInFlight === 0;
    for (let index = 0; index < operations.length; index += 1) {
      const operation = present(operations[index], "within bounds");
      if (changesScripts(operation)) {
        sure = false;
      } else if (operation.kind === "eval" && operation.body !== null) {
        if (sure && machine.hasScript(operation.sha)) operations[index] = bodiless(operation);
        else sure = false;
      } else {
        continue;
      }
      if (!sure) batch.changesScripts = true;
    }
  }
}

/** True for an operation that may remove scripts from a group: evaluating one may evict another. */
function changesScripts(operation: Operation): boolean {
  if (operation.kind === "transaction") {
    return operation.operations.some((part) => part.kind === "eval" && part.body !== null);
  }
  return operation.kind === "script-load" || operation.kind === "script-flush";
}
