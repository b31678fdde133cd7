/**
 * The Paxos acceptor. It replies to a prepare or accept only after the corresponding record is durable.
 *
 * The durable state is the highest promised ballot and, for each log index, the highest accepted ballot with
 * its value. The lease granted to the leader is kept only in memory, so a restarted acceptor waits for one
 * lease period before it votes.
 */
import type { Ballot, Millis, NodeId, LogIndex } from "../base/ids.ts";
import type { LeaseBond } from "./lease.ts";
import type { Log } from "./log.ts";
import type {
  AcceptMessage,
  HeartbeatMessage,
  NackReason,
  PrepareMessage,
  PromiseMessage,
} from "./messages.ts";
import type { GroupSettings } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import type { AcceptedEntry } from "./records.ts";

export class Acceptor {
  readonly #settings: GroupSettings;
  readonly #log: Log;
  readonly #bond: LeaseBond;
  readonly #outbox: Outbox;
  #promised: Ballot;
  /** The highest ballot with a promise record. An accepted record also implies a promise, but may be truncated. */
  #recorded: Ballot;

  constructor(
    settings: GroupSettings,
    parts: { readonly log: Log; readonly bond: LeaseBond; readonly outbox: Outbox },
    promised: { readonly ballot: Ballot; readonly recorded: Ballot },
  ) {
    this.#settings = settings;
    this.#log = parts.log;
    this.#bond = parts.bond;
    this.#outbox = parts.outbox;
    this.#promised = promised.ballot;
    this.#recorded = promised.recorded;
  }

  /** This node rejects all ballots below this one. */
  get promised(): Ballot {
    return this.#promised;
  }

  /** True if this node would promise `ballot` now, ignoring log truncation. */
  wouldPromise(ballot: Ballot, nowMs: Millis): boolean {
    return ballot > this.#promised && !this.#bond.forbids(ballot, 0, nowMs);
  }

  /** Replies with a promise or a nack. Returns true for a promise, including a repeated one. */
  prepare(from: NodeId, message: PrepareMessage, nowMs: Millis): boolean {
    const { ballot } = message;
    const refusal = this.#refusal(message, nowMs);
    if (refusal !== null) {
      this.#nack(from, ballot, refusal);
      return false;
    }
    this.#promise(ballot);
    this.#outbox.send(from, this.#page(message), this.#outbox.barrier);
    return true;
  }

  /** Accepts the value or replies with a nack. Returns true if the value is accepted, even if it is a duplicate. */
  accept(from: NodeId, message: AcceptMessage): boolean {
    const { ballot, index, value } = message;
    if (ballot < this.#promised) {
      this.#nack(from, ballot, "ballot");
      return false;
    }
    if (index <= this.#log.cut) {
      // The chosen value is in a checkpoint, and prepares for truncated entries are rejected. This acceptor can
      // therefore never report another value for this log index, so it needs no record.
      this.#promise(ballot);
    } else if (this.#log.get(index)?.ballot !== ballot) {
      // A duplicate message in the same ballot has the same value [P1], and needs no new record.
      this.#promise(ballot);
      this.#log.accept(index, ballot, value);
    }
    // The leader needs no votes for an entry that is already chosen.
    if (index <= message.chosen) return true;
    this.#outbox.send(from, { kind: "accepted", ballot, index }, this.#outbox.barrier);
    return true;
  }

  /**
   * Stores a chosen value as if it had been accepted in its ballot. This also promises the ballot, so that a delayed
   * proposal from a lower ballot cannot replace the value.
   */
  learn(learned: AcceptedEntry): void {
    this.#log.learn(learned);
    if (learned.ballot > this.#promised) this.#promised = learned.ballot;
  }

  /** Binds this node to the leader and returns true, or replies with a nack and returns false. */
  heartbeat(from: NodeId, message: HeartbeatMessage, nowMs: Millis): boolean {
    const { ballot, round, sentMs } = message;
    if (ballot < this.#promised || ballot < this.#bond.ballot) {
      this.#nack(from, ballot, "ballot");
      return false;
    }
    this.#bond.bind(ballot, message.noLease !== true, nowMs);
    const chosen = this.#log.chosen;
    this.#outbox.send(from, { kind: "heartbeat-ack", ballot, round, sentMs, chosen }, 0);
    return true;
  }

  /**
   * Writes one promise record per ballot, even if an accepted record implies the promise. Accepted records are
   * truncated, but a node that voted for a membership change must reject lower ballots forever [P11].
   */
  #promise(ballot: Ballot): void {
    if (ballot > this.#promised) this.#promised = ballot;
    if (ballot <= this.#recorded) return;
    this.#recorded = ballot;
    this.#outbox.record({ kind: "promise", ballot });
  }

  #refusal(message: PrepareMessage, nowMs: Millis): NackReason | null {
    const { ballot, from, released } = message;
    if (ballot < this.#promised) return "ballot";
    // This also applies to later pages of a promise, because the log may have been truncated in between.
    if (from <= this.#log.cut) return "cut";
    if (ballot === this.#promised) return null;
    return this.#bond.forbids(ballot, released, nowMs) ? "lease" : null;
  }

  /**
   * Returns one page of accepted entries. The pages of a promise are consistent: lower ballots are rejected after the
   * promise, and the candidate proposes nothing until it has every page.
   */
  #page(message: PrepareMessage): PromiseMessage {
    const { pageEntries, pageBytes } = this.#settings;
    const entries: AcceptedEntry[] = [];
    let bytes = 0;
    let next: LogIndex = 0;
    for (let index = message.from; index <= this.#log.last; index += 1) {
      const entry = this.#log.get(index);
      if (entry === undefined) continue;
      if (entries.length === pageEntries || (entries.length > 0 && bytes >= pageBytes)) {
        next = index;
        break;
      }
      const { value } = entry;
      entries.push({ index, ballot: entry.ballot, value });
      bytes += value.length;
    }
    return { kind: "promise", ballot: message.ballot, from: message.from, entries, next };
  }

  #nack(from: NodeId, ballot: Ballot, reason: NackReason): void {
    const { cut } = this.#log;
    // The current leader may have been elected without this node's promise.
    const promised = Math.max(this.#promised, this.#bond.ballot);
    this.#outbox.send(from, { kind: "nack", ballot, reason, promised, cut }, 0);
  }
}
