/**
 * Clients that take locks with SET NX under `--nx-wait`, on the keys that LOCK.ACQUIRE clients use too. A failed
 * attempt joins the queue through the server's `NxWait`, and is sometimes interrupted by another command or abandoned.
 * A client that receives nil usually waits again at another node. It skips the SET, whose values must be unique.
 *
 * The attempt and its wait are two calls in the history, so the exclusion and linearizability checkers judge both.
 */
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import { isUnknown } from "../../../src/group/reply-outcome.ts";
import { Lane } from "../../../src/router/lane.ts";
import { NxWait } from "../../../src/router/nx-wait.ts";
import { Violation } from "../checkers/checker.ts";
import { identityOfClient } from "../checkers/holder-clients.ts";
import type { Clients } from "./clients.ts";
import type { FaultyWorld } from "../fault-injector.ts";
import type { Call } from "../history.ts";
import type { LockClients } from "./lock-clients.ts";
import { MIXED_KEYS } from "./lock-clients.ts";
import type { SimNode } from "../sim-node.ts";

const NAME = "a queued SET NX that returns nil holds nothing [L16]";

const CLIENTS = 4;
const FIRST_CLIENT = 5_000;

type PollingWorld = FaultyWorld & { readonly clients: Clients; readonly lockClients: LockClients };

interface Turn {
  readonly client: number;
  readonly node: SimNode;
  readonly key: string;
  readonly owner: string;
  readonly ttlMs: number;
}

export class PollingClients {
  readonly #world: PollingWorld;
  readonly #random: Prng;
  readonly #returned: (call: Call) => void;

  constructor(world: PollingWorld, random: Prng, returned: (call: Call) => void) {
    this.#world = world;
    this.#random = random;
    this.#returned = returned;
  }

  start(): void {
    for (let index = 0; index < CLIENTS; index += 1) this.#think(FIRST_CLIENT + index);
  }

  #think(client: number): void {
    const { clients, nodes, swarm } = this.#world;
    clients.later(1 + this.#random.below(20), () => {
      if (clients.stopped) return;
      const [node, key] = [this.#random.pick(nodes), this.#random.pick(MIXED_KEYS)];
      const ttlMs = this.#random.between(swarm.leaseMsLeast, swarm.leaseMsMost);
      const turn = { client, node, key, owner: `p${clients.unique()}`, ttlMs };
      this.#attempt(turn);
    });
  }

  #attempt(turn: Turn): void {
    const { key, owner, ttlMs } = turn;
    this.#call(turn, { kind: "acquire", key, owner, ttlMs }, ({ outcome, reply }) => {
      if (outcome === "answered" && reply === null) this.#wait(turn);
      else this.#release(turn);
    });
  }

  #call({ client, node }: Turn, action: Call["action"], next: (call: Call) => void): void {
    const { clients } = this.#world;
    if (!clients.stopped && !clients.call(client, node.id, action, next)) this.#think(client);
  }

  #wait(turn: Turn): void {
    const { client, node, key, owner, ttlMs } = turn;
    const { clients, lockClients, swarm } = this.#world;
    const { core, process } = node;
    if (core === null || process === null || clients.stopped) {
      this.#think(client);
      return;
    }
    const waitMs = Math.min(Math.floor(ttlMs / 4), this.#random.pick([5, 50, Infinity]));
    const action = { kind: "lock", key, owner, ttlMs, waitMs } as const;
    const call = clients.record(client, { node: node.id, group: lockClients.groupOf(key), action });
    const attempt = { db: 0, keys: [key], value: owner, ttlMs, granted: OK, busy: null };
    const resolve = (reply: Reply): void => {
      clients.later(0, () => this.#ended(turn, call, reply));
    };
    const wait = new NxWait(core.locks, attempt, {
      context: {
        lane: new Lane(),
        client: swarm.identities ? identityOfClient(client) : undefined,
      },
      resolve,
    });
    // The node receives the client's input in order.
    const input: (() => void)[] = [];
    const send = (step: () => void): void => {
      input.push(step);
      process.post(0, () => input.shift()?.());
    };
    send(() => wait.start(waitMs, `poller:${client}`));
    if (this.#random.chance(1, 3)) {
      clients.later(this.#random.below(Math.min(waitMs, 30)), () =>
        send(() => wait.interrupt(null)),
      );
    }
    const isImpatient = this.#random.chance(1, 10);
    clients.later(isImpatient ? this.#random.below(waitMs) : waitMs + swarm.clientTimeoutMs, () => {
      if (call.outcome !== "pending") return;
      send(() => wait.gone());
      this.#ended(turn, call, undefined);
    });
  }

  /** Records the outcome of a call. `reply` is undefined if the client has disconnected. */
  #ended(turn: Turn, call: Call, reply: Reply | undefined): void {
    if (call.outcome !== "pending") return;
    const { events, tally } = this.#world;
    call.reply = reply ?? null;
    if (reply === undefined || isUnknown(reply)) call.outcome = "unknown";
    else if (reply === null) call.outcome = this.#mayHaveHeld(turn, call) ? "unknown" : "answered";
    else call.outcome = reply === OK ? "answered" : "refused";
    if (call.outcome !== "unknown") call.returnedMs = events.nowMs;
    this.#returned(call);
    if (reply !== null) {
      if (reply === OK) tally.add("SET NX granted in turn");
      this.#release(turn);
      return;
    }
    this.#call(turn, { kind: "get", key: turn.key }, (read) => {
      if (read.reply === turn.owner) throw new Violation(NAME, `${turn.owner} holds ${turn.key}`);
      // The checkers expect at most one grant for each value.
      if (call.outcome === "unknown" || this.#random.chance(1, 4)) this.#think(turn.client);
      else this.#wait({ ...turn, node: this.#random.pick(this.#world.nodes) });
    });
  }

  /** A wait also returns nil if its grant was broken, or was mostly used up, before the node learned of it. */
  #mayHaveHeld({ key, ttlMs }: Turn, { invokedMs }: Call): boolean {
    const { events, lockClients, swarm } = this.#world;
    const elapsedMs = (events.nowMs - invokedMs) * (1 + (2 * swarm.driftPpm) / 1_000_000) + 2;
    if (elapsedMs >= ttlMs / 2) return true;
    return lockClients.history.some(
      ({ ask, returnedMs }) =>
        returnedMs >= invokedMs &&
        ask.kind === "operation" &&
        ask.operation.kind === "lock-break" &&
        ask.operation.key === key,
    );
  }

  #release(turn: Turn): void {
    const { client, key, owner } = turn;
    this.#world.clients.later(this.#random.below(8), () => {
      this.#call(turn, { kind: "release", key, owner }, () => this.#think(client));
    });
  }
}
