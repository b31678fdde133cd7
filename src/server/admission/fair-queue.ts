/**
 * Start-time fair queueing: each flow has a queue in arrival order, and the flow that has been charged least goes next.
 * Urgent items go first within their flow.
 * A flow that begins to wait starts level with the least charged of the waiting flows, so idle time earns no credit.
 */

/** After this many urgent items in a row, another item gets its turn, so that a bulk delete starves nothing. */
export const URGENT_IN_A_ROW_MAX = 64;

interface Link<Item> {
  readonly item: Item;
  next: Link<Item> | null;
}

interface Backlog<Item> {
  head: Link<Item>;
  tail: Link<Item>;
  /** The last of the urgent items at the head, and the urgent items that have passed the item after it. */
  lastUrgent: Link<Item> | null;
  passed: number;
}

export class FairQueue<Flow, Item> {
  readonly #backlogs = new Map<Flow, Backlog<Item>>();
  /** The virtual time at which each flow's next item starts. */
  readonly #tags = new Map<Flow, number>();
  #virtualTime = 0;

  get isEmpty(): boolean {
    return this.#backlogs.size === 0;
  }

  push(flow: Flow, item: Item, isUrgent = false): void {
    const link: Link<Item> = { item, next: null };
    const backlog = this.#backlogs.get(flow);
    if (backlog === undefined) {
      const lastUrgent = isUrgent ? link : null;
      this.#backlogs.set(flow, { head: link, tail: link, lastUrgent, passed: 0 });
      this.#tags.set(flow, Math.max(this.#tags.get(flow) ?? 0, this.#virtualTime));
      return;
    }
    if (isUrgent && ++backlog.passed > URGENT_IN_A_ROW_MAX) {
      backlog.lastUrgent =
        backlog.lastUrgent === null ? backlog.head : (backlog.lastUrgent.next ?? backlog.tail);
      backlog.passed = 1;
    }
    const before = isUrgent ? backlog.lastUrgent : backlog.tail;
    link.next = before === null ? backlog.head : before.next;
    if (before === null) backlog.head = link;
    else before.next = link;
    if (link.next === null) backlog.tail = link;
    if (isUrgent) backlog.lastUrgent = link;
  }

  /** Returns the first item of a flow. */
  first(flow: Flow): Item | undefined {
    return this.#backlogs.get(flow)?.head.item;
  }

  /** Returns the item that is next, among the first items of the flows for which `mayStart` is true. */
  next(mayStart?: (item: Item) => boolean): Item | undefined {
    let next: Item | undefined;
    let nextTag = Infinity;
    let leastTag = Infinity;
    for (const [flow, { head }] of this.#backlogs) {
      const tag = this.#tags.get(flow) ?? 0;
      leastTag = Math.min(leastTag, tag);
      if (tag >= nextTag || mayStart?.(head.item) === false) continue;
      next = head.item;
      nextTag = tag;
    }
    if (leastTag !== Infinity) this.#virtualTime = leastTag;
    return next;
  }

  /** Removes and returns an item that directly follows its flow's urgent ones, if `mayLeave` is true for it. */
  takeBehindUrgent(mayLeave: (item: Item) => boolean): Item | undefined {
    for (const backlog of this.#backlogs.values()) {
      const { lastUrgent } = backlog;
      const link = lastUrgent?.next ?? null;
      if (lastUrgent === null || link === null || !mayLeave(link.item)) continue;
      lastUrgent.next = link.next;
      if (link.next === null) backlog.tail = lastUrgent;
      return link.item;
    }
    return undefined;
  }

  /** Call this for the work on a flow's first item, before {@link shift}. */
  charge(flow: Flow, cost: number): void {
    this.#tags.set(flow, (this.#tags.get(flow) ?? 0) + cost);
  }

  /** Removes the first item of a flow. */
  shift(flow: Flow): void {
    const backlog = this.#backlogs.get(flow);
    if (backlog !== undefined && backlog.lastUrgent === backlog.head) backlog.lastUrgent = null;
    if (backlog?.head.next) backlog.head = backlog.head.next;
    else this.#backlogs.delete(flow);
    if (!this.isEmpty) return;
    this.#tags.clear();
    this.#virtualTime = 0;
  }
}
