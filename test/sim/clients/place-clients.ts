/**
 * Clients that poll for one key under `--nx-wait`, and sleep between attempts. They give up, share a value, change nodes
 * and sometimes share a connection. `NxShortWaits` decides which attempts block.
 *
 * A shared value gives no mutual exclusion, so their calls are not in the history: the
 * checkers `LockQueue` and `Places` judge them by the log.
 */
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import { NX_WAIT_UNKNOWN } from "../../../src/group/error-replies.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { RoutedSink } from "../../../src/router/lane.ts";
import { Lane } from "../../../src/router/lane.ts";
import { ConnectionUse, NxShortWaits } from "../../../src/router/nx-short-waits.ts";
import { NxWait } from "../../../src/router/nx-wait.ts";
import { setNx } from "../../replica/world.ts";
import { POLLED_KEY as KEY, SHARED_VALUE } from "../checkers/places.ts";
import type { Clients } from "./clients.ts";
import type { FaultyWorld } from "../fault-injector.ts";

const CLIENTS = 6;
const TTL_MS = 400;

type World = FaultyWorld & { readonly clients: Clients };

/** The state that one boot of a node keeps for these clients. */
interface Server {
  readonly waits: NxShortWaits;
  readonly sharedUse: ConnectionUse;
}

function write(core: NodeCore, operation: Operation, sink: RoutedSink): void {
  core.router.send(core.routes.groupOf(0, KEY), operation, "write", sink);
}

export class PlaceClients {
  readonly #world: World;
  readonly #random: Prng;
  readonly #servers = new WeakMap<NodeCore, Server>();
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
    const limitMs = this.#random.pick([10, 50, 50]);
    const isShared = this.#random.chance(1, 3);
    const send = (core: NodeCore, sink: RoutedSink): void => {
      const { context } = core.locks;
      const { waits, sharedUse } = this.#serverOf(core);
      const use = isShared ? sharedUse : new ConnectionUse();
      const startedAtMs = context.clock.monotonicMs();
      const end = (reply: Reply): void => {
        use.record(attempt, reply, context.clock.monotonicMs());
        sink.resolve(reply);
      };
      const resolve = (reply: Reply): void => {
        if (reply !== null) return end(reply);
        const waitMs = waits.waitMs(attempt, use, startedAtMs, limitMs);
        if (waitMs === 0) {
          waits.keepPlace(attempt, { resolve: () => undefined }, "poller");
          return end(null);
        }
        waits.flush();
        new NxWait(core.locks, attempt, { ...sink, resolve: end }).start(waitMs, "poller");
      };
      waits.flush();
      write(core, setNx(KEY, value, TTL_MS), { context: sink.context, resolve });
    };
    this.#sleepAndCall(send, (reply) => {
      if (reply !== null) this.#release(value);
      else if (attemptsLeft > 1) this.#attempt(value, attemptsLeft - 1);
      else this.#begin();
    });
  }

  #serverOf(core: NodeCore): Server {
    const server = this.#servers.get(core) ?? {
      waits: new NxShortWaits(core.locks),
      sharedUse: new ConnectionUse(),
    };
    this.#servers.set(core, server);
    return server;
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
