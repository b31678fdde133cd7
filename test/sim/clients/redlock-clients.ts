/**
 * Redlock clients, and an operator who adds and replaces nodes while they hold locks. A client votes with SET NX in the
 * Redlock database of each node in its address list, and holds the lock once a majority of that list has agreed. Clients
 * update their lists at different times, as during a rollout.
 *
 * This is also the checker: in true time, no two clients hold one lock. Clients also use any part of the list, or the
 * main port of one node.
 */
import type { NodeId, LogIndex } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { OK } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { GroupReplica } from "../../../src/replica/group-replica.ts";
import { redlockDatabase } from "../../../src/server/server.ts";
import { Violation } from "../checkers/checker.ts";
import { REDLOCK_PREFIX, RedlockTokens } from "../checkers/redlock-tokens.ts";
import { operationOf } from "./clients.ts";
import type { FaultInjector, FaultyWorld } from "../fault-injector.ts";

export const REDLOCK_KEYS = [0, 1, 2, 3].map((index) => `${REDLOCK_PREFIX}${index}`);

const CLIENTS = 3;
/** A client gives up an attempt after this time. */
const ATTEMPT_MS = 100;
/** Membership changes in addition to the planned faults. */
const CHANGES_MAX = 2;

interface Attempt {
  readonly key: string;
  readonly owner: string;
  readonly list: readonly NodeId[];
  readonly isMainPort: boolean;
  /** The true time until which the client may use the lock, if it gets a majority. */
  readonly untilMs: number;
}

export class RedlockClients {
  readonly tokens = new RedlockTokens();
  readonly #world: FaultyWorld;
  readonly #random: Prng;
  readonly #injector: FaultInjector;
  readonly #holds = new Map<string, Attempt>();
  /** The newest membership that any node has applied, and its log index. */
  #members: { readonly ids: readonly NodeId[]; readonly index: LogIndex } = { ids: [], index: 0 };
  #attempts = 0;
  #changes = 0;
  healed = false;
  stopped = false;

  constructor(world: FaultyWorld, random: Prng, injector: FaultInjector) {
    this.#world = world;
    this.#random = random;
    this.#injector = injector;
  }

  start(): void {
    this.#after(200, () => {
      const { nodes } = this.#world;
      if (nodes.some(({ up, core }) => up && agreeOnMembers(core?.replica.groups ?? []))) {
        for (let client = 0; client < CLIENTS; client += 1) this.#attempt(this.#currentList());
        this.#changeMembers();
        return;
      }
      this.start();
    });
  }

  #after(delayMs: number, act: () => void): void {
    this.#world.events.in(delayMs * 1000, () => {
      if (!this.stopped) act();
    });
  }

  #changeMembers(): void {
    this.#after(this.#random.between(200, 1_200), () => {
      if (this.healed || this.#changes === CHANGES_MAX) return;
      if (this.#injector.unrest() === null) {
        this.#changes += 1;
        const name = this.#random.pick(["grow", "replace", "replace"] as const);
        const unused = { id: 0, atMs: 0, forMs: 0, count: 0, variant: 0, leaderOf: null };
        this.#injector.inject({ ...unused, kind: "members", name, place: this.#random.below(60) });
      }
      this.#changeMembers();
    });
  }

  #currentList(): readonly NodeId[] {
    for (const { up, core } of this.#world.nodes) {
      const group = up ? core?.replica.groups[0] : undefined;
      if (group === undefined || group.machine.appliedIndex <= this.#members.index) continue;
      if (group.members.length === 0) continue;
      this.#members = { ids: group.members.map(({ id }) => id), index: group.machine.appliedIndex };
    }
    return this.#members.ids;
  }

  #next(list: readonly NodeId[]): void {
    this.#after(this.#random.between(5, 60), () => {
      const updates = list.length < 2 || this.#random.chance(1, 4);
      this.#attempt(updates ? this.#currentList() : list);
    });
  }

  #attempt(known: readonly NodeId[]): void {
    const way = this.#random.pick(["all", "all", "part", "main"] as const);
    if (known.length === 0) {
      this.#next(known);
      return;
    }
    const first = this.#random.pick(known);
    const isListed = (id: NodeId): boolean =>
      way === "all" || id === first || (way === "part" && this.#random.chance(1, 3));
    const list = known.filter(isListed);
    const { events, swarm, tally } = this.#world;
    const ttlMs = this.#random.between(300, 2_500);
    // As Redlock requires, the lease counts from the first request, less the clock drift.
    const untilMs = events.nowMs + ttlMs * (1 - (2 * swarm.driftPpm) / 1_000_000) - 1;
    const [key, owner] = [this.#random.pick(REDLOCK_KEYS), `voter ${(this.#attempts += 1)}`];
    const attempt = { key, owner, list, untilMs, isMainPort: way === "main" };
    let votes = 0;
    let isOver = false;
    // Some requests are lost, so that many locks rest on a bare majority.
    for (const node of list.filter(() => this.#random.chance(4, 5))) {
      this.#send(attempt, node, operationOf({ kind: "acquire", key, owner, ttlMs }), (reply) => {
        if (reply === OK) votes += 1;
        if (isOver || 2 * votes <= list.length || events.nowMs >= untilMs) return;
        isOver = true;
        this.#granted(attempt);
        this.tokens.clientHolds(key, owner);
        tally.add("Redlock tokens");
      });
    }
    this.#after(ATTEMPT_MS, () => {
      if (!isOver) this.#release(attempt);
      isOver = true;
      this.#next(known);
    });
  }

  #granted(attempt: Attempt): void {
    const { events, tally } = this.#world;
    const held = this.#holds.get(attempt.key);
    if (held !== undefined && held.untilMs > events.nowMs) {
      const [one, other] = [held, attempt].map(
        ({ owner, list, isMainPort }) => `${owner} (${isMainPort ? "main port" : list.join()})`,
      );
      throw new Violation("one Redlock holder at a time", `${one} and ${other} hold ${held.key}`);
    }
    this.#holds.set(attempt.key, attempt);
    tally.add("Redlock grants");
    if (held !== undefined && held.list.join() !== attempt.list.join()) {
      tally.add("Redlock lists changed");
    }
    if (held !== undefined && held.isMainPort !== attempt.isMainPort)
      tally.add("Redlock locks changed ports");
    // The other holders let the lease expire.
    if (this.#random.chance(1, 2)) {
      this.#after(this.#random.below(500), () => {
        this.#release(attempt);
      });
    }
  }

  #release(attempt: Attempt): void {
    const { key, owner, list } = attempt;
    if (this.#holds.get(key) === attempt) this.#holds.set(key, { ...attempt, untilMs: 0 });
    for (const node of list) {
      this.#send(attempt, node, operationOf({ kind: "release", key, owner }), () => undefined);
    }
  }

  #send(
    { isMainPort }: Attempt,
    id: NodeId,
    sent: Operation,
    resolve: (reply: Reply) => void,
  ): void {
    const { events, nodes, tally } = this.#world;
    const operation = { ...sent, db: isMainPort ? 0 : redlockDatabase(id) } as Operation;
    tally.add("operations");
    events.in(this.#random.below(3_000), () => {
      const node = nodes.find((each) => each.id === id);
      node?.request([{ ask: { kind: "operation", operation }, sink: { resolve } }]);
    });
  }
}

/** True if no group lags behind a membership change. */
function agreeOnMembers(groups: readonly GroupReplica[]): boolean {
  const lists = new Set(groups.map(({ members }) => members.map(({ id }) => id).join()));
  return lists.size === 1;
}
