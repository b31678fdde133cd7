/**
 * Checks that locks are granted in queue order, and to no other client.
 *
 * Replicas are equal, so an entry is checked on the first replica that applies it. The operations on the lock
 * clients' keys also run on a reference model, the twin. The machine's replies, its wait outcomes, and the
 * holders and waiters of the affected keys must match the twin. This verifies that no request overtakes a
 * waiter, no lock is granted after the wait has timed out, readers and writers never overlap, permits are
 * counted once, and an ended session holds nothing. When slots move, their locks move between twins.
 */
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { OperationOrigin } from "../../../src/machine/entry.ts";
import type { Operation, OperationOf } from "../../../src/machine/operation.ts";
import { isMoved } from "../../../src/machine/replies/results.ts";
import { isInternal } from "../../twin/internal-operations.ts";
import { Difference, nameOf } from "../../twin/lock-comparison.ts";
import { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { Expected } from "../../twin/lock-state.twin.ts";
import { isArray, isQueued } from "../lock-history.ts";
import type { Count, Tally } from "../tally.ts";
import type { Checker, Step, Transfer } from "./checker.ts";
import { Violation } from "./checker.ts";
import { GroupComparison } from "./group-comparison.ts";
import { countOn, putInto, takeOutOf } from "./twin-moves.ts";

type Applied = Extract<Step, { kind: "applied" }>;

/**
 * These errors mean that the operation did not run in this entry, so they say nothing about the lock.
 *
 * Allowed by guarantees.md: "A request over a limit is rejected"
 * Allowed by guarantees.md: "The command may have run, or may run later."
 */
const NOT_NOW = /^(?:UNKNOWN|OOM|NOSCRIPT) /;

/** A waiter was refused to break a deadlock. */
export interface Refused {
  readonly group: GroupId;
  /** The owners in the cycle, starting and ending with the victim. */
  readonly cycle: readonly string[];
}

interface Facts {
  readonly twin: LockMachineTwin;
  /** Shared by all groups, like {@link newest}. */
  readonly comparison: GroupComparison;
  index: LogIndex;
  /** True time at which the newest entry was applied first. */
  appliedMs: number;
  /** The forwarded operations that have run, identified by node, boot and sequence number. */
  readonly executed: Set<string>;
  /** The newest token of each key, in the twin (`expected`) and in the machine (`actual`). */
  readonly newest: Map<string, { readonly expected: number; readonly actual: bigint }>;
}

export class LockQueue implements Checker {
  readonly name = "locks are granted in the order of their queues [L2]";
  readonly #groups: Facts[];
  /** The reference models of the keys in transit between groups, by transfer name. */
  readonly #packets = new Map<string, LockMachineTwin>();
  /** Caches {@link twins} until the next transfer. */
  #twins: readonly LockMachineTwin[] | null = null;
  /** The reference model that ran most recently. */
  #last = new LockMachineTwin();
  readonly #tally: Tally;
  readonly #onRefused: (refused: Refused, nowMs: number) => void;

  /** `onRefused` is called for each deadlock victim before it is removed from the twin. */
  constructor(
    groups: number,
    tally: Tally,
    onRefused: (refused: Refused, nowMs: number) => void = () => undefined,
  ) {
    this.#tally = tally;
    this.#onRefused = onRefused;
    const comparison = new GroupComparison();
    const newest: Facts["newest"] = new Map();
    this.#groups = Array.from({ length: groups }, () => ({
      twin: new LockMachineTwin(),
      comparison,
      index: 0,
      appliedMs: 0,
      executed: new Set(),
      newest,
    }));
  }

  /** The reference models of the groups at their newest applied entries, followed by those of the keys in transit. */
  get twins(): readonly LockMachineTwin[] {
    return (this.#twins ??= [...this.#groups.map(({ twin }) => twin), ...this.#packets.values()]);
  }

  /**
   * Returns the longest time that a deadline has been overdue in a group with a leader, or 0. `ledForMs` is
   * how long each group has had its current leader.
   */
  overdueMs(nowMs: number, ledForMs: readonly number[]): number {
    let most = 0;
    for (const [group, { twin, appliedMs }] of this.#groups.entries()) {
      // A new leader's group time goes on from the last entry.
      // Allowed by guarantees.md: "Leases do not count down while the cluster has no leader"
      const passedMs = Math.min(nowMs - appliedMs, ledForMs[group] ?? 0);
      most = Math.max(most, twin.nowMs + passedMs - (twin.nextDeadlineMs() ?? Infinity));
    }
    return most;
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied" || step.isVoid) return;
    const facts = this.#groups[step.group];
    if (facts === undefined || step.index <= facts.index) return;
    facts.index = step.index;
    facts.appliedMs = step.nowMs;
    try {
      this.#applied(step, facts);
    } catch (thrown) {
      if (!(thrown instanceof Difference)) throw thrown;
      const when = `log index ${step.index} of group ${step.group} at ${step.entry.nowMs} ms`;
      throw new Violation(this.name, `${when}: ${thrown.message}`);
    }
  }

  #applied(step: Applied, facts: Facts): void {
    const { entry, outcomes } = step;
    const { twin, comparison } = facts;
    const origins = new Map(entry.origins.map((origin) => [origin.index, origin]));
    const operations: Operation[] = [];
    const replies: Reply[] = [];
    const expected: Expected[] = [];
    comparison.group = step.group;
    comparison.skipsAddresses ||= entry.clients?.some((client) => client !== "") === true;
    countOn(twin, this.#last);
    this.#last = twin;
    twin.begin(entry);
    for (const [index, applied] of entry.operations.entries()) {
      const transfer = step.transfers?.get(index);
      if (transfer !== undefined) this.#transfer(twin, transfer);
      const givenUp = givenUpBy(applied);
      const isCancel = applied.kind === "wait-cancel";
      let operation = givenUp ?? (isCancel ? withdrawalOf(applied) : applied);
      const reply = step.replies[index] ?? null;
      const origin = origins.get(index);
      if (isError(reply) && NOT_NOW.test(reply.text)) continue;
      // If the client gave up, a no-op may already have used this sequence number.
      if (origin !== undefined && !isFirst(facts, origin)) continue;
      if (!isOfLocks(operation)) continue;
      if (operation.kind === "lock-victim") {
        // Only the machine knows whether the victim is still waiting.
        if (reply !== 1) continue;
        operation = { ...operation, waiter: this.#refused(step, facts, operation) };
      }
      operations.push(operation);
      // The twin has no tombstones of sessions: `LockBound` checks what clients are told of a loss.
      const hasTombstone = operation.kind === "lock-session-attach" && isArray(reply);
      replies.push(hasTombstone ? (reply[0] ?? null) : reply);
      const answer =
        givenUp === null
          ? twin.run(comparison.forTwin(withoutScript(operation), twin))
          : twin.giveUp(givenUp);
      // When a session is resumed, a group whose slots have moved returns no result to compare.
      // `LockRefused` checks the report of a cancellation against the twin's holders.
      expected.push(isMoved(reply) || isCancel ? { kind: "anything" } : answer);
      this.#count(operation, reply);
    }
    comparison.noteTokens(twin);
    comparison.answers(
      operations,
      { replies, outcomes },
      { replies: expected, outcomes: twin.takeOutcomes() },
    );
    twin.takeEvents();
    this.#tally.add(
      "locks granted in turn",
      outcomes.filter(({ reply }) => Array.isArray(reply)).length,
    );
    for (const key of twin.touched) compareKey(step, facts, key);
  }

  #transfer(twin: LockMachineTwin, { way, name, slots }: Transfer): void {
    this.#twins = null;
    const packet = this.#packets.get(name);
    if (way === "out") this.#packets.set(name, takeOutOf(twin, slots));
    if (way === "out" || packet === undefined) return;
    this.#packets.delete(name);
    this.#tally.add("waiters moved", packet.state.waiters.length);
    putInto(twin, packet);
  }

  /** Identifies the victim from its wait outcome, and returns its id in the twin. */
  #refused(
    { group, outcomes, nowMs }: Applied,
    { twin }: Facts,
    { cycle }: Extract<Operation, { kind: "lock-victim" }>,
  ): number {
    this.#tally.add("deadlock victims");
    const text = `DEADLOCK ${cycle.join(" -> ")}`;
    const told = outcomes.filter(({ reply }) => isError(reply) && reply.text === text).map(nameOf);
    const victim = twin.state.waiters.find(
      ({ claim, async, id }) =>
        claim.owner === cycle[0] && told.includes(nameOf({ ...claim, ticket: async ? id : 0 })),
    );
    if (victim === undefined) throw new Difference(text, told, "somebody of that name who waits");
    this.#onRefused({ group, cycle }, nowMs);
    return victim.id;
  }

  #count({ kind }: Operation, reply: Reply): void {
    if (kind === "lock-acquire" && typeof reply === "number") this.#tally.add("tickets");
    if (kind === "lock-acquire" && isArray(reply)) this.#tally.add("locks granted at once");
    if (kind === "lock-acquire-all" && isArray(reply)) this.#tally.add("locks granted together");
    const what = COUNTED[kind];
    if (what !== undefined && typeof reply === "number") this.#tally.add(what, reply);
  }
}

/** Operations that reply with a count, and the tally that each adds to. */
const COUNTED: { readonly [Kind in Operation["kind"]]?: Count } = {
  "lock-withdraw": "requests withdrawn",
  "lock-node-lost": "sessions of lost nodes",
  "lock-session-attach": "sessions taken over",
  "lock-break": "locks broken",
};

function compareKey({ entry, machine }: Applied, facts: Facts, key: string): void {
  const { twin, comparison, newest } = facts;
  for (const look of [
    { kind: "lock-info", db: 0, key },
    { kind: "lock-queue", db: 0, key, count: 1_000 },
  ] as const) {
    const actual = machine.read(look, entry);
    // The lock left the group in this entry, and is compared at its destination.
    if (isMoved(actual) && twin.find(0, key) === undefined) return;
    comparison.reply(actual, twin.read(look, entry), `${look.kind} ${key}`);
  }
  const expected = Math.max(0, ...(twin.find(0, key)?.holders ?? []).map(({ token }) => token));
  const before = newest.get(key) ?? { expected: 0, actual: 0n };
  // A downgraded hold keeps its earlier token.
  if (expected <= before.expected) return;
  const actual = BigInt(String(machine.read({ kind: "lock-token", db: 0, key }, entry)));
  if (actual <= before.actual) {
    throw new Difference(`newest token of ${key}`, String(actual), `above ${before.actual}`);
  }
  newest.set(key, { expected, actual });
}

function isFirst({ executed }: Facts, origin: OperationOrigin): boolean {
  const { node, boot, sequence } = origin;
  const name = `${node}.${boot}.${sequence}`;
  if (executed.has(name)) return false;
  executed.add(name);
  return true;
}

/**
 * True if the lock reference model must run this operation. That includes SET and scripts on keys shared with lock
 * clients.
 */
function isOfLocks(operation: Operation): boolean {
  if (operation.kind === "set") return isQueued(operation.key);
  if (operation.kind === "eval") return isQueued(operation.keys[0] ?? "");
  return operation.kind.startsWith("lock-") && !isInternal(operation);
}

function withdrawalOf({
  session,
  node,
  boot,
  request,
}: OperationOf<"lock-give-up" | "wait-cancel">): OperationOf<"lock-withdraw"> {
  return { kind: "lock-withdraw", session, node, boot, request };
}

/** Converts the operation of CLIENT UNBLOCK to the withdrawal of its request. Returns null for other operations. */
export function givenUpBy(
  operation: Operation,
): Extract<Operation, { kind: "lock-withdraw" }> | null {
  if (operation.kind === "wait-cancel") return operation.isGivenUp ? withdrawalOf(operation) : null;
  return operation.kind === "lock-give-up" ? withdrawalOf(operation) : null;
}

/** Replaces a release or extend script with the equivalent single operation. */
function withoutScript(operation: Operation): Operation {
  if (operation.kind !== "eval") return operation;
  const { db, keys, args } = operation;
  const [key = ""] = keys;
  const [compare = "", ttlMs] = args;
  const common = { db, key, when: "ifeq", compare } as const;
  if (ttlMs === undefined) return { kind: "delex", ...common };
  const expireMs = Number(ttlMs);
  const more = { value: compare, expireMode: "after", expireMs, answer: "integer" } as const;
  return { kind: "set", ...common, ...more };
}
