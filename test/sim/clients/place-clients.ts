/**
 * Clients that poll for one key under `--nx-wait`, and sleep between attempts. They give up, share a value, change nodes
 * and sometimes cannot block. A shared value gives no mutual exclusion, so their calls are not in the history: the
 * checkers `LockQueue` and `Places` judge them by the log.
 */
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import { NX_WAIT_UNKNOWN } from "../../../src/group/error-replies.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { RoutedSink } from "../../../src/router/lane.ts";
import { Lane } from "../../../src/router/lane.ts";
import { levelOf, NxWait } from "../../../src/router/nx-wait.ts";
import { setNx } from "../../replica/world.ts";
import { POLLED_KEY as KEY, SHARED_VALUE } from "../checkers/places.ts";
import type { Clients } from "./clients.ts";
import type { FaultyWorld } from "../fault-injector.ts";

const CLIENTS = 6;
const TTL_MS = 400;

type World = FaultyWorld & { readonly clients: Clients };

function write(core: NodeCore, operation: Operation, sink: RoutedSink): void {
  core.router.send(core.routes.groupOf(0, KEY), operation, "write", sink);
}

export class PlaceClients {
  readonly #world: World;
  readonly #random: Prng;
  #values = 0;

  constructor(world: World, random: Prng) {
    this.#world = world;
    this.#random = random;
  }

  start(): void {
    for (let index = 0; index < CLIENTS; index += 1) this.#begin();
  }

  #begin(): void {
    this.#values += 1;
    const value = this.#random.chance(1, 4) ? SHARED_VALUE : `place-${this.#values}`;
    this.#attempt(value, this.#random.pick([1, 3, Infinity, Infinity]));
  }

  #attempt(value: string, attemptsLeft: number): void {
    const attempt = { db: 0, keys: [KEY], value, ttlMs: TTL_MS, granted: OK, busy: null };
    const waitMs = this.#random.pick([0, 5, 50]);
    const send = (core: NodeCore, sink: RoutedSink): void => {
      const resolve = (reply: Reply): void => {
        const mayQueue =
          reply === null && levelOf(core.locks.context, attempt) >= FEATURES.nxPlaces;
        if (mayQueue) new NxWait(core.locks, attempt, sink).start(waitMs, "poller");
        else sink.resolve(reply);
      };
      write(core, setNx(KEY, value, TTL_MS), { context: sink.context, resolve });
    };
    this.#sleepAndCall(send, (reply) => {
      if (reply !== null) this.#release(value);
      else if (attemptsLeft > 1) this.#attempt(value, attemptsLeft - 1);
      else this.#begin();
    });
  }

  #release(owner: string): void {
    const release = {
      kind: "lock-release",
      db: 0,
      key: KEY,
      owner,
      token: "",
      all: false,
    } as const;
    this.#sleepAndCall(
      (core, sink) => write(core, release, sink),
      () => this.#begin(),
    );
  }

  /** Runs `send` on a random node. `next` receives nil if that node is down, and an error after a timeout. */
  #sleepAndCall(
    send: (core: NodeCore, sink: RoutedSink) => void,
    next: (reply: Reply) => void,
  ): void {
    const { clients } = this.#world;
    let isOver = false;
    const end = (reply: Reply): void => {
      if (!isOver) clients.later(0, () => next(reply));
      isOver = true;
    };
    clients.later(this.#random.between(1, 30), () => {
      if (clients.stopped) return;
      const { core, process } = this.#random.pick(this.#world.nodes);
      if (core === null || process === null) return end(null);
      process.post(0, () => send(core, { context: { lane: new Lane() }, resolve: end }));
      clients.later(TTL_MS, () => end(NX_WAIT_UNKNOWN));
    });
  }
}
