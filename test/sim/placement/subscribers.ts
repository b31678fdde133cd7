/** Subscribers that come and go on all nodes, for the checker of event feeds. */
import type { Prng } from "../../../src/base/prng.ts";
import type { EventKind } from "../../../src/machine/events.ts";
import { HOLD_END_KINDS, LOCK_KINDS } from "../../../src/machine/events.ts";
import { STAGES } from "../../../src/group/subscriptions.ts";
import type { EventFeeds, Subscriber } from "../checkers/event-feeds.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import type { SimProcess } from "../host/process.ts";

/** Hosts always buffer some of these kinds, and the others only on demand. */
const KIND_SETS: readonly (readonly EventKind[])[] = [
  LOCK_KINDS,
  HOLD_END_KINDS,
  ["expired", "broken", "lost"],
  ["key-changed", "flushed"],
  ["lock-changed"],
  ["notify-generic", "notify-string", "notify-list", "notify-expired"],
];

const SUBSCRIBE_EVERY_MS = 60;

/** A subscriber with an infinite lifetime stays until its node crashes or the run ends. */
const LIFETIMES_MS = [30, 300, 1_000, Infinity];

export class Subscribers {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #feeds: EventFeeds;
  readonly #keys: readonly string[];
  readonly #open = new Map<Subscriber, SimProcess>();
  stopped = false;

  constructor(world: FaultyWorld, random: Prng, feeds: EventFeeds, keys: readonly string[]) {
    this.#world = world;
    this.#random = random;
    this.#feeds = feeds;
    this.#keys = keys;
  }

  start(): void {
    this.#world.events.in(this.#random.between(1, 2 * SUBSCRIBE_EVERY_MS) * 1000, () => {
      if (this.stopped) return;
      this.#subscribe();
      this.start();
    });
  }

  /** Describes events that a subscriber is still waiting for, or returns null. */
  unrest(): string | null {
    for (const [subscriber, process] of this.#open) {
      const backlog = process.alive ? this.#feeds.backlogOf(subscriber) : null;
      if (backlog !== null) return backlog;
    }
    return null;
  }

  #subscribe(): void {
    const random = this.#random;
    const { id: node, core, process, isReady, retired } = random.pick(this.#world.nodes);
    const kinds = random.pick(KIND_SETS);
    const key = random.chance(1, 3) ? random.pick(this.#keys) : null;
    const [stage, lifetimeMs] = [random.pick(STAGES), random.pick(LIFETIMES_MS)];
    if (core === null || process === null || !isReady || retired) return;
    const subscriber = { node, kinds, key };
    const about = key === null ? {} : { about: { db: 0, key } };
    process.post(0, () => {
      this.#open.set(subscriber, process);
      this.#feeds.subscribed(subscriber);
      const filter = { kinds: [...kinds, "gap" as const], stage, ...about };
      const unsubscribe = core.events.subscribe(filter, (events) => {
        const [{ kind, group }] = events;
        const isRemote = core.groups[group]?.hosted === null;
        if (isRemote && kind !== "gap") this.#world.tally.add("feed events checked", events.length);
        this.#feeds.delivered(subscriber, events);
        process.post(0, () => this.#feeds.checkSkips(subscriber));
      });
      if (lifetimeMs === Infinity) return;
      process.post(lifetimeMs * 1000, () => {
        unsubscribe();
        this.#feeds.checkSkips(subscriber);
        this.#feeds.unsubscribed(subscriber);
        this.#open.delete(subscriber);
      });
    });
  }
}
