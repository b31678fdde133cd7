/** The checkers of a run with agents. They see only what the applications see. */
import type { ClientReply } from "../../../src/resp/reply-parser.ts";
import { isErrorReply } from "../../../src/resp/reply-parser.ts";
import { Violation } from "../checkers/checker.ts";
import type { Result } from "./connection.ts";

export function isFailure(result: Result): boolean {
  return result === undefined || isErrorReply(result);
}

/**
 * True if the command may have run, or may still run. Every other error promises that it has not.
 *
 * Allowed by guarantees.md: "The command may have run, or may run later."
 */
export function isUncertain(result: Result): boolean {
  return result === undefined || (isErrorReply(result) && result.text.startsWith("UNKNOWN"));
}

/** A key that only one application increments. A command in the wrong database would find another value. */
export class Counter {
  readonly key: string;
  #value = 0;
  /** The increments with an uncertain result that no reply has shown yet. */
  #uncertain = 0;

  constructor(key: string) {
    this.key = key;
  }

  incremented(result: Result): void {
    if (isUncertain(result)) this.#uncertain += 1;
    else if (!isFailure(result)) this.#saw(result, this.#value + 1);
  }

  read(result: Result): void {
    if (!isFailure(result)) this.#saw(result ?? 0, this.#value);
  }

  #saw(result: Result, least: number): void {
    const value = Number(result);
    if (!(value >= least && value <= least + this.#uncertain)) {
      const what = `${this.key} is ${JSON.stringify(result)}, not ${least} to ${least + this.#uncertain}`;
      throw new Violation("a command takes effect once, and its reply is true [S1]", what);
    }
    this.#uncertain -= value - least;
    this.#value = value;
  }
}

export interface Message {
  readonly text: string;
  readonly channel: string;
  readonly sentAtMs: number;
  /** Infinity until the publisher has its reply. */
  confirmedAtMs: number;
}

/** One subscription of one connection. */
export class Subscription {
  readonly #name: string;
  readonly #sinceMs: number;
  readonly #received = new Set<Message>();

  constructor(name: string, sinceMs: number) {
    this.#name = name;
    this.#sinceMs = sinceMs;
  }

  received(message: Message): void {
    if (this.#received.has(message))
      throw new Violation(
        "a message is delivered once [S5]",
        `${this.#name} got ${message.text} again`,
      );
    this.#received.add(message);
  }

  /** Returns a missing message that was published during the subscription, and confirmed before `ms`. */
  missing(messages: Iterable<Message>, ms: number): Message | undefined {
    for (const message of messages) {
      const isDue = message.sentAtMs > this.#sinceMs && message.confirmedAtMs < ms;
      if (isDue && !this.#received.has(message)) return message;
    }
    return undefined;
  }
}

/** Compares the order of a lock's grants with the orders that LOCK.QUEUE has shown. */
class QueueOrder {
  readonly #queues: (readonly string[])[] = [];
  readonly #tokens = new Map<string, number>();

  saw(owners: readonly string[]): void {
    this.#queues.push(owners);
  }

  /** Returns an owner that this one has overtaken, or was overtaken by. */
  granted(owner: string, token: number): string | undefined {
    this.#tokens.set(owner, token);
    for (const queue of this.#queues.filter((owners) => owners.includes(owner))) {
      const swapped = queue.find((other, at) => {
        const otherToken = this.#tokens.get(other) ?? token;
        return (at - queue.indexOf(owner)) * (otherToken - token) < 0;
      });
      if (swapped !== undefined) return swapped;
    }
    return undefined;
  }
}

/** The shared state of one database's applications. */
export class Ledger {
  readonly messages = new Map<string, Message>();
  readonly queue = new QueueOrder();
  /**
   * The pops that have returned UNKNOWN, or whose agent could not cancel them when their connection closed.
   *
   * Allowed by known-limits.md: "A pop can lose its element if its agent fails, or is cut off for 30 seconds"
   */
  uncertainPops = 0;
  readonly #holders = new Map<string, { readonly owner: string; readonly untilMs: number }>();
  readonly #replaced = new Set<ClientReply>();
  readonly #pushed = new Set<string>();
  readonly #popped = new Set<string>();

  granted(key: string, owner: string, nowMs: number, untilMs: number): void {
    if (untilMs <= nowMs) return;
    const holder = this.#holders.get(key);
    if (holder !== undefined && holder.untilMs > nowMs)
      throw new Violation("a lock has one holder", `${holder.owner} and ${owner} hold ${key}`);
    this.#holders.set(key, { owner, untilMs });
  }

  releasing(key: string, owner: string): void {
    if (this.#holders.get(key)?.owner === owner) this.#holders.delete(key);
  }

  /** A transaction has replaced the unique value that it had read from a watched key. */
  replaced(value: ClientReply): void {
    if (this.#replaced.has(value))
      throw new Violation(
        "WATCH notices every write",
        `two transactions replaced ${JSON.stringify(value)}`,
      );
    this.#replaced.add(value);
  }

  pushed(element: string): void {
    this.#pushed.add(element);
  }

  popped(element: string): void {
    if (this.#popped.has(element))
      throw new Violation("an element is delivered once", `${element} was popped twice`);
    this.#popped.add(element);
  }

  /** True if {@link checkElements} would fail with `rest` in the list. */
  lacksElements(rest: readonly string[]): boolean {
    const lost = [...this.#pushed].filter((one) => !this.#popped.has(one) && !rest.includes(one));
    return lost.length > this.uncertainPops;
  }

  /** Call this at the end, after the rest of the list has been passed to {@link popped}. */
  checkElements(): void {
    const lost = [...this.#pushed].filter((element) => !this.#popped.has(element));
    if (lost.length > this.uncertainPops)
      throw new Violation("no element is lost without notice", `${lost.join()} never arrived`);
  }
}
