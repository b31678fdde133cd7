/**
 * Applies random entries of string and lock operations to the machine and to its twin, a naive reference model.
 * Replies, outcomes of waits, events and the output of LOCK.INFO and LOCK.QUEUE must be equal. A second replica
 * is occasionally checkpointed and restored, and must have the same digest and bookkeeping as the first. Long
 * queues have a separate test.
 *
 *     LOCK_TWIN_OPERATIONS=1000000 node --import tsx test/machine/locks/lock-twin.long.ts
 *
 * This runs until that many operations have been compared. `LOCK_TWIN_SEED` sets the first seed. Each seed
 * gives `RUNS_PER_SEED` runs, and a failing seed is printed with its minimal failing entries.
 */
import fc from "fast-check";
import * as assert from "uvu/assert";
import type { Reply } from "../../../src/base/reply.ts";
import { edgesOf } from "../../../src/commands/lock/lock-deadlocks.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import type { Entry } from "../../../src/machine/entry.ts";
import type { LockEvent } from "../../../src/machine/events.ts";
import type { LockEdge } from "../../../src/machine/locks/lock-views.ts";
import type { Machine } from "../../../src/machine/machine.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import { Comparison, Difference, show } from "../../twin/lock-comparison.ts";
import { field, LockInvariants } from "../../twin/lock-invariants.ts";
import { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { Draft, Plan } from "../../twin/lock-scenario.ts";
import {
  BYTES_PER_OPERATION,
  DATABASES,
  KEYS,
  MAKER_COUNT,
  stepOf,
  World,
} from "../../twin/lock-scenario.ts";
import type { TwinEvent } from "../../twin/lock-state.twin.ts";
import { stateOf } from "./lock-rig.ts";
import { Disk, localEntry, newMachine } from "../machine-fixture.ts";
import { ALL_EVENTS, lockEventsOf, outcomesOf } from "../../support/events.ts";

const OPERATIONS = Number(process.env["LOCK_TWIN_OPERATIONS"] ?? 0);
const SEED = Number(process.env["LOCK_TWIN_SEED"] ?? 1);
const RUNS_PER_SEED = 300;
/** Runs of the second test, which covers a backlog of expiries and does not compare with the twin. */
const BEHIND_RUNS = 100;
/** Runs of the third test, which covers long queues. The twin is slow on them. */
const CROWDED_RUNS = 8;
/** The owners in the third test. There are enough of them to make a queue build its owner index. */
const CROWD = Array.from({ length: 32 }, (_, index) => `one of many ${index}`);
const CROWDED_WAIT_MS = 100_000;
/** With larger time steps, most waits would end before a long queue could form. */
const CROWDED_STEP_MS_MAX = 30;
const ENTRIES_MAX = 40;
const PLACES = DATABASES.flatMap((db) => KEYS.map((key) => ({ db, key })));
const ALL_EDGES: Operation = { kind: "lock-edges", count: 1_000, waiters: [] };
/** The maximum number of time steps at the end of a run, for all remaining deadlines to pass. */
const DRAIN_MAX = 1_000;

const bytes = fc.uint8Array({ minLength: BYTES_PER_OPERATION, maxLength: BYTES_PER_OPERATION });
const drafts: fc.Arbitrary<Draft> = fc.record({
  step: fc.nat(255),
  operations: fc.array(bytes, { maxLength: 5, size: "max" }),
  checkpoint: fc.nat(9).map((chance) => chance === 9),
  restore: fc.nat(19).map((chance) => chance === 19),
});
const plans: fc.Arbitrary<Plan> = fc.record({
  left: fc.array(
    fc.nat(3).map((chance) => chance === 3),
    {
      minLength: MAKER_COUNT,
      maxLength: MAKER_COUNT,
    },
  ),
  drafts: fc.array(drafts, { minLength: 1, maxLength: ENTRIES_MAX, size: "max" }),
});

const totals = {
  operations: 0,
  compared: 0,
  granted: 0,
  ordered: 0,
  restored: 0,
  runs: 0,
  longest: 0,
};

/** The kind of run. `behind` does not compare with the twin, which cannot predict which expired key is processed next. */
type Kind = "all" | "behind" | "crowded";

suite(
  "machine/lock-twin",
  (test) => {
    test(`replies, outcomes, events and views are those of the reference model (seed ${SEED})`, () => {
      for (let seed = SEED; ; seed += 1) {
        runSeed(seed, "all");
        if (totals.operations >= OPERATIONS) break;
        console.log(`seed ${seed} is done, ${totals.operations} operations`);
      }

      console.log(`summary: seed ${SEED}, ${show(totals)}`);
      assert.ok(totals.granted > totals.operations / 100, "those who wait are granted");
      assert.ok(totals.ordered > totals.operations / 200, "an order among them was seen");
      assert.ok(totals.restored > 0, "replicas are restored");
    });

    test(`the invariants hold during a backlog of expired keys (seed ${SEED})`, () => {
      runSeed(SEED, "behind");
    });

    test(`long queues are those of the reference model (seed ${SEED})`, () => {
      runSeed(SEED, "crowded");

      assert.ok(totals.longest > 20, `at most ${totals.longest} wait for one lock`);
    });
  },
  { timeoutMs: 24 * 3_600_000 },
);

function runSeed(seed: number, kind: Kind): void {
  const body = (plan: Plan): void => {
    new Run(plan, kind).go();
  };
  const numRuns = { all: RUNS_PER_SEED, behind: BEHIND_RUNS, crowded: CROWDED_RUNS }[kind];
  // Shrinking a failure with a long queue takes minutes.
  const endOnFailure = kind === "crowded";
  const details = fc.check(fc.property(plans, body), { seed, numRuns, endOnFailure });
  if (!details.failed) return;
  const [plan] = details.counterexample ?? [];
  const story: string[] = [];
  let reason = String(details.errorInstance);
  try {
    if (plan !== undefined) new Run(plan, kind, story).go();
  } catch (thrown) {
    reason = String(thrown);
  }
  throw new Error(`seed ${seed}: ${reason}\n${story.join("\n")}`);
}

class Run {
  readonly #plan: Plan;
  readonly #kind: Kind;
  readonly #story: string[] | null;
  readonly #options: { limits: { expiredPerEntryMax: number } } | undefined;
  readonly #twin = new LockMachineTwin();
  readonly #world: World;
  readonly #comparison = new Comparison();
  readonly #steady: Machine;
  readonly #invariants: LockInvariants;
  readonly #disk = new Disk();
  /** The replica that is restored now and then. */
  #other: Machine;
  /** Entries since the last checkpoint. */
  #log: { index: number; entry: Entry }[] = [];
  #nowMs = 1_000;
  #wallMs = 1_700_000_000_000;
  #index = 0;

  constructor(plan: Plan, kind: Kind, story: string[] | null = null) {
    this.#plan = plan;
    this.#kind = kind;
    this.#story = story;
    this.#options = kind === "behind" ? { limits: { expiredPerEntryMax: 2 } } : undefined;
    // Crowded runs use every kind of operation.
    this.#world = new World(this.#twin, kind === "crowded" ? [] : plan.left);
    this.#steady = this.#newMachine();
    this.#other = this.#newMachine();
    this.#invariants = new LockInvariants(this.#steady, PLACES, (nowMs) => {
      const nextMs = this.#steady.inspect.nextDeadlineMs();
      return nextMs !== null && nextMs < nowMs;
    });
  }

  go(): void {
    for (const draft of this.#plan.drafts) {
      const stepMs = this.#isCrowded ? Math.min(stepOf(draft), CROWDED_STEP_MS_MAX) : stepOf(draft);
      this.#nowMs += stepMs;
      this.#wallMs += stepMs + (draft.step % 3) - 1;
      this.#apply(draft.operations);
      if (draft.checkpoint) this.#checkpoint();
      if (draft.restore) this.#restore();
    }
    this.#drain();
    totals.runs += 1;
    totals.compared += this.#comparison.compared;
    totals.ordered += this.#invariants.ordered;
  }

  get #isCrowded(): boolean {
    return this.#kind === "crowded";
  }

  #newMachine(): Machine {
    const machine = newMachine(this.#options);
    machine.buildEventsFor(ALL_EVENTS);
    return machine;
  }

  #apply(drawn: readonly Uint8Array[]): void {
    this.#world.wallMs = this.#wallMs;
    this.#index += 1;
    // All operations of an entry are generated from the state before it, as with concurrent clients.
    const asked = drawn.map((one) => {
      const bytes = this.#isCrowded ? oftenAsking(one) : one;
      const operation = this.#knownVictim(this.#world.operation(bytes));
      return this.#isCrowded ? crowded(operation, one) : operation;
    });
    const clock = { nowMs: this.#nowMs, wallMs: this.#wallMs };
    const operations = asked.map((operation) => this.#comparison.translate(operation));
    const entry = localEntry({ ...clock, operations });
    this.#story?.push(show({ nowMs: this.#nowMs, operations }));
    this.#log.push({ index: this.#index, entry });
    totals.operations += operations.length;

    const expected = this.#twin.apply({ ...clock, level: FEATURE_LEVEL, operations: asked });
    const actual = this.#steady.apply(entry, this.#index);
    const outcomes = outcomesOf(this.#steady);
    const events = lockEventsOf(this.#steady);
    this.#sameReplica(entry, actual);
    const wrong = this.#invariants.check(entry, actual, outcomes);
    if (wrong !== null) throw new Error(wrong);
    const twinOutcomes = this.#twin.takeOutcomes();
    const twinEvents = this.#twin.takeEvents();
    for (const { reply } of outcomes) if (Array.isArray(reply)) totals.granted += 1;
    expected.forEach((reply) => {
      if (reply === null || typeof reply !== "object" || !("kind" in reply)) return;
      if (reply.kind === "ticket") this.#world.tickets.push(reply.waiter);
    });
    if (this.#kind === "behind") return;
    this.#comparison.answers(
      asked,
      { replies: actual, outcomes },
      { replies: expected, outcomes: twinOutcomes },
    );
    this.#compareEvents(events, twinEvents);
    this.#compareViews();
  }

  /** The machine exposes waiter ids only through wait-for edges, so a waiter without an edge cannot be a victim. */
  #knownVictim(operation: Operation): Operation {
    if (operation.kind !== "lock-victim" || this.#comparison.knowsTicket(operation.waiter)) {
      return operation;
    }
    const { waiters } = this.#twin.state;
    const waiter = waiters.find(({ id }) => id === operation.waiter);
    const clock = { nowMs: this.#nowMs, wallMs: this.#wallMs };
    const numbers = new Set(
      edgesOf(this.#steady.read(ALL_EDGES, clock))
        .filter(({ owner, db }) => owner === waiter?.claim.owner && db === waiter.claim.db)
        .map((edge) => String(edge.waiter)),
    );
    const same = waiters.filter(({ claim }) => claim.owner === waiter?.claim.owner);
    const [number] = numbers;
    if (waiter === undefined || number === undefined || numbers.size !== 1 || same.length !== 1) {
      return { kind: "dbsize", db: 0, pick: 0 };
    }
    this.#comparison.ticket(number, waiter.id, "edge");
    return operation;
  }

  #sameReplica(entry: Entry, actual: Reply[]): void {
    const replies = this.#other.apply(entry, this.#index);
    const [others, events] = [this.#other.events, this.#steady.events];
    if (show(replies) !== show(actual)) throw new Difference("replica", replies, actual);
    if (show(others) !== show(events)) {
      throw new Difference("what the replica tells", others, events);
    }
    const digest = this.#other.digest();
    if (digest !== this.#steady.digest()) throw new Error("replicas differ");
    this.#sameBooks();
  }

  /** Compares the bookkeeping that the digest does not cover, but that later entries and the node depend on. */
  #sameBooks(): void {
    const clock = { nowMs: this.#nowMs, wallMs: this.#wallMs };
    const [own, other] = [this.#steady, this.#other].map((machine) => {
      const { stateBytes, waiterCount, sessionCount, ticketCount } = machine.inspect;
      const nextMs = machine.inspect.nextDeadlineMs();
      const edges = machine.read(ALL_EDGES, clock);
      const sessions = [...machine.inspect.sessionViews()];
      return { stateBytes, waiterCount, sessionCount, ticketCount, nextMs, edges, sessions };
    });
    if (show(own) !== show(other)) throw new Difference("the books of a replica", other, own);
  }

  #compareEvents(events: readonly LockEvent[], twin: readonly TwinEvent[]): void {
    for (const { db, key } of PLACES) {
      const actual = events.filter((one) => one.db === db && one.key === key);
      const expected = twin.filter((one) => one.db === db && one.key === key);
      const kinds = (all: readonly { kind: string; owner: string }[]): string =>
        all.map(({ kind, owner }) => `${kind} ${owner}`).join(", ");
      const where = `events of ${db}/${key}`;
      if (kinds(actual) !== kinds(expected)) {
        throw new Difference(where, kinds(actual), kinds(expected));
      }
      expected.forEach((event, index) => {
        const { token = "", queuePosition: position, session, reason } = actual[index] ?? {};
        const at = `${where}[${index}] ${event.kind}`;
        if (event.token !== 0) this.#comparison.token(token, event.token, at);
        else if (token !== "") throw new Difference(at, token, "no token");
        if (position !== event.position) throw new Difference(at, position, event.position);
        if (session !== event.session) throw new Difference(at, session, event.session);
        if (reason !== event.reason) throw new Difference(at, reason, event.reason);
      });
    }
  }

  #compareViews(): void {
    const clock = { nowMs: this.#nowMs + (this.#index % 3), wallMs: this.#wallMs };
    for (const { db, key } of PLACES) {
      const looks: Operation[] = [
        { kind: "lock-info", db, key },
        { kind: "lock-queue", db, key, count: 10_000 },
        { kind: "lock-get-options", db, key },
        { kind: "lock-token", db, key },
        { kind: "get", db, key },
        { kind: "type", db, key },
        { kind: "ttl", db, key, unit: "ms", absolute: false },
        { kind: "dbsize", db, pick: 0 },
      ];
      for (const look of looks) {
        const expected = this.#twin.read(look, clock);
        this.#comparison.reply(
          this.#steady.read(look, clock),
          expected,
          `${look.kind} ${db}/${key}`,
        );
      }
    }
    this.#compareSessions();
    for (const db of DATABASES) this.#compareLists(db, clock);
    // With this many waiters, the twin would take minutes to compute the wait-for edges.
    if (!this.#isCrowded) this.#compareEdges(clock);
    const next = this.#steady.inspect.nextDeadlineMs();
    const wanted = this.#twin.nextDeadlineMs();
    if (wanted !== null && (next === null || next > wanted)) {
      throw new Difference("next deadline", next, wanted);
    }
  }

  #compareSessions(): void {
    const { sessions, waiters, keys } = this.#twin.state;
    for (const key of KEYS) {
      const queue = waiters.filter(({ keys }) => keys.some((one) => one === key));
      totals.longest = Math.max(totals.longest, queue.length);
    }
    const actual = [...this.#steady.inspect.sessionViews()].map(
      ({ session, node, boot, endsMs }) => `${session} ${node} ${boot} ${endsMs}`,
    );
    const pending = keys.flatMap(({ holders }) =>
      holders.flatMap((holder) => [
        ...[holder, holder.reader].filter((one) => one?.provisional === true),
        ...holder.repeats.map(({ claim }) => claim),
      ]),
    );
    const expected = sessions.flatMap(({ id, homes, endsMs }) => {
      const elsewhere = pending.filter(
        (one) =>
          one?.session === id && !homes.some((at) => one.node === at.node && one.boot === at.boot),
      );
      return [...homes, ...elsewhere].map((at) => `${id} ${at?.node} ${at?.boot} ${endsMs}`);
    });
    if (show(actual.sort()) !== show(expected.sort())) {
      throw new Difference("sessions", actual, expected);
    }
    if (this.#steady.inspect.waiterCount !== waiters.length) {
      throw new Difference("waiters", this.#steady.inspect.waiterCount, waiters.length);
    }
    for (const { claim, async } of waiters) {
      const state = stateOf(this.#steady, claim);
      if (!async && state !== "waiting") {
        throw new Difference(`request ${claim.request}`, state, "waiting");
      }
    }
  }

  /** Compares a full LOCK.LIST iteration. Duplicates are allowed. */
  #compareLists(db: number, clock: { readonly nowMs: number; readonly wallMs: number }): void {
    const which = (["all", "held", "queued"] as const)[this.#index % 3] ?? "all";
    const owner = [null, "me", "7"][this.#index % 5] ?? null;
    const match = this.#index % 7 === 0 ? "[ab]" : null;
    const shown = new Set<string>();
    let cursor = 0;
    for (let step = 0; step < 100; step += 1) {
      const count = 1 + (this.#index % 3);
      const look = { kind: "lock-list", db, cursor, count, match, owner, which } as const;
      const page = this.#steady.read(look, clock);
      if (!Array.isArray(page)) throw new Difference("lock-list", page, "a page");
      const [next, locks] = page as readonly Reply[];
      for (const one of locks as readonly Reply[]) shown.add(String(field(one, "key")));
      cursor = Number(next);
      if (cursor === 0) break;
    }
    const expected = this.#twin.listed({ db, match, owner, which });
    const actual = [...shown].sort();
    if (cursor !== 0 || show(actual) !== show(expected)) {
      throw new Difference(`lock-list ${which} ${owner} in ${db}`, { actual, cursor }, expected);
    }
  }

  /** Compares reachability instead of edges, because the machine may omit transitively implied edges. */
  #compareEdges(clock: { readonly nowMs: number; readonly wallMs: number }): void {
    const { waiters } = this.#twin.state;
    const edges = edgesOf(this.#steady.read(ALL_EDGES, clock));
    for (const { claim } of waiters) {
      const { db, owner } = claim;
      const actual = reachedBy(edges, claim);
      const least = this.#twin.waitsFor(claim);
      const most = this.#twin.mayWaitFor(claim);
      const isTold = least.every((one) => actual.includes(one));
      if (!isTold || !actual.every((one) => most.includes(one))) {
        throw new Difference(`whom ${owner} waits for in ${db}`, actual, { least, most });
      }
      if (!this.#twin.isStuck(claim)) continue;
      const stuck = [owner, ...actual];
      if (!stuck.some((one) => reachedBy(edges, { db, owner: one }).includes(one))) {
        throw new Difference(`whom ${owner} waits for in ${db}`, actual, "a cycle");
      }
    }
  }

  #checkpoint(): void {
    this.#story?.push("checkpoint");
    this.#disk.write(this.#other);
    this.#log = [];
  }

  #restore(): void {
    this.#story?.push("restore");
    const restored = this.#disk.restore(this.#options);
    restored.buildEventsFor(ALL_EVENTS);
    for (const { index, entry } of this.#log) {
      restored.apply(entry, index);
    }
    if (restored.digest() !== this.#steady.digest()) throw new Error("restored replica differs");
    this.#other = restored;
    totals.restored += 1;
  }

  /** Advances time past all deadlines. Any waiter that remains has been lost by the machine. */
  #drain(): void {
    for (let step = 0; step < DRAIN_MAX; step += 1) {
      const next = this.#steady.inspect.nextDeadlineMs();
      if (next === null) break;
      this.#nowMs = Math.max(this.#nowMs, next) + 1;
      this.#apply([]);
      if (step === DRAIN_MAX - 1) throw new Error("time does not bring an end");
    }
    const left = this.#twin.state.waiters.length;
    if (this.#kind !== "behind" && left !== 0) throw new Error(`${left} wait for ever`);
    this.#checkpoint();
    this.#restore();
  }
}

/** This many operation kinds, counted from the first, request an exclusive or shared lock. */
const ASKING = 5;

/** Turns two out of three operations into lock requests. */
function oftenAsking(drawn: Uint8Array): Uint8Array {
  if ((drawn.at(-2) ?? 0) % 3 === 0) return drawn;
  const bytes = drawn.slice();
  bytes[0] = (drawn[0] ?? 0) % ASKING;
  return bytes;
}

/** Gives most single-lock requests a long wait and one of many owners. */
function crowded(operation: Operation, drawn: Uint8Array): Operation {
  if (operation.kind !== "lock-acquire" || operation.mode === "permits") return operation;
  const owner = CROWD[(drawn.at(-1) ?? 0) % CROWD.length] ?? operation.owner;
  return { ...operation, db: 0, key: KEYS[0], owner, waitMs: CROWDED_WAIT_MS };
}

/** Returns the owners that an owner waits for, directly or transitively. */
function reachedBy(edges: readonly LockEdge[], { db, owner }: Pick<LockEdge, "db" | "owner">) {
  const reached = new Set<string>();
  const open = [owner];
  for (let from = open.pop(); from !== undefined; from = open.pop()) {
    for (const edge of edges) {
      if (edge.db !== db || edge.owner !== from || edge.holder === from) continue;
      if (reached.has(edge.holder)) continue;
      reached.add(edge.holder);
      open.push(edge.holder);
    }
  }
  return [...reached].sort();
}
