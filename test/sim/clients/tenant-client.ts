/**
 * The client of a tenant with a LEASE and a RATE. It takes locks in two steps, as Redisson does, by script, by
 * transaction or with two requests, and often asks for too long a lease or spends too many steps. A lock must never be
 * left without a lease.
 *
 * Its debts and its part of the script cache also give the comparison of replicas something to compare.
 */
import {
  FIRST_TENANT_DATABASE as db,
  RESTRICTED_SCRIPT_STEPS,
  SCRIPT_STEPS_MAX,
} from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import { mergeOk } from "../../../src/commands/plans.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { Lane } from "../../../src/router/lane.ts";
import { Violation } from "../checkers/checker.ts";
import type { Ask } from "../dispatch.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import { TAKE, TAKE_SHA } from "../script-engine.ts";
import { FullTenantClient } from "./full-tenant-client.ts";
import { TrialClient } from "./trial-client.ts";

const NAME = "a rejected request leaves no lock without a lease";

const SHORT_NAME = "a short script or transaction is never refused for its cost";

const TENANT_KEYS = ["team:0", "team:1", "team:2"] as const;

const LEASE_MS = 200;
const RATE = 2_000;
const THINK_MS_MOST = 80;
const STEPS_MOST = [RESTRICTED_SCRIPT_STEPS, 1_000_000, 2 * SCRIPT_STEPS_MAX] as const;

/** The value is not a number, which the checker of acknowledged writes would mistake for the id of an increment. */
function hashSet(key: string): Operation {
  return { kind: "command", db, args: ["hset", key, "me", "x"], keys: [key], write: true };
}

function expire(key: string, expireMs: number): Operation {
  return { kind: "expire", db, key, expireMode: "after", expireMs, condition: "always" };
}

export class TenantClient {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #full: FullTenantClient;
  readonly #trials: TrialClient;
  #isCreated = false;
  #ownKeys = 0;
  stopped = false;

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
    this.#full = new FullTenantClient(world, random.split("full"), (ask, resolve) =>
      this.#send(ask, resolve),
    );
    this.#trials = new TrialClient(world, random.split("trials"), (ask, resolve) =>
      this.#send(ask, resolve),
    );
  }

  start(): void {
    this.#world.events.in(this.#random.below(THINK_MS_MOST * 1000), () => {
      if (this.stopped) return;
      if (!this.#isCreated) this.#create();
      else if (this.#random.chance(1, 6)) this.#takeInTwoRequests();
      else this.#act();
      this.#full.act();
      this.#trials.act();
      this.start();
    });
  }

  /** Idempotent, so it is repeated until every group has confirmed it. */
  #create(): void {
    const fields = { database: db, id: 1, groups: this.#world.swarm.groups, lease: LEASE_MS };
    const texts = Object.entries({ ...fields, rate: RATE }).flatMap((pair) => pair.map(String));
    const args = ["tenant", "set", "team", "adopt", ...texts];
    const operation = { kind: "command", db: 0, args, keys: [], write: true } as const;
    this.#send({ kind: "every-group", operation, merge: mergeOk }, (reply) => {
      this.#isCreated ||= !isError(reply);
    });
  }

  #act(): void {
    const key = this.#random.pick(TENANT_KEYS);
    const operation = this.#drawTake(key);
    const isShort =
      operation.kind !== "eval" || Number(operation.args[1]) < RESTRICTED_SCRIPT_STEPS / 2;
    this.#send({ kind: "operation", operation }, (taken) => {
      const text = isError(taken) ? taken.text : "";
      if (text.includes("LEASE")) this.#world.tally.add("rolled back");
      if (text.startsWith("QUOTA")) this.#world.tally.add("over rate");
      if (isShort && text.includes("step limit")) throw new Violation(SHORT_NAME, text);
      this.#checkLease(key, taken);
    });
  }

  /** Uses a new key, because the key has no lease between the two requests. */
  #takeInTwoRequests(): void {
    const key = `team:own:${(this.#ownKeys += 1)}`;
    const onTaken = (taken: Reply): void => {
      if (isError(taken)) return;
      const onExpire = (reply: Reply): void => {
        if (isError(reply) && reply.text.includes("LEASE")) this.#checkLease(key, reply);
      };
      const operation = expire(key, 2 * LEASE_MS);
      this.#send({ kind: "operation", operation }, onExpire);
    };
    this.#send({ kind: "operation", operation: hashSet(key) }, onTaken);
  }

  #checkLease(key: string, after: Reply): void {
    const operation: Operation = { kind: "ttl", db, key, unit: "ms", absolute: false };
    this.#send({ kind: "operation", operation }, (ttl) => {
      if (ttl === -1) throw new Violation(NAME, `${key} after ${JSON.stringify(after)}`);
    });
  }

  #drawTake(key: string): Operation {
    const expireMs = this.#random.between(LEASE_MS / 2, 2 * LEASE_MS);
    if (this.#random.chance(1, 2)) {
      const args = [String(expireMs), String(this.#random.below(this.#random.pick(STEPS_MOST)))];
      return { kind: "eval", db, sha: TAKE_SHA, body: TAKE, keys: [key], args, readOnly: false };
    }
    const operations = [hashSet(key), expire(key, expireMs)];
    if (this.#random.chance(1, 3)) {
      operations.push({ kind: "persist", db, key });
      if (this.#random.chance(1, 2)) operations.push(expire(key, LEASE_MS));
    }
    return { kind: "transaction", watched: [], operations };
  }

  /** The reply may never arrive. */
  #send(ask: Ask, resolve: (reply: Reply) => void): void {
    const ready = this.#world.nodes.filter(
      ({ up, retired, core }) => up && !retired && core !== null,
    );
    if (ready.length === 0 || this.stopped) return;
    const later = (reply: Reply): void => {
      this.#world.events.in(0, () => {
        resolve(reply);
      });
    };
    this.#random
      .pick(ready)
      .request([{ ask, sink: { context: { lane: new Lane() }, resolve: later } }]);
  }
}
