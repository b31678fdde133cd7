/** The delivery of one Pub/Sub message to the subscribers on this node, in steps of about 0.1 ms. */
import { PATTERN_COMPARISONS_MAX, TENANT_PATTERN_COMPARISONS_MAX } from "../../base/limits.ts";
import type { Viewer } from "../../commands/access/visibility.ts";
import { matchesChannel } from "../../commands/redis/pubsub.ts";
import type { Delivery } from "../../group/tenant-meter.ts";
import { bareName, ownerOf } from "../../machine/namespace.ts";
import type { MessageOrigin, Subscriber } from "./subscriber.ts";
import { Frame } from "./subscriber.ts";

/** A step ends after it has compared or copied about this many bytes. This only decides how often the time is checked. */
const STEP_BYTES = 16 * 1024;

/** The bytes that each pattern or subscriber adds to a step. */
const VISIT_BYTES = 64;

/** The memory of a waiting delivery, without its channel and message. */
const OVERHEAD_BYTES = 384;

/** The subscribers of a channel or pattern, each with the number of its subscription, in ascending order. */
export type Listeners = Map<Subscriber, number>;

export interface Pattern {
  readonly text: string;
  /** Every matching channel contains this text. */
  readonly required: string;
  /** The number of the subscription that has added the pattern. */
  readonly since: number;
  readonly listeners: Listeners;
}

export interface Publication {
  /** Includes the tenant prefix. */
  readonly channel: string;
  /** A function is called at most once, and only if the message has a subscriber. */
  readonly message: string | (() => string);
  readonly sharded?: boolean;
  readonly origin?: MessageOrigin;
  readonly skipsClusterPort?: boolean;
  readonly accepts?: (viewer: Viewer) => boolean;
  /** Returns another message for a subscriber that may see only a part of this one, or else null. */
  readonly redacted?: (viewer: Viewer) => string | null;
}

/** The maps are live: they may change between two steps. */
interface Candidates {
  readonly direct: Listeners | undefined;
  readonly patterns: ReadonlyMap<string, Pattern> | undefined;
  /** The number of the latest subscription when the message was published. Later ones do not receive it. */
  readonly joins: number;
  /** Disconnects a subscriber that may have missed a message, and removes its subscriptions. */
  readonly drop: (subscriber: Subscriber) => void;
}

export class FanOut implements Delivery {
  readonly bytes: number;
  receivers = 0;
  isFinished = false;
  onFinished: ((receivers: number) => void) | undefined;
  readonly #publication: Publication;
  readonly #candidates: Candidates;
  #steps: Generator<void, void> | null = null;
  #stepBytes = 0;
  #message: string | null = null;
  #comparisonsLeft = PATTERN_COMPARISONS_MAX;

  constructor(publication: Publication, candidates: Candidates) {
    const { channel, message } = publication;
    this.#publication = publication;
    this.#candidates = candidates;
    this.bytes =
      OVERHEAD_BYTES +
      channel.length +
      (typeof message === "string" ? message.length : OVERHEAD_BYTES);
  }

  step(): boolean {
    this.#stepBytes = 0;
    this.#steps ??= this.#run();
    if (this.#steps.next().done === true) this.#finish();
    return this.isFinished;
  }

  abandon(): void {
    const { direct, patterns, joins } = this.#candidates;
    if (direct !== undefined) this.#drop(direct);
    for (const { since, listeners } of patterns?.values() ?? []) {
      if (since > joins) break;
      // Dropping the later subscribers too removes the pattern, so that the next delivery need not visit it.
      this.#drop(listeners);
    }
    this.#finish();
  }

  *#run(): Generator<void, void> {
    const { direct, patterns, joins } = this.#candidates;
    const { channel, sharded = false } = this.#publication;
    const shown = bareName(channel);
    if (direct !== undefined) yield* this.#send(direct, [sharded ? "smessage" : "message", shown]);
    if (patterns === undefined) return;
    for (const pattern of patterns.values()) {
      if (pattern.since > joins) return;
      if (shown.includes(pattern.required) && this.#matches(pattern, shown))
        yield* this.#send(pattern.listeners, ["pmessage", pattern.text, shown]);
      this.#stepBytes += VISIT_BYTES + shown.length;
      if (this.#stepBytes >= STEP_BYTES) yield;
    }
  }

  #matches({ text, listeners }: Pattern, shown: string): boolean {
    const most =
      ownerOf(this.#publication.channel) === 0 ? Infinity : TENANT_PATTERN_COMPARISONS_MAX;
    const allowed = Math.min(this.#comparisonsLeft, most);
    const budget = { comparisonsLeft: allowed };
    const isMatch = matchesChannel(text, shown, budget);
    // Once the comparisons are used up, the remaining patterns still get their free ones.
    const used = allowed - Math.max(0, budget.comparisonsLeft);
    this.#comparisonsLeft -= used;
    this.#stepBytes += used + text.length;
    if (budget.comparisonsLeft < 0) this.#drop(listeners);
    return isMatch;
  }

  *#send(listeners: Listeners, head: readonly string[]): Generator<void, void> {
    const { channel, message, accepts, redacted, skipsClusterPort = false } = this.#publication;
    const text = (this.#message ??= typeof message === "string" ? message : message());
    const frame = new Frame([...head, text], this.#publication.origin);
    for (const [subscriber, since] of listeners) {
      if (since > this.#candidates.joins) return;
      const { session } = subscriber;
      if (!skipsClusterPort || session.listener !== "cluster") {
        this.receivers += 1;
        if (accepts?.(session) !== false) {
          const own = redacted?.(session) ?? null;
          subscriber.push(
            own === null ? frame : new Frame([...head, own], this.#publication.origin),
          );
        }
      }
      this.#stepBytes += VISIT_BYTES + channel.length + text.length;
      if (this.#stepBytes >= STEP_BYTES) yield;
    }
  }

  #drop(listeners: Listeners): void {
    for (const subscriber of [...listeners.keys()]) this.#candidates.drop(subscriber);
  }

  #finish(): void {
    this.isFinished = true;
    this.onFinished?.(this.receivers);
  }
}
