/**
 * Runs short trials, each on a new key, and checks their replies: WATCH on a key that comes and goes, a hash lock in a
 * full tenant, a write during a DELAY, and a hash, a DELAY or a WATCH on a Redlock port against the main port.
 */
import { DATABASES, FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError, NIL_ARRAY } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { mergeOk } from "../../../src/commands/plans.ts";
import { FEATURE_LEVEL, FEATURES } from "../../../src/machine/feature-level.ts";
import type { Operation, WatchedKey } from "../../../src/machine/operation.ts";
import { Violation } from "../checkers/checker.ts";
import type { Ask } from "../dispatch.ts";
import type { FaultyWorld } from "../fault-injector.ts";

const ROOMY = FIRST_TENANT_DATABASE + 2;
const FULL = FIRST_TENANT_DATABASE + 3;

/** A second hash fits, but not its holder. */
const FULL_BYTES = 1_400;

const LEASE_MS = 600;

type Send = (ask: Ask, resolve: (reply: Reply) => void) => void;

function operationOf(db: number, line: string): Operation {
  const parsed = machineCommands.parse(line.split(" "), db, FEATURE_LEVEL, undefined);
  if (parsed.kind !== "operation") throw new Error(`${line} is not an operation`);
  return parsed.operation;
}

function transactionOf(
  db: number,
  lines: readonly string[],
  watched: WatchedKey[] = [],
): Operation {
  return { kind: "transaction", watched, operations: lines.map((line) => operationOf(db, line)) };
}

/** Returns commands that use so many row IDs that the next deletion renumbers the newest chunk of the deletion log. */
function agingLines(key: string): string[] {
  const keys = Array.from({ length: 260 }, (_, at) => `{${key}}${at}`);
  return [`mset ${keys.join(" x ")} x`, `del ${keys.join(" ")}`];
}

export class TrialClient {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #ask: Send;
  readonly #created = new Set<number>();
  #keys = 0;
  /** By feature level of the checked rules, when a group was last seen below it. */
  readonly #lowAtMs = new Map<number, number>([
    [FEATURES.missingKeyVersions, 0],
    [FEATURES.portDelays, 0],
  ]);

  constructor(world: FaultyWorld, random: Prng, send: Send) {
    this.#world = world;
    this.#random = random;
    this.#ask = send;
  }

  act(): void {
    this.#checkLevel();
    if (!this.#created.has(ROOMY)) return this.#create(ROOMY, "");
    if (!this.#created.has(FULL)) return this.#create(FULL, ` bytes ${FULL_BYTES}`);
    const key = `trial:${(this.#keys += 1)}`;
    const trial = this.#random.below(6);
    const ports = [0, DATABASES + this.#random.below(3)] as const;
    const [one, other] = this.#random.chance(1, 2) ? ports : [ports[1], ports[0]];
    if (trial === 0) this.#watch(key, ROOMY, ROOMY);
    else if (trial === 1) this.#takeWhenFull(key);
    else if (trial === 2) this.#writeInDelay(key);
    else if (trial === 3) this.#takeOnBothPorts(key);
    else if (trial === 4) this.#watch(key, one, other);
    else this.#takeInOtherDelay(key, one, other);
  }

  #create(db: number, limits: string): void {
    const fields = `database ${db} id ${db} groups ${this.#world.swarm.groups} exact yes${limits}`;
    const args = `tenant set trial-${db} adopt ${fields}`.split(" ");
    const operation = { kind: "command", db: 0, args, keys: [], write: true } as const;
    this.#ask({ kind: "every-group", operation, merge: mergeOk }, (reply) => {
      if (!isError(reply)) this.#created.add(db);
    });
  }

  #watch(key: string, db: number, visitedDb: number): void {
    const level = db === visitedDb ? FEATURES.missingKeyVersions : FEATURES.portDelays;
    const startMs = this.#world.events.nowMs;
    const watch = { kind: "command", db, args: ["watch", key], keys: [key], write: false } as const;
    this.#send(watch, (versions) => {
      if (!Array.isArray(versions)) return;
      const watched = [{ db, key, version: String(versions[0]) }];
      // The second key may make the slots move.
      const exec = transactionOf(db, [`del ${key}:other`], watched);
      if (this.#random.chance(1, 3)) {
        return this.#send(exec, (reply) => {
          if (Array.isArray(reply)) this.#world.tally.add("missing keys unchanged");
        });
      }
      const expires = this.#random.chance(1, 2);
      const visit = expires ? [`set ${key} x px 1`] : [`set ${key} x`, `del ${key}`];
      if (this.#random.chance(1, 8)) visit.push(...agingLines(key));
      this.#send(transactionOf(visitedDb, visit), (visited) => {
        if (!Array.isArray(visited)) return;
        this.#later(this.#random.below(LEASE_MS), exec, (reply) => {
          if (reply === NIL_ARRAY) this.#world.tally.add("missing keys changed");
          if (Array.isArray(reply))
            this.#fail("WATCH notices a key that came and went", key, startMs, level);
        });
      });
    });
  }

  #takeWhenFull(key: string): void {
    const startMs = this.#world.events.nowMs;
    const take = transactionOf(FULL, [`hset ${key} me 01`, `pexpire ${key} ${LEASE_MS}`]);
    this.#send(take, (taken) => {
      if (isError(taken) && taken.text.includes("BYTES")) this.#world.tally.add("holders refused");
      this.#send(transactionOf(FULL, [`exists ${key}`, `lock.token ${key}`]), (reply) => {
        if (Array.isArray(reply) && reply[0] === 1 && typeof reply[1] !== "string")
          this.#fail("every holder has a token", key, startMs);
      });
    });
  }

  #writeInDelay(key: string): void {
    const startMs = this.#world.events.nowMs;
    const take = [`lock.setoptions ${key} delay ${LEASE_MS}`, `set ${key} first px 1`];
    this.#send(transactionOf(ROOMY, take), (taken) => {
      if (!Array.isArray(taken)) return;
      const write = transactionOf(ROOMY, [`get ${key}`, `set ${key} second px 1`]);
      this.#later(5, write, (reply) => {
        if (isError(reply) && reply.text.includes("DELAY"))
          this.#world.tally.add("writes in a delay");
        if (Array.isArray(reply) && reply[0] === null && this.#isWithinLease(startMs))
          this.#fail("no transaction takes a lock during its DELAY", key, startMs);
        this.#send(operationOf(ROOMY, `lock.setoptions ${key} delay 0`), () => undefined);
      });
    });
  }

  #takeOnBothPorts(key: string): void {
    const startMs = this.#world.events.nowMs;
    let grants = 0;
    for (const db of [0, DATABASES + this.#random.below(3)]) {
      const take = transactionOf(db, [`hset ${key} me x`, `pexpire ${key} ${LEASE_MS}`]);
      this.#later(this.#random.below(20), take, (reply) => {
        if (isError(reply) && reply.text.includes("another port"))
          this.#world.tally.add("hashes held elsewhere");
        if (Array.isArray(reply) && (grants += 1) === 2 && this.#isWithinLease(startMs))
          this.#fail("a hash on a Redlock port excludes the main port", key, startMs);
      });
    }
  }

  #takeInOtherDelay(key: string, delayedDb: number, db: number): void {
    const startMs = this.#world.events.nowMs;
    const first = transactionOf(delayedDb, [`lock.acquire ${key} first 1 delay ${LEASE_MS}`]);
    const take = this.#random.pick([`lock.acquire ${key} second 1`, `set ${key} second nx px 1`]);
    this.#send(first, (taken) => {
      if (!Array.isArray(taken) || !Array.isArray(taken[0])) return;
      this.#later(5, transactionOf(db, [take]), (reply) => {
        if (!Array.isArray(reply) || isError(reply[0])) return;
        if (reply[0] === null) this.#world.tally.add("delays on other ports");
        else if (this.#isWithinLease(startMs))
          this.#fail("a DELAY keeps its name on all ports", key, startMs, FEATURES.portDelays);
      });
    });
  }

  /** Half of a lease leaves room for any drift of the clocks. */
  #isWithinLease(startMs: number): boolean {
    return this.#world.events.nowMs < startMs + LEASE_MS / 2;
  }

  #checkLevel(): void {
    const groups = this.#world.nodes.flatMap(({ up, core }) => (up && core?.replica.groups) || []);
    for (const level of this.#lowAtMs.keys()) {
      if (groups.some(({ machine }) => machine.level < level))
        this.#lowAtMs.set(level, this.#world.events.nowMs);
    }
  }

  // Allowed by upgrading.md: "Until the level rises, the cluster lacks the features and corrections"
  #fail(
    rule: string,
    key: string,
    startMs: number,
    level: number = FEATURES.missingKeyVersions,
  ): void {
    this.#checkLevel();
    if (startMs > (this.#lowAtMs.get(level) ?? 0)) throw new Violation(rule, key);
  }

  #later(delayMs: number, operation: Operation, resolve: (reply: Reply) => void): void {
    this.#world.events.in(delayMs * 1000, () => this.#send(operation, resolve));
  }

  #send(operation: Operation, resolve: (reply: Reply) => void): void {
    this.#ask({ kind: "operation", operation }, resolve);
  }
}
