/**
 * A stream's connection to one node. Its input arrives in order, but may stall for long, as it does on a frozen node. The
 * node notices late, or never, that the agent has left.
 */
import type { CommandName } from "../../../src/base/identity/command-name.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { NodeCore } from "../../../src/core/node-core.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { RoutedSink } from "../../../src/router/lane.ts";
import { Lane } from "../../../src/router/lane.ts";
import type { LockSession } from "../../../src/router/lock-session.ts";
import { dispatch } from "../dispatch.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimProcess } from "../host/process.ts";

/** One in this many inputs stalls. */
const STALL_ODDS = 25;
const STALLS_MS = [30, 200, 1_000];

export class Link {
  readonly #events: EventQueue;
  readonly #random: Prng;
  readonly #core: NodeCore;
  readonly #process: SimProcess;
  readonly #lane = new Lane();
  readonly #input: (() => void)[] = [];
  /** The true time at which the latest input arrives. */
  #arrivalUs = 0;
  #session: LockSession | null = null;
  #isClosed = false;

  constructor(
    events: EventQueue,
    random: Prng,
    node: { readonly core: NodeCore; readonly process: SimProcess },
  ) {
    this.#events = events;
    this.#random = random;
    this.#core = node.core;
    this.#process = node.process;
  }

  get isBroken(): boolean {
    return !this.#process.alive;
  }

  /** True while the node has input to read. */
  get isBusy(): boolean {
    return this.#input.length > 0 && !this.isBroken;
  }

  /** `resolve` is called outside the node's process. */
  send(operation: Operation, name: CommandName | null, resolve: (reply: Reply) => void): void {
    const isClosed = (): boolean => this.#isClosed;
    const context = {
      name,
      lane: this.#lane,
      get isAbandoned() {
        return isClosed();
      },
    };
    const later = (reply: Reply): void => void this.#events.in(0, () => resolve(reply));
    this.#arrive(() => this.#run(operation, { context, resolve: later }));
  }

  close(): void {
    this.#arrive(() => {
      this.#isClosed = true;
      if (this.#session !== null) this.#core.locks.sessions.close(this.#session);
    });
  }

  #arrive(task: () => void): void {
    const { nowUs } = this.#events;
    const stalls = this.#random.chance(1, STALL_ODDS);
    const delayUs = stalls ? this.#random.below(1000 * this.#random.pick(STALLS_MS)) : 0;
    this.#arrivalUs = Math.max(this.#arrivalUs, nowUs + delayUs);
    this.#input.push(task);
    this.#process.post(this.#arrivalUs - nowUs, () => this.#input.shift()?.());
  }

  #run(operation: Operation, sink: RoutedSink): void {
    const { locks, routes } = this.#core;
    if (operation.kind !== "lock-acquire") {
      dispatch(this.#core, { kind: "operation", operation }, sink, false);
      return;
    }
    this.#session ??= locks.sessions.open("agent:1");
    const group = routes.groupOf(operation.db, operation.key);
    locks.requests.ask(this.#session, { group, operation }, sink);
  }
}
