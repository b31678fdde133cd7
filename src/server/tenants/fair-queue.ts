/**
 * Start-time fair queueing: each flow has a queue in arrival order, and the flow that has been charged least goes next.
 * A flow that begins to wait starts level with the least charged of the waiting flows, so idle time earns no credit.
 */

interface Link<Item> {
  readonly item: Item;
  next: Link<Item> | null;
}

interface Backlog<Item> {
  head: Link<Item>;
  tail: Link<Item>;
}

export class FairQueue<Flow, Item> {
  readonly #backlogs = new Map<Flow, Backlog<Item>>();
  /** The virtual time at which each flow's next item starts. */
  readonly #tags = new Map<Flow, number>();
  #virtualTime = 0;

  get isEmpty(): boolean {
    return this.#backlogs.size === 0;
  }

  push(flow: Flow, item: Item): void {
    const link = { item, next: null };
    const backlog = this.#backlogs.get(flow);
    if (backlog === undefined) {
      this.#backlogs.set(flow, { head: link, tail: link });
      this.#tags.set(flow, Math.max(this.#tags.get(flow) ?? 0, this.#virtualTime));
      return;
    }
    backlog.tail.next = link;
    backlog.tail = link;
  }

  /** Returns the oldest item of a flow. */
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

  /** Call this for the work on a flow's first item, before {@link shift}. */
  charge(flow: Flow, cost: number): void {
    this.#tags.set(flow, (this.#tags.get(flow) ?? 0) + cost);
  }

  /** Removes the oldest item of a flow. */
  shift(flow: Flow): void {
    const backlog = this.#backlogs.get(flow);
    if (backlog?.head.next) backlog.head = backlog.head.next;
    else this.#backlogs.delete(flow);
    if (!this.isEmpty) return;
    this.#tags.clear();
    this.#virtualTime = 0;
  }
}
