/** Clients that take locks and keep relying on their leases, whatever happens to the cluster. */
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { lockAcquireAllSpec } from "../../../src/commands/lock/lock-acquire-all.ts";
import { lockAcquireSpec } from "../../../src/commands/lock/lock-acquire.ts";
import type { Session } from "../../../src/commands/session.ts";
import type { ServerPort } from "../../../src/commands/server-port.ts";
import type { Belief, RestoredLocks } from "../checkers/restored-locks.ts";
import type { EventQueue } from "../event-queue.ts";
import type { SimConnection } from "../clients/lock-connection.ts";
import type { LockAsk } from "../lock-history.ts";
import type { SimNode } from "../sim-node.ts";
import type { Swarm } from "../swarm.ts";
import type { Tally } from "../tally.ts";

export const DISASTER_KEYS = Array.from({ length: 6 }, (_, index) => `lock-${index}`);

/** Longer than a recovery takes, so that only the write freeze keeps the locks exclusive. */
export const LEASE_MS_MAX = 800;

const CLIENT_TIMEOUT_MS = 600;

export interface ClientWorld {
  readonly swarm: Swarm;
  readonly events: EventQueue;
  readonly tally: Tally;
  readonly locks: RestoredLocks;
  /** True once the run only waits for every lock to be granted again. */
  readonly isEnding: boolean;
  /** The nodes that accept clients now. */
  readonly servers: readonly SimNode[];
  /** See `Disaster.stoppedUntilMs`. */
  readonly stoppedUntilMs: number;
}

export class LeaseClient {
  readonly #world: ClientWorld;
  readonly #random: Prng;
  readonly #id: number;
  #connection: SimConnection | null = null;
  #node: SimNode | null = null;
  /** Receives the reply to the command in flight, or undefined if there will be none. */
  #pending: ((reply: Reply | undefined) => void) | null = null;
  /** The locks that end with the connection. */
  #bound: readonly Belief[] = [];
  #requests = 0;

  constructor(world: ClientWorld, random: Prng, id: number) {
    this.#world = world;
    this.#random = random;
    this.#id = id;
  }

  start(): void {
    this.#after(this.#random.between(1, 40), () => this.#acquire());
  }

  #acquire(): void {
    const { swarm, events, locks, tally } = this.#world;
    const random = this.#random;
    if (events.nowMs < this.#world.stoppedUntilMs) return this.start();
    // Clients stay with their nodes otherwise, and would never try the hosts of an abandoned group.
    const hasReturned =
      swarm.recovery === "abandon" && this.#world.servers.some((node) => node.isRevived);
    if (hasReturned && random.chance(1, 2)) this.#disconnect();
    // A host of an abandoned group may stay isolated and reply with errors for ever, so its clients must leave again.
    if (swarm.recovery === "abandon" && !this.#world.servers.some((node) => node === this.#node))
      this.#disconnect();
    this.#requests += 1;
    const owner = `client-${this.#id}-${this.#requests}`;
    const keys = [...new Set([random.pick(DISASTER_KEYS), random.pick(DISASTER_KEYS)])];
    if (!swarm.moves || random.chance(3, 4)) keys.length = 1;
    // Without pings, a client cannot tell that a fault or a partition has ended its session.
    // Allowed by locks.md: "An open connection does not prove that a bound lock is still held"
    const isCalm = swarm.faults.length === 0 && swarm.recovery !== "mishaps";
    const isBound = isCalm && random.chance(1, 4);
    const ttlMs = isBound ? 0 : random.pick([100, LEASE_MS_MAX, LEASE_MS_MAX]);
    const terms = [owner, String(ttlMs), "WAIT", String(random.pick([0, 200]))];
    if (isBound) terms.push("BIND");
    const askedMs = events.nowMs;
    this.#send(acquiring(keys, terms), (reply) => {
      // Allowed by backup.md: "locks granted in between may have two owners"
      const isStopped = askedMs < this.#world.stoppedUntilMs;
      if (isStopped) this.#disconnect();
      if (isStopped || !Array.isArray(reply)) {
        this.start();
        return;
      }
      const first = reply[0] as string | readonly (readonly [string, string])[];
      const tokens = typeof first === "string" ? [[keys[0] ?? "", first] as const] : first;
      const untilMs = isBound ? Infinity : this.#endOf(askedMs, ttlMs);
      const times = { askedMs, grantedMs: events.nowMs, untilMs };
      const beliefs = tokens.map(([key, token]) => ({
        key,
        owner,
        token: BigInt(token),
        ...times,
      }));
      for (const belief of beliefs) locks.granted(belief);
      tally.add("grants");
      if (isBound) this.#bound = beliefs;
      this.#use(beliefs, isBound);
    });
  }

  #use(beliefs: readonly Belief[], isBound: boolean): void {
    const longMs = this.#world.isEnding ? 5 : (isBound ? 3 : 1) * LEASE_MS_MAX;
    const usedMs = this.#random.pick([5, 20, 20, 100, longMs]);
    this.#after(usedMs, () => {
      const [belief] = beliefs;
      if (belief === undefined || isBound || this.#random.chance(3, 4)) this.#release(beliefs);
      else this.#renew(belief, () => this.#use(beliefs, false));
    });
  }

  #renew(belief: Belief, then: () => void): void {
    const { events, tally } = this.#world;
    const { key, owner } = belief;
    const askedMs = events.nowMs;
    const operation = { kind: "lock-renew", db: 0, key, owner, ttlMs: LEASE_MS_MAX } as const;
    this.#send({ kind: "operation", operation: { ...operation, token: "" } }, (reply) => {
      if (Array.isArray(reply) && belief.untilMs > events.nowMs) {
        belief.untilMs = this.#endOf(askedMs, LEASE_MS_MAX);
        tally.add("extensions");
      }
      then();
    });
  }

  #release([belief, ...others]: readonly Belief[]): void {
    if (belief === undefined) {
      this.start();
      return;
    }
    belief.untilMs = Math.min(belief.untilMs, this.#world.events.nowMs);
    const { key, owner } = belief;
    const operation = { kind: "lock-release", db: 0, key, owner, token: "", all: false } as const;
    this.#send({ kind: "operation", operation }, (reply) => {
      // A bound lock has no lease that would free it.
      if (typeof reply !== "number" && this.#bound.includes(belief)) this.#disconnect();
      this.#release(others);
    });
  }

  /**
   * Returns the earliest true time at which a lease can end, given that the leader's clock may run fast.
   *
   * Allowed by guarantees.md: "Monotonic clocks run at the right rate, within 0.1%"
   */
  #endOf(askedMs: number, ttlMs: number): number {
    return askedMs + ttlMs / (1 + this.#world.swarm.driftPpm / 1e6);
  }

  #send(ask: LockAsk, done: (reply: Reply | undefined) => void): void {
    const { events, tally } = this.#world;
    const connection = (this.#connection ??= this.#connect());
    if (connection === null) {
      this.#after(20, () => done(undefined));
      return;
    }
    tally.add("operations");
    const pending = (reply: Reply | undefined): void => {
      this.#pending = null;
      // Defer the callback, because the reply arrives while the node's code is still running.
      events.in(0, () => {
        if (this.#connection === connection || reply === undefined) done(reply);
        else done(undefined);
      });
    };
    this.#pending = pending;
    this.#after(CLIENT_TIMEOUT_MS, () => {
      if (this.#pending === pending) this.#disconnect();
    });
    connection.send(ask);
  }

  #connect(): SimConnection | null {
    const { servers } = this.#world;
    if (servers.length === 0) return null;
    this.#node = this.#random.pick(servers);
    return this.#node.connect(this.#id, {
      answered: (reply) => this.#pending?.(reply),
      broken: () => this.#disconnected(),
    });
  }

  #disconnect(): void {
    const connection = this.#connection;
    this.#disconnected();
    connection?.close();
  }

  #disconnected(): void {
    const { nowMs } = this.#world.events;
    for (const belief of this.#bound) belief.untilMs = Math.min(belief.untilMs, nowMs);
    this.#connection = null;
    this.#pending?.(undefined);
  }

  #after(ms: number, task: () => void): void {
    this.#world.events.in(ms * 1000, task);
  }
}

/** These commands use nothing of the session but its database, and need no server. */
function acquiring(keys: readonly string[], terms: readonly string[]): LockAsk {
  const session = { db: 0 } as Session;
  const plan =
    keys.length === 1
      ? lockAcquireSpec.plan(["LOCK.ACQUIRE", ...keys, ...terms], session, {} as ServerPort)
      : lockAcquireAllSpec.plan(["LOCK.ACQUIREALL", "2", ...keys, ...terms], session);
  if (plan.kind !== "lock-wait") throw new Error(`rejected: ${JSON.stringify(plan)}`);
  return plan;
}
