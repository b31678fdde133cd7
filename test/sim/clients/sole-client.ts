/**
 * A client that has a database to itself, and can therefore predict every reply while slots move. It sends
 * pipelines on a few keys, DEL and MGET across groups, FLUSHDB, DBSIZE and SCAN. After a write with an
 * unknown outcome, it switches to the next database.
 *
 * This is the checker of pipeline order: the replies must be those of running each pipeline from first to
 * last, without the commands that were rejected. With `scripts`, commands also run inside scripts that
 * declare other keys.
 */
import type { NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError, OK } from "../../../src/base/reply.ts";
import { mergeOk, mergeSum } from "../../../src/commands/plans.ts";
import type { Packet } from "../../../src/machine/moves/packet.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { evalOperation } from "../../../src/machine/operation.ts";
import { isWrite, operationKeys } from "../../../src/machine/operations/table.ts";
import { Lane } from "../../../src/router/lane.ts";
import { HASHES } from "../../../src/server/hashes.ts";
import { Violation } from "../checkers/checker.ts";
import { sameReply } from "../checkers/same-state.ts";
import { outcomeOf } from "./clients.ts";
import type { Ask } from "../dispatch.ts";
import type { Event } from "../event-queue.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import { CALL } from "../script-engine.ts";

const NAME = "a client that is alone in a database is told what it has done";

export const SOLE_KEYS = ["own:0", "own:1", "own:2", "own:3", "own:4", "own:5"] as const;

/** The other clients use database 0, except that streams use the last one. */
const DATABASES = { first: 1, last: 15 } as const;

const THINK_MS_MOST = 40;

/** Undefined if the request timed out. */
type Answer = Reply | undefined;

export class SoleClient {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #scriptRandom: Prng;
  readonly #values = new Map<string, string>();
  #db: number = DATABASES.first;
  #written = 0;
  #node: NodeId = 0;
  #thinking: Event | null = null;
  pending = false;
  stopped = false;

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
    this.#scriptRandom = random.split("scripts");
  }

  start(): void {
    this.#after(this.#random.below(THINK_MS_MOST * 1000), () => {
      this.#act();
    });
  }

  /** FLUSHDB is most likely to expose a bug while keys are in transit between groups. */
  packetLeft({ rows }: Packet): void {
    const hasKeys = rows.some((row) => row.kind === "string" && row.db === this.#db);
    if (this.#thinking === null || !hasKeys || this.#random.chance(1, 2)) return;
    this.#world.events.cancel(this.#thinking);
    this.#after(this.#random.below(2 * this.#world.swarm.delayUsMost), () => {
      this.#run([{ kind: "flush", db: this.#db }]);
    });
  }

  #after(delayUs: number, act: () => void): void {
    this.#thinking = this.#world.events.in(delayUs, () => {
      this.#thinking = null;
      const last = DATABASES.last - Number(this.#world.swarm.resends);
      if (!this.stopped && this.#db <= last) act();
    });
  }

  #act(): void {
    const db = this.#db;
    const drawn = this.#random.below(12);
    if (drawn === 0) this.#run([{ kind: "flush", db }]);
    else if (drawn === 1) this.#run([{ kind: "dbsize", db, pick: 0 }]);
    else if (drawn === 2) this.#scan("0", new Set());
    else {
      const keys = this.#random.shuffle(SOLE_KEYS).slice(0, this.#random.between(1, 4));
      // Pipeline order is guaranteed only if the links between nodes preserve order.
      const length = this.#world.swarm.mode === "stream" ? this.#random.between(1, 6) : 1;
      this.#run(Array.from({ length }, () => this.#draw(keys)));
    }
  }

  #draw(keys: readonly string[]): Operation {
    const db = this.#db;
    const key = this.#random.pick(keys);
    const value = `w${(this.#written += 1)}`;
    const drawn = this.#random.below(20);
    if (drawn < 10) return { kind: "append", db, key, value };
    if (drawn < 13) return { kind: "get", db, key };
    if (drawn < 17) return { kind: "mget", db, keys };
    if (drawn < 19) return { kind: "delete", db, keys };
    const two = keys.slice(0, 2);
    return { kind: "mset", db, keys: two, values: two.map(() => value), onlyIfNone: false };
  }

  #run(operations: readonly Operation[]): void {
    const sent = operations.map((one) => this.#maybeInScript(one));
    this.#send(sent.map(askOf), (answers) => {
      this.#judge(operations, sent, answers);
      if (operations.length > 1) this.#world.tally.add("pipelines");
      this.start();
    });
  }

  /** Half of the commands run in a script that declares no key, any key or the right ones. */
  #maybeInScript(operation: Operation): Operation {
    const random = this.#scriptRandom;
    const args = argumentsOf(operation);
    if (!this.#world.swarm.scripts || args === null || random.chance(1, 2)) return operation;
    const keys = random.pick([
      [],
      [random.pick(SOLE_KEYS)],
      [random.pick(SOLE_KEYS)],
      operationKeys(operation),
    ]);
    // A node treats a script differently once it has seen it use undeclared keys, so most scripts are new.
    const body = random.chance(1, 3) ? CALL : `${CALL} -- ${random.below(1_000)}`;
    const script = { db: this.#db, sha: HASHES.sha1(body), body, keys, args, access: undefined };
    return evalOperation({ ...script, readOnly: !isWrite(operation) });
  }

  /** `sent` has each of the `operations` as it was sent: unchanged, or inside a script. */
  #judge(
    operations: readonly Operation[],
    sent: readonly Operation[],
    answers: readonly Answer[],
  ): void {
    const outcomes = answers.map((one) => (one === undefined ? "unknown" : outcomeOf(one)));
    const fail = (index: number, expected: unknown): never => {
      const what = `${JSON.stringify(sent[index])}, number ${index + 1} of its pipeline`;
      this.#fail(
        `${what}, answers ${JSON.stringify(answers[index])}, not ${JSON.stringify(expected)}`,
      );
    };
    for (const [index, operation] of operations.entries()) {
      if (outcomes[index] === "unknown" && isWrite(operation)) {
        this.#db += 1;
        this.#values.clear();
        return;
      }
      if (outcomes[index] !== "answered") continue;
      const expected = this.#expect(operation);
      if (!sameReply(answers[index] ?? null, expected)) fail(index, expected);
      const declared = operationKeys(sent[index] ?? operation);
      if (operationKeys(operation).some((key) => !declared.includes(key))) {
        this.#world.tally.add("undeclared keys used");
      }
    }
  }

  /** Applies an operation to the model and returns the expected reply. */
  #expect(operation: Operation): Reply {
    const values = this.#values;
    if (operation.kind === "get") return values.get(operation.key) ?? null;
    if (operation.kind === "mget") return operation.keys.map((key) => values.get(key) ?? null);
    if (operation.kind === "append") {
      const value = (values.get(operation.key) ?? "") + operation.value;
      values.set(operation.key, value);
      return value.length;
    }
    if (operation.kind === "delete")
      return operation.keys.filter((key) => values.delete(key)).length;
    if (operation.kind === "dbsize") return values.size;
    if (operation.kind === "mset") {
      for (const key of operation.keys) values.set(key, operation.values[0] ?? "");
    } else {
      this.#world.tally.add("flushes");
      values.clear();
    }
    return OK;
  }

  #scan(cursor: string, seen: Set<string>): void {
    const count = this.#random.between(1, 3);
    const operation = {
      kind: "scan",
      db: this.#db,
      cursor: 0,
      count,
      match: null,
      type: null,
    } as const;
    this.#send([{ kind: "page", operation, cursor }], ([answer]) => {
      if (answer !== undefined && !isError(answer)) {
        const [next, keys] = answer as readonly [string, readonly string[]];
        for (const key of keys) seen.add(key);
        if (next !== "0") {
          this.#scan(next, seen);
          return;
        }
        const [found, there] = [seen, this.#values.keys()].map((all) => [...all].sort().join());
        if (found !== there) this.#fail(`SCAN shows [${found}], not [${there}]`);
        this.#world.tally.add("scans");
      }
      this.start();
    });
  }

  /** Sends a pipeline to a random node. Calls `then` once, after all replies or a timeout. */
  #send(asks: readonly Ask[], then: (answers: readonly Answer[]) => void): void {
    const { events, nodes, swarm, tally } = this.#world;
    const up = nodes.filter((node) => node.up && !node.retired);
    if (up.length === 0) {
      this.start();
      return;
    }
    const answers = asks.map((): Answer => undefined);
    const end = (): void => {
      this.pending = false;
      then([...answers]);
    };
    let isOver = false;
    const timeout = events.in(swarm.clientTimeoutMs * 1000, () => {
      isOver = true;
      end();
    });
    const lane = new Lane();
    const node = this.#random.pick(up);
    const { core } = node;
    const db = this.#db;
    const pipeline = asks.map((ask, index) => {
      const resolve = (reply: Reply): void => {
        // After a split, the server closes connections to the other cluster's databases and rejects new commands.
        // This client bypasses the server, and the router checks only commands with keys.
        if (ask.kind !== "operation" && (core?.routes.databaseError(db) ?? null) !== null) return;
        if (answers[index] !== undefined) this.#fail("a command is answered twice");
        answers[index] = reply;
        if (isOver || answers.includes(undefined)) return;
        events.cancel(timeout);
        events.in(0, end);
      };
      return { ask, sink: { context: { lane }, resolve } };
    });
    this.#node = node.id;
    this.pending = true;
    tally.add("operations", asks.length);
    node.request(pipeline);
  }

  #fail(what: string): never {
    throw new Violation(NAME, `at node ${this.#node}: ${what}`);
  }
}

/** Returns the command's arguments for use in a script, or null for a command on all keys. */
function argumentsOf(operation: Operation): readonly string[] | null {
  if (operation.kind === "append") return ["append", operation.key, operation.value];
  if (operation.kind === "get") return ["get", operation.key];
  if (operation.kind === "mget") return ["mget", ...operation.keys];
  if (operation.kind === "delete") return ["del", ...operation.keys];
  if (operation.kind !== "mset") return null;
  return ["mset", ...operation.keys.flatMap((key) => [key, operation.values[0] ?? ""])];
}

function askOf(operation: Operation): Ask {
  if (operation.kind === "flush") return { kind: "every-group", operation, merge: mergeOk };
  if (operation.kind === "dbsize") return { kind: "every-group", operation, merge: mergeSum };
  return { kind: "operation", operation };
}
