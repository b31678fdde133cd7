/**
 * Checks that each list element goes to exactly one client, the longest waiter, and that no client waits
 * while an element is available.
 *
 * An entry is checked on the first replica that applies it. A simple model of the lists and their waiters
 * gives the expected result of each operation.
 */
import { present } from "../../../src/base/assert.ts";
import type { GroupId, NodeId, LogIndex } from "../../../src/base/ids.ts";
import { keySlot } from "../../../src/base/slots/key-slots.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { LockOutcome } from "../../support/events.ts";
import type { Operation, OperationOf } from "../../../src/machine/operation.ts";
import { isArray } from "../lock-history.ts";
import type { Checker, Step, Transfer } from "./checker.ts";
import { Violation } from "./checker.ts";
import { givenUpBy } from "./lock-queue.ts";
import { MOVE_ROUNDING_MS } from "./twin-moves.ts";

interface Waiting {
  readonly name: string;
  readonly node: NodeId;
  readonly boot: number;
  readonly keys: readonly string[];
  endsMs: number;
  /**
   * True if the waiter's node is considered lost or has ended the session.
   *
   * Allowed by locks.md: "When it ends, its waiting requests are cancelled"
   */
  isAway: boolean;
}

type Applied = Extract<Step, { kind: "applied" }>;

/** The lists and their waiters in one group, or in one packet (the keys in transit during a slot move). */
interface Place {
  readonly lists: Map<string, string[]>;
  /** In arrival order. */
  waiting: Waiting[];
  /** The log index of the group's newest entry. */
  index: LogIndex;
}

const emptyPlace = (): Place => ({ lists: new Map(), waiting: [], index: 0 });

export class Elements implements Checker {
  readonly name = "an element goes to who has waited longest [L15]";
  /** The lists and waiters of each group, and of each batch of keys in transit. */
  readonly #places = new Map<GroupId | string, Place>();
  /** The state of the group whose entry is being checked. */
  #here = emptyPlace();
  readonly #put = new Set<string>();
  readonly #taken = new Set<string>();
  readonly #told = new Set<string>();
  readonly #executed = new Set<string>();

  /** `groupOf` is the group that a key is in at first. */
  constructor(keys: readonly string[], groupOf: (key: string) => GroupId) {
    for (const key of keys) this.#place(groupOf(key)).lists.set(key, []);
  }

  /** Call this when a client's push is acknowledged. */
  put(element: string): void {
    if (!this.#put.has(element)) this.#fail(`${element} was acknowledged and is nowhere`);
  }

  /** Call this when a client receives an element. */
  taken(element: string): void {
    if (!this.#taken.has(element)) this.#fail(`${element} was told of and given to nobody`);
    if (this.#told.has(element)) this.#fail(`${element} was told to two`);
    this.#told.add(element);
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied" || step.isVoid) return;
    this.#here = this.#place(step.group);
    if (step.index <= this.#here.index) return;
    this.#here.index = step.index;
    this.#applied(step);
  }

  #place(name: GroupId | string): Place {
    const place = this.#places.get(name) ?? emptyPlace();
    this.#places.set(name, place);
    return place;
  }

  #transfer({ way, name, slots, packet }: Transfer, nowMs: number): void {
    const [from, to] =
      way === "out" ? [this.#here, this.#place(name)] : [this.#place(name), this.#here];
    const moves = (key: string): boolean => slots.has(keySlot(0, key));
    for (const [key, list] of from.lists) {
      if (moves(key) && from.lists.delete(key)) to.lists.set(key, list);
    }
    const moved = from.waiting.filter(({ keys }) => keys.some(moves));
    from.waiting = from.waiting.filter((one) => !moved.includes(one));
    to.waiting.push(...moved);
    if (way === "in")
      for (const one of moved) one.endsMs += nowMs - packet.nowMs + MOVE_ROUNDING_MS;
  }

  #applied({ group, entry, replies, outcomes, machine, transfers }: Applied): void {
    // Waits time out before any slot leaves the group.
    this.#here.waiting = this.#here.waiting.filter(({ endsMs }) => endsMs >= entry.nowMs);
    const origins = new Map(entry.origins.map((origin) => [origin.index, origin]));
    const expected: string[] = [];
    for (const [index, operation] of entry.operations.entries()) {
      const reply = replies[index] ?? null;
      const origin = origins.get(index);
      const name = origin && `${group} ${origin.node}.${origin.boot}.${origin.sequence}`;
      if (isError(reply) || (name !== undefined && this.#executed.has(name))) continue;
      if (name !== undefined) this.#executed.add(name);
      const transfer = transfers?.get(index);
      if (transfer !== undefined) this.#transfer(transfer, entry.nowMs);
      this.#run(operation, reply, entry.nowMs);
      expected.push(...this.#handOut(entry.nowMs));
    }
    this.#compare(outcomes, expected, entry.nowMs);
    for (const [key, list] of this.#here.lists) {
      const args = ["lrange", key, "0", "-1"];
      const look = { kind: "command", db: 0, args, keys: [key], write: false } as const;
      const there = JSON.stringify(machine.read(look, entry));
      if (there !== JSON.stringify(list)) this.#fail(`${key} has ${there}, not ${list.join(" ")}`);
    }
  }

  #run(applied: Operation, reply: Reply, nowMs: number): void {
    const operation = givenUpBy(applied) ?? applied;
    if (operation.kind === "lock-withdraw") {
      const { session, request } = operation;
      this.#here.waiting = this.#here.waiting.filter(
        ({ name }) => name !== `${session} ${request}`,
      );
    } else if (operation.kind === "lock-node-lost") {
      const { node, boot } = operation;
      for (const one of this.#here.waiting) one.isAway ||= one.node === node && one.boot <= boot;
    } else if (operation.kind === "lock-session-end") {
      for (const one of this.#here.waiting)
        one.isAway ||= one.name.startsWith(`${operation.session} `);
    }
    if (operation.kind === "command" && operation.args[0] === "rpush") {
      const [, key = "", element = ""] = operation.args;
      this.#put.add(element);
      this.#here.lists.get(key)?.push(element);
    } else if (operation.kind === "element-put-back") {
      // The element is put back because its client disconnected before receiving it.
      const [, , back = ""] = operation.args;
      // Allowed by reference/redis-differences.md: "If a client disconnects before it receives a popped element,
      // Paxlock puts the element back."
      if (this.#told.has(back)) this.#fail(`${back} was told of, and put back`);
      if (!this.#taken.delete(back)) this.#fail(`${back} was put back, and nobody had it`);
      this.#here.lists.get(operation.key)?.unshift(back);
    } else if (operation.kind === "element-pop") {
      this.#ask(operation, reply, nowMs);
    }
  }

  #ask({ keys, waitMs, asker }: OperationOf<"element-pop">, reply: Reply, nowMs: number): void {
    const key = keys.find((one) => (this.#here.lists.get(one)?.length ?? 0) > 0);
    if (key !== undefined) {
      const element = this.#take(key);
      if (elementOf(reply) !== element) this.#fail(`${element} was there, not what was answered`);
      return;
    }
    if (isArray(reply)) this.#fail("an element was answered that is in no list");
    const { session, request, node, boot } = present(asker ?? undefined, "simulated clients wait");
    const name = `${session} ${request}`;
    this.#here.waiting.push({ name, node, boot, keys, endsMs: nowMs + waitMs, isAway: false });
  }

  #take(key: string): string {
    const element = this.#here.lists.get(key)?.shift() ?? "";
    this.#taken.add(element);
    return element;
  }

  /** Assigns available elements to waiters, and returns the expected deliveries. */
  #handOut(nowMs: number): string[] {
    const handed: string[] = [];
    for (const key of this.#here.lists.keys()) {
      while ((this.#here.lists.get(key)?.length ?? 0) > 0) {
        const next = this.#here.waiting.find(
          (one) => one.keys.includes(key) && !one.isAway && one.endsMs >= nowMs,
        );
        if (next === undefined) break;
        this.#here.waiting = this.#here.waiting.filter((one) => one !== next);
        handed.push(`${next.name}: ${this.#take(key)}`);
      }
    }
    return handed;
  }

  #compare(outcomes: readonly LockOutcome[], expected: readonly string[], nowMs: number): void {
    const actual: string[] = [];
    for (const { session, request, reply } of outcomes) {
      const name = `${session} ${request}`;
      const element = elementOf(reply);
      if (element !== null) {
        actual.push(`${name}: ${element}`);
        continue;
      }
      const ended = this.#here.waiting.find((one) => one.name === name);
      if (ended === undefined) continue;
      if (!ended.isAway && ended.endsMs >= nowMs) this.#fail(`${name} was sent home too early`);
      this.#here.waiting = this.#here.waiting.filter((one) => one !== ended);
    }
    if (actual.join() !== expected.join()) {
      this.#fail(`handed out: ${actual.join() || "nothing"}, not ${expected.join() || "nothing"}`);
    }
  }

  #fail(what: string): never {
    throw new Violation(this.name, `log index ${this.#here.index}: ${what}`);
  }
}

function elementOf(reply: Reply): string | null {
  if (!isArray(reply)) return null;
  const [, elements = null] = reply;
  return isArray(elements) ? String(elements[0]) : null;
}
