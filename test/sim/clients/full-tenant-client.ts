/**
 * The client of a tenant that keeps running into LOCKS. It re-enters its locks, and writes a marker
 * before each release. Its recorded usage and its reserve also give the comparison of replicas something to compare.
 */
import { FIRST_TENANT_DATABASE } from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import { machineCommands } from "../../../src/commands/machine-commands.ts";
import { mergeOk } from "../../../src/commands/plans.ts";
import { FEATURE_LEVEL } from "../../../src/machine/feature-level.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { Violation } from "../checkers/checker.ts";
import type { Ask } from "../dispatch.ts";
import type { FaultyWorld } from "../fault-injector.ts";

const NAME = "a tenant at its limit can release its locks";

const db = FIRST_TENANT_DATABASE + 1;
const LOCKS = 3;

/** Locks whose reply was lost must make room again. */
const LEASE_MS = 1_500;

type Send = (ask: Ask, resolve: (reply: Reply) => void) => void;

function operationOf(line: string): Operation {
  const parsed = machineCommands.parse(line.split(" "), db, FEATURE_LEVEL, undefined);
  if (parsed.kind !== "operation") throw new Error(`${line} is not an operation`);
  return parsed.operation;
}

function isQuotaError(reply: Reply): boolean {
  return isError(reply) && reply.text.includes("LOCKS");
}

export class FullTenantClient {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #send: Send;
  readonly #held: string[] = [];
  #isCreated = false;
  #keys = 0;

  constructor(world: FaultyWorld, random: Prng, send: Send) {
    this.#world = world;
    this.#random = random;
    this.#send = send;
  }

  act(): void {
    const key = this.#random.chance(1, 3) ? this.#held.pop() : undefined;
    if (!this.#isCreated) this.#create();
    else if (key === undefined) this.#take(`{full:${(this.#keys += 1)}}`);
    else this.#release(key);
  }

  #create(): void {
    const fields = `database ${db} id 2 groups ${this.#world.swarm.groups} locks ${LOCKS} exact yes`;
    const args = `tenant set full adopt ${fields}`.split(" ");
    const operation = { kind: "command", db: 0, args, keys: [], write: true } as const;
    this.#send({ kind: "every-group", operation, merge: mergeOk }, (reply) => {
      this.#isCreated ||= !isError(reply);
    });
  }

  #take(key: string): void {
    this.#run([`sadd ${key} outer inner`, `pexpire ${key} ${LEASE_MS}`], (reply) => {
      if (isQuotaError(reply)) this.#world.tally.add("over quota");
      if (!isError(reply)) this.#held.push(key);
    });
  }

  #release(key: string): void {
    this.#run([`rpush ${key}:wake x`, `pexpire ${key}:wake 50`, `srem ${key} inner`], (reply) => {
      // Only a lock that has not expired since was certainly held.
      this.#send({ kind: "operation", operation: operationOf(`del ${key}`) }, (deleted) => {
        if (deleted === 1 && isQuotaError(reply)) throw new Violation(NAME, key);
      });
    });
  }

  #run(lines: readonly string[], resolve: (reply: Reply) => void): void {
    const operations = lines.map(operationOf);
    this.#send(
      { kind: "operation", operation: { kind: "transaction", watched: [], operations } },
      resolve,
    );
  }
}
