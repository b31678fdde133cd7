/**
 * Fetches missing log entries from a peer, one page at a time. Requests a snapshot if the peer has truncated
 * those entries.
 */
import type { NodeId, LogIndex } from "../base/ids.ts";
import type { Acceptor } from "./acceptor.ts";
import type { Log } from "./log.ts";
import { decodeMembers, isMembersValue } from "./members.ts";
import type { LearnedMessage, LearnMessage } from "./messages.ts";
import type { GroupSettings } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import type { AcceptedEntry } from "./records.ts";

export class CatchUp {
  readonly #settings: GroupSettings;
  readonly #log: Log;
  readonly #acceptor: Acceptor;
  readonly #outbox: Outbox;
  /** The commit index that a peer last reported, and that peer. */
  #known: LogIndex = 0;
  #source: NodeId | null = null;
  #tick = 0;
  /** The tick and commit index at the last progress or request. */
  #stuckSinceTick = 0;
  #stuckAt: LogIndex = 0;
  #asked = false;
  /** The last tick in which the commit index advanced, and its value then. */
  #progressTick = -Infinity;
  #progressAt: LogIndex = 0;

  constructor(
    settings: GroupSettings,
    parts: { readonly log: Log; readonly acceptor: Acceptor; readonly outbox: Outbox },
  ) {
    this.#settings = settings;
    this.#log = parts.log;
    this.#acceptor = parts.acceptor;
    this.#outbox = parts.outbox;
  }

  /** True if a peer has reported chosen entries that this node lacks. */
  get behind(): boolean {
    return this.#known > this.#log.chosen;
  }

  /** The number of chosen entries that this node knows of, but does not have. */
  get missingEntries(): number {
    return Math.max(0, this.#known - this.#log.chosen);
  }

  /**
   * True if this node is behind but making progress. An election would then only disturb the peer that it fetches from.
   */
  get getsOn(): boolean {
    if (!this.behind) return false;
    return this.#tick - this.#progressTick <= 2 * this.#settings.retransmitTicks;
  }

  /**
   * Records a peer's commit index. Entries are fetched from the peer that reported last, because the peer with the
   * highest index may have failed.
   */
  heard(source: NodeId, chosen: LogIndex): void {
    if (chosen <= this.#log.chosen) return;
    this.#known = chosen;
    this.#source = source;
  }

  /** Stops expecting entries from a node whose link has closed; see {@link getsOn}. */
  lost(node: NodeId): void {
    if (this.#source !== node) return;
    this.#progressAt = this.#log.chosen;
    this.#progressTick = -Infinity;
  }

  /** Like {@link heard}, but requests the missing entries immediately. */
  askNow(source: NodeId, chosen: LogIndex): void {
    this.heard(source, chosen);
    if (this.behind) this.#ask();
  }

  /**
   * Requests missing entries if a gap persists. A delayed entry arrives within a tick or two, so an immediate request
   * would transfer most entries twice.
   */
  tick(tick: number): void {
    this.#tick = tick;
    if (this.#progressAt !== this.#log.chosen) {
      this.#progressAt = this.#log.chosen;
      this.#progressTick = tick;
    }
    if (!this.behind || this.#stuckAt !== this.#log.chosen) {
      this.#stuckAt = this.#log.chosen;
      this.#stuckSinceTick = tick;
      this.#asked = false;
      return;
    }
    const patience = this.#asked ? this.#settings.retransmitTicks : 1;
    if (tick - this.#stuckSinceTick >= patience) this.#ask();
  }

  /** Sends one page of chosen entries to a lagging peer. */
  learn(from: NodeId, message: LearnMessage): void {
    const { pageEntries, pageBytes } = this.#settings;
    const { cut, chosen } = this.#log;
    const entries: AcceptedEntry[] = [];
    let bytes = 0;
    for (let index = message.from; index <= chosen; index += 1) {
      const entry = this.#log.get(index);
      if (entry === undefined || entries.length === pageEntries) break;
      if (entries.length > 0 && bytes >= pageBytes) break;
      const { value } = entry;
      entries.push({ index, ballot: entry.ballot, value });
      bytes += value.length;
    }
    this.#outbox.send(from, { kind: "learned", from: message.from, entries, chosen, cut }, 0);
  }

  /**
   * Stores a page of chosen entries, and requests the next page or a snapshot. `knowsMembers` is false on a joining
   * node until it has learned a membership.
   */
  learned(from: NodeId, message: LearnedMessage, knowsMembers: boolean): void {
    const removal = knowsMembers ? null : leadingRemoval(message.entries);
    if (removal !== null) {
      this.heard(from, message.chosen);
      this.#outbox.needSnapshot(from, removal);
      return;
    }
    for (const entry of message.entries) this.#acceptor.learn(entry);
    this.#log.advanceCommitIndex();
    this.heard(from, message.chosen);
    if (!this.behind) return;
    if (message.cut > this.#log.chosen) this.#outbox.needSnapshot(from, message.cut);
    else if (message.entries.length > 0 && this.#stuckAt !== this.#log.chosen) this.#ask();
  }

  #ask(): void {
    if (this.#source === null) return;
    this.#asked = true;
    this.#stuckAt = this.#log.chosen;
    this.#stuckSinceTick = this.#tick;
    const message: LearnMessage = { kind: "learn", from: this.#log.chosen + 1 };
    this.#outbox.send(this.#source, message, 0);
  }
}

/**
 * Returns the log index of the first membership change if it removes a node. The entry lists only the remaining
 * members, so a node that does not know the initial members cannot apply it.
 */
function leadingRemoval(entries: readonly AcceptedEntry[]): LogIndex | null {
  const change = entries.find(({ value }) => isMembersValue(value));
  if (change === undefined) return null;
  return decodeMembers(change.value)?.every(({ voter }) => voter) === true ? change.index : null;
}
