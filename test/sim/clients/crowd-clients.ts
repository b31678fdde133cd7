/**
 * Closed-loop clients that are numerous and fast enough to make a leader pace its entries. Each locks and unlocks keys
 * of its own, so every reply is predictable. Some writes have a pipelined read, which joins the delayed batch.
 */
import { PACED_OPERATIONS_MIN } from "../../../src/replica/batching/thresholds.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { Lane } from "../../../src/router/lane.ts";
import { Violation } from "../checkers/checker.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import type { SimNode } from "../sim-node.ts";
import { operationOf, outcomeOf } from "./clients.ts";

const NAME = "a paced request runs once and in order";

/** The hash tag of all keys, which keeps the whole load in one group. */
export const CROWD_TAG = "{crowd}";

const CLIENTS = 1.25 * PACED_OPERATIONS_MIN;
const THINK_US_MOST = 200;
const READ_ODDS = 8;
const FORWARD_ODDS = 8;
/** No lock expires while its client waits for a reply. */
const TTL_MS = 60_000;

/** All clients rest at the end of each period, so that a wait times out while no request wakes the leader. */
const PERIOD_MS = 150;
const REST_MS = 30;

const BARE_MAJORITY_EVERY_MS = 20;

interface Request {
  readonly operation: Operation;
  readonly expected: Reply;
}

export class CrowdClients {
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  #keys = 0;
  stopped = false;

  constructor(world: FaultyWorld, random: Prng) {
    this.#world = world;
    this.#random = random;
  }

  start(): void {
    for (let client = 0; client < CLIENTS; client += 1) this.#lockAndUnlock();
    this.#keepFastestMajority();
  }

  /**
   * A leader paces only while it sends to the fastest majority. With several groups, that takes placement and idle
   * neighbours, which a short run rarely has.
   */
  #keepFastestMajority(): void {
    const { events, nodes } = this.#world;
    for (const { core } of nodes) {
      for (const group of core?.replica.groups ?? []) group.useFastestMajority(true);
    }
    events.in(BARE_MAJORITY_EVERY_MS * 1000, () => {
      if (!this.stopped) this.#keepFastestMajority();
    });
  }

  #lockAndUnlock(): void {
    this.#keys += 1;
    const key = `${CROWD_TAG}:${this.#keys}`;
    const owner = "crowd";
    const lock = operationOf({ kind: "acquire", key, owner, ttlMs: TTL_MS });
    const unlock = operationOf({ kind: "release", key, owner });
    const read = (expected: Reply): Request[] =>
      this.#random.chance(1, READ_ODDS)
        ? [{ operation: operationOf({ kind: "get", key }), expected }]
        : [];
    this.#sendSoon([{ operation: lock, expected: OK }, ...read(owner)], () => {
      this.#sendSoon([{ operation: unlock, expected: 1 }, ...read(null)], () => {
        this.#lockAndUnlock();
      });
    });
  }

  #sendSoon(pipeline: readonly Request[], next: () => void): void {
    const { events } = this.#world;
    const leftMs = PERIOD_MS - (events.nowMs % PERIOD_MS);
    // A few clients ignore the rest, because a leader only waits while it has a batch.
    const rests = leftMs < REST_MS && !this.#random.chance(1, 8);
    events.in((rests ? Math.ceil(leftMs) * 1000 : 0) + this.#random.below(THINK_US_MOST), () => {
      if (!this.stopped) this.#send(pipeline, next);
    });
  }

  /** Calls `next` if every request succeeds. After an error or a timeout, the client starts again with a new key. */
  #send(pipeline: readonly Request[], next: () => void): void {
    const { events, swarm } = this.#world;
    const replies = new Map<Request, Reply>();
    let isLate = false;
    const timeout = events.in(swarm.clientTimeoutMs * 1000, () => {
      isLate = true;
      this.#lockAndUnlock();
    });
    const context = { lane: new Lane() };
    const asks = pipeline.map((request) => {
      const resolve = (reply: Reply): void => {
        if (isLate || outcomeOf(reply) !== "answered") return;
        replies.set(request, reply);
        if (replies.size < pipeline.length) return;
        events.cancel(timeout);
        for (const [each, actual] of replies) check(each, actual);
        next();
      };
      const ask = { kind: "operation", operation: request.operation } as const;
      return { ask, sink: { context, resolve } };
    });
    this.#pickNode()?.request(asks);
  }

  /** Prefers the leader. Forwarded requests often arrive after a wait has timed out, which pauses pacing. */
  #pickNode(): SimNode | undefined {
    const running = this.#world.nodes.filter(({ core, retired }) => core !== null && !retired);
    if (running.length === 0) return undefined;
    const any = this.#random.pick(running);
    if (this.#random.chance(1, FORWARD_ODDS)) return any;
    const read = operationOf({ kind: "get", key: CROWD_TAG });
    const leader = running.find(
      ({ core }) => core?.replica.find(core.routes.groupOfOperation(read))?.leads === true,
    );
    return leader ?? any;
  }
}

function check({ operation, expected }: Request, reply: Reply): void {
  if (reply === expected) return;
  throw new Violation(NAME, `${JSON.stringify(operation)} returned ${JSON.stringify(reply)}`);
}
