/**
 * Fetches missing log entries from a peer, one page at a time. Requests a snapshot if the peer has truncated
 * those entries.
 */
import { backOff } from "../base/scheduling/backoff.ts";
import type { NodeId, LogIndex } from "../base/ids.ts";
import type { Acceptor } from "./acceptor.ts";
import type { Log } from "./log.ts";
import { decodeMembers, isMembersValue } from "./members.ts";
import type { LearnedMessage, LearnMessage } from "./messages.ts";
import type { GroupSettings } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import type { AcceptedEntry } from "./records.ts";

/** With the default timing, a lost request is repeated after at most 3.2 s. */
const BACKOFF_FACTOR_MAX = 16;

/**
 * How much a tick counts towards the timeout while the peer is silent. Its heartbeats are then probably queued behind
 * the page, which can be as large as the largest entry.
 */
const SILENT_TICK_WEIGHT = 1 / 16;

export class CatchUp {
  readonly #settings: GroupSettings;
  readonly #log: Log;
  readonly #acceptor: Acceptor;
  readonly #outbox: Outbox;
  #tick = 0;
  /** The commit index that a peer last reported, and that peer. */
  #known: LogIndex = 0;
  #source: NodeId | null = null;
  /** The tick of that report. */
  #heardTick = 0;
  /** The commit index at the last progress or request, and the weighted ticks since then. */
  #stuckAt: LogIndex = 0;
  #waitedTicks = 0;
  /** The number of requests for the current page, and the peers that received them. */
  #requests = 0;
  readonly #askedPeers = new Set<NodeId>();
  /** How often the wait for a page has doubled. It carries over to the next page, which the same link will carry. */
  #timeouts = 0;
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
    this.#heardTick = this.#tick;
  }

  /** Reports a closed link. A request on it is lost rather than slow. */
  disconnected(node: NodeId): void {
    if (this.#askedPeers.delete(node)) this.#timeouts = 0;
  }

  /** Stops expecting entries from a node whose link has closed; see {@link getsOn}. */
  lost(node: NodeId): void {
    if (this.#source !== node) return;
    this.#progressAt = this.#log.chosen;
    this.#progressTick = -Infinity;
  }

  /** Like {@link heard}, but requests the missing entries immediately, unless that peer has a request already. */
  askNow(source: NodeId, chosen: LogIndex): void {
    this.heard(source, chosen);
    const isPending = this.#requests > 0 && this.#stuckAt === this.#log.chosen;
    if (this.behind && !(isPending && this.#askedPeers.has(source))) this.#ask();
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
      this.#waitedTicks = 0;
      this.#requests = 0;
      if (!this.behind) this.#timeouts = 0;
      return;
    }
    if (this.#source !== null && !this.#askedPeers.has(this.#source)) this.#timeouts = 0;
    const isSilent = tick - this.#heardTick > this.#settings.heartbeatTicks;
    this.#waitedTicks += isSilent ? SILENT_TICK_WEIGHT : 1;
    if (this.#requests > 0 && this.#waitedTicks < this.#patience) return;
    if (this.#requests > 0 && 2 ** this.#timeouts < BACKOFF_FACTOR_MAX) this.#timeouts += 1;
    this.#ask();
  }

  /**
   * Stores a page of chosen entries, and requests the next page or a snapshot. `knowsMembers` is false on a joining
   * node until it has learned a membership.
   */
  learned(from: NodeId, message: LearnedMessage, knowsMembers: boolean): void {
    this.#adaptPatience(message);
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

  get #patience(): number {
    return backOff(this.#settings.retransmitTicks, this.#timeouts, BACKOFF_FACTOR_MAX);
  }

  /** Halves the wait after a prompt reply. A reply to a repeated request may be the slow reply to the first one. */
  #adaptPatience({ from, entries }: LearnedMessage): void {
    if (from !== this.#stuckAt + 1 || this.#timeouts === 0) return;
    const isPrompt = 4 * this.#waitedTicks < this.#patience;
    if (entries.length === 0) this.#timeouts = 0;
    else if (isPrompt && this.#requests === 1) this.#timeouts -= 1;
  }

  #ask(): void {
    if (this.#source === null) return;
    this.#requests = this.#stuckAt === this.#log.chosen ? this.#requests + 1 : 1;
    if (this.#requests === 1) this.#askedPeers.clear();
    this.#askedPeers.add(this.#source);
    this.#stuckAt = this.#log.chosen;
    this.#waitedTicks = 0;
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
