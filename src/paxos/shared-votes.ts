/** Lets a follower commit an entry without waiting for the leader's commit index. `README.md` has the safety argument. */
import type { Ballot, LogIndex, Millis, NodeId } from "../base/ids.ts";
import { nodeOf } from "./ballot.ts";
import type { Log } from "./log.ts";
import type { AcceptedMessage } from "./messages.ts";
import type { Outbox } from "./outbox.ts";

/** The first round trips of a new leader mostly measure its start-up work. */
const ROUND_TRIPS_MIN = 16;

/** Load also makes round trips long, so one short round trip outweighs all long ones for this time. */
export const NEAR_FOR_MS = 30_000;

/** The leader's side: knows which members gain from a shared vote, and which votes have left. */
export class SentVotes {
  /** Usually empty within one data centre. */
  readonly distant = new Set<NodeId>();
  /** The last log index whose vote has left. */
  index: LogIndex = 0;
  readonly #distantMs: Millis;
  readonly #links = new Map<NodeId, { trips: number; nearUntilMs: Millis }>();
  /** The votes that wait for a disk write, oldest first. */
  readonly #waiting: { readonly mark: number; readonly through: LogIndex }[] = [];

  constructor(distantMs: Millis) {
    this.#distantMs = distantMs;
  }

  /** Records the round trip of a heartbeat. */
  measured(member: NodeId, sentMs: Millis, nowMs: Millis): void {
    const link = this.#links.get(member) ?? { trips: 0, nearUntilMs: -Infinity };
    this.#links.set(member, link);
    link.trips += 1;
    if (nowMs - sentMs < this.#distantMs) link.nearUntilMs = nowMs + NEAR_FOR_MS;
    const isDistant = link.trips >= ROUND_TRIPS_MIN && nowMs > link.nearUntilMs;
    if (isDistant || this.#distantMs === 0) this.distant.add(member);
    else this.distant.delete(member);
  }

  /** Records a vote that leaves after the disk write `mark`, or at once if that is 0. */
  add(through: LogIndex, mark: number): void {
    if (mark === 0) this.index = through;
    else this.#waiting.push({ mark, through });
  }

  stored(mark: number): void {
    while (this.#waiting[0] !== undefined && this.#waiting[0].mark <= mark) {
      this.index = this.#waiting[0].through;
      this.#waiting.shift();
    }
  }
}

/** The follower's side: adds its own vote to the leader's. */
export class ReceivedVotes {
  /** The last log index that was committed in this way. */
  committedIndex: LogIndex = 0;
  readonly #self: NodeId;
  readonly #log: Log;
  readonly #outbox: Outbox;

  constructor(self: NodeId, { log, outbox }: { readonly log: Log; readonly outbox: Outbox }) {
    this.#self = self;
    this.#log = log;
    this.#outbox = outbox;
  }

  received(from: NodeId, { ballot, index }: AcceptedMessage): void {
    const leader = nodeOf(ballot);
    // A former leader still receives its own ordinary votes.
    if (leader === this.#self) return;
    if (from === leader) this.#voteThrough(index, ballot);
    else if (from === this.#self) this.#commitThrough(index, ballot);
  }

  /** Sends this node a vote for the entries that it has now. A missing entry that arrives later needs another fsync. */
  #voteThrough(through: LogIndex, ballot: Ballot): void {
    let index = this.#log.chosen;
    let mark = 0;
    for (; index < through; index += 1) {
      const entry = this.#log.get(index + 1);
      if (entry?.ballot !== ballot) break;
      mark = Math.max(mark, entry.mark);
    }
    if (index > this.#log.chosen)
      this.#outbox.send(this.#self, { kind: "accepted", ballot, index }, mark);
  }

  #commitThrough(index: LogIndex, ballot: Ballot): void {
    const before = this.#log.chosen;
    this.#log.chooseThrough(index, ballot);
    if (this.#log.chosen > before) this.committedIndex = Math.min(index, this.#log.chosen);
  }
}
