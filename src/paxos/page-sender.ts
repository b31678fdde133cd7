/** Answers the `learn` requests of lagging peers, with pages that are sized for each peer's link. */
import { BulkWindow } from "../base/scheduling/bulk-window.ts";
import type { Ballot, LogIndex, NodeId } from "../base/ids.ts";
import type { Leadership } from "./leadership.ts";
import { SMALL_VALUE_BYTES } from "./leadership.ts";
import type { Log } from "./log.ts";
import type { LearnMessage } from "./messages.ts";
import type { GroupSettings } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import type { AcceptedEntry } from "./records.ts";

/** A peer that rejects heartbeats never shows that a page has left the link. By default, this is 12.8 s. */
const TRANSIT_RETRANSMITS_MAX = 64;

/** The last page that a peer was sent. A request for log index `next` acknowledges it. */
interface SentPage {
  readonly from: LogIndex;
  readonly next: LogIndex;
  readonly tick: number;
  readonly window: BulkWindow;
  /** The ballot and the heartbeat round after which a leader sent a large page. Otherwise null. */
  readonly after: { readonly ballot: Ballot; readonly round: number } | null;
}

export class PageSender {
  readonly #settings: GroupSettings;
  readonly #log: Log;
  readonly #outbox: Outbox;
  readonly #sent = new Map<NodeId, SentPage>();

  constructor(settings: GroupSettings, parts: { readonly log: Log; readonly outbox: Outbox }) {
    this.#settings = settings;
    this.#log = parts.log;
    this.#outbox = parts.outbox;
  }

  /** `leadership` is null unless this node is the leader. */
  send(peer: NodeId, { from }: LearnMessage, tick: number, leadership: Leadership | null): void {
    const last = this.#sent.get(peer);
    if (last?.from === from && this.#mayBeInTransit(peer, last, tick, leadership)) return;
    const isNext = last?.next === from;
    const window = isNext ? last.window : new BulkWindow(this.#settings.pageBytes);
    if (isNext) window.acknowledged(window.bytes, tick - last.tick);
    const entries = this.#read(from, window.bytes);
    const isLarge = entries.reduce((sum, { value }) => sum + value.length, 0) > SMALL_VALUE_BYTES;
    const after =
      isLarge && leadership !== null
        ? { ballot: leadership.ballot, round: leadership.round }
        : null;
    if (entries.length === 0) this.#sent.delete(peer);
    else this.#sent.set(peer, { from, next: from + entries.length, tick, window, after });
    const { cut, chosen } = this.#log;
    this.#outbox.send(peer, { kind: "learned", from, entries, chosen, cut }, 0);
  }

  disconnected(peer: NodeId): void {
    this.#sent.delete(peer);
  }

  #mayBeInTransit(
    peer: NodeId,
    page: SentPage,
    tick: number,
    leadership: Leadership | null,
  ): boolean {
    if (page.after === null || page.after.ballot !== leadership?.ballot) return false;
    if (tick - page.tick > TRANSIT_RETRANSMITS_MAX * this.#settings.retransmitTicks) return false;
    return leadership.mayBeInTransit(peer, page.after.round);
  }

  #read(from: LogIndex, pageBytes: number): AcceptedEntry[] {
    const entries: AcceptedEntry[] = [];
    const { chosen } = this.#log;
    let bytes = 0;
    for (let index = from; index <= chosen; index += 1) {
      const entry = this.#log.get(index);
      if (entry === undefined || entries.length === this.#settings.pageEntries) break;
      if (entries.length > 0 && bytes >= pageBytes) break;
      const { value } = entry;
      entries.push({ index, ballot: entry.ballot, value });
      bytes += value.length;
    }
    return entries;
  }
}
