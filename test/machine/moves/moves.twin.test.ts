/**
 * Applies random entries of string and lock operations to a reference model without groups, and to whichever of
 * two groups currently owns all slots. Between entries, the slots move, or return after a rejected move, or the
 * group is restored from its rows. `MOVES_TWIN_RUNS` sets the number of runs.
 */
// runner: slow
import * as assert from "uvu/assert";
import { Prng } from "../../../src/base/prng.ts";
import { ticketId } from "../../../src/machine/locks/tickets/ticket-id.ts";
import { guarded } from "../../../src/machine/moves/guard.ts";
import { needsGuard } from "../../../src/machine/operations/table.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { suite } from "../../support/suite.ts";
import { Comparison } from "../../twin/lock-comparison.ts";
import { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import { BYTES_PER_OPERATION, DATABASES, KEYS, stepOf, World } from "../../twin/lock-scenario.ts";
import { Disk, localEntry, programCommands } from "../machine-fixture.ts";
import { Group } from "./move-rig.ts";
import { outcomesOf } from "../../support/events.ts";

const RUNS = Number(process.env["MOVES_TWIN_RUNS"] ?? 80);
const ENTRIES = 40;

/** These operations refer to waiters by row id or store a record. Both are local to a group. */
const OF_ONE_GROUP = new Set(["lock-victim", "lock-look"]);

class Run {
  readonly #prng: Prng;
  readonly #twin = new LockMachineTwin();
  readonly #world = new World(this.#twin, []);
  readonly #comparison = new Comparison();
  readonly #disks = [new Disk(), new Disk()];
  #here = new Group(0, { commands: programCommands });
  #there = new Group(1, { commands: programCommands });
  #nowMs = 1_000;
  waitersMoved = 0;

  constructor(seed: number) {
    this.#prng = new Prng(`moves ${seed}`);
  }

  go(): void {
    this.#move();
    for (let entry = 0; entry < ENTRIES; entry += 1) {
      this.#apply();
      if (this.#prng.chance(1, 3)) this.#move();
      if (this.#prng.chance(1, 8)) this.#comeBack();
      if (this.#prng.chance(1, 4)) this.#restore();
      this.#compareViews();
    }
  }

  /** A move extends deadlines by one millisecond, which the reference model does not simulate. */
  #move(): void {
    const [from, to] = [this.#here, this.#there];
    const { stateBytes, waiterCount } = from.machine.inspect;
    from.move(to);
    to.nowMs += 1;
    [this.#here, this.#there] = [to, from];
    this.waitersMoved += waiterCount;
    assert.is(to.machine.inspect.stateBytes, stateBytes);
    const { sessionCount, ticketCount } = from.machine.inspect;
    assert.equal([from.machine.inspect.stateBytes, sessionCount, ticketCount], [0, 0, 0]);
    assert.is(from.machine.inspect.nextDeadlineMs(), null);
  }

  #comeBack(): void {
    this.#here.leave(this.#there);
    this.#there.refuse(this.#here);
    this.#here.end("return");
    this.#here.nowMs += 1;
  }

  #restore(): void {
    for (const { id, machine, options } of [this.#here, this.#there]) {
      this.#disks[id]?.write(machine);
      const restored = this.#disks[id]?.restore(options);
      assert.is(restored?.digest(), machine.digest());
      assert.is(restored?.inspect.stateBytes, machine.inspect.stateBytes);
    }
  }

  #asSent(operation: Operation): Operation {
    const isGuarded = needsGuard(operation) || operation.kind === "lock-session-attach";
    return isGuarded ? guarded(operation, { slot: 0 }) : operation;
  }

  #apply(): void {
    const group = this.#here;
    const draft = {
      step: this.#prng.below(256),
      operations: [],
      restore: false,
      checkpoint: false,
    };
    const stepMs = stepOf(draft);
    this.#nowMs += stepMs;
    for (const one of [this.#here, this.#there]) one.pass(stepMs);
    const { wallMs, machine } = group;
    this.#world.wallMs = wallMs;
    const bytes = (): Uint8Array =>
      Uint8Array.from({ length: BYTES_PER_OPERATION }, () => this.#prng.below(256));
    const asked = Array.from({ length: this.#prng.below(6) }, () =>
      this.#world.operation(bytes()),
    ).filter(({ kind }) => !OF_ONE_GROUP.has(kind));
    const operations = asked.map((one) => this.#asSent(this.#comparison.translate(one)));

    const expected = this.#twin.apply({ nowMs: this.#nowMs, wallMs, operations: asked });
    const entry = localEntry({ nowMs: group.nowMs, wallMs, operations });
    const replies = machine.apply(entry, machine.appliedIndex + 1);

    const outcomes = outcomesOf(machine).map((one) =>
      one.ticket === 0 ? one : { ...one, ticket: ticketId(group.id, one.ticket) },
    );
    for (const reply of expected) {
      const isMade = reply !== null && typeof reply === "object" && "kind" in reply;
      if (isMade && reply.kind === "ticket") this.#world.tickets.push(reply.waiter);
    }
    this.#twin.takeEvents();
    const twin = { replies: expected, outcomes: this.#twin.takeOutcomes() };
    this.#comparison.answers(asked, { replies, outcomes }, twin);
  }

  #compareViews(): void {
    assert.equal([this.#here.outcomes, this.#there.outcomes], [[], []], "a move ends no wait");
    const clock = { nowMs: this.#nowMs, wallMs: this.#here.wallMs };
    for (const db of DATABASES) {
      for (const key of KEYS) {
        const looks: Operation[] = [
          { kind: "lock-info", db, key },
          { kind: "lock-queue", db, key, count: 10_000 },
          { kind: "get", db, key },
          { kind: "ttl", db, key, unit: "ms", absolute: false },
        ];
        for (const look of looks) {
          const where = `${look.kind} ${db}/${key}`;
          this.#comparison.reply(this.#here.read(look), this.#twin.read(look, clock), where);
        }
      }
    }
  }
}

suite("machine/moves: twin", (test) => {
  test("locks that move between groups match a reference model without moves", () => {
    let waitersMoved = 0;
    for (let seed = 1; seed <= RUNS; seed += 1) {
      const run = new Run(seed);
      try {
        run.go();
      } catch (thrown) {
        throw new Error(`seed ${seed}: ${String(thrown)}`, { cause: thrown });
      }
      waitersMoved += run.waitersMoved;
    }

    assert.ok(waitersMoved > RUNS, `${waitersMoved} waiters have moved`);
  });

  test("a request whose owner came to share its lock while its session was away is granted as in the reference model", () => {
    new Run(1458).go();
  });

  test("a lock that was bound to two sessions and then unbound moves as in the reference model", () => {
    new Run(2246).go();
  });
});
