/**
 * Clients of the lock engine. Each has a connection, waits in lock queues, may disconnect at any time,
 * reconnects with or without its session, and causes deadlocks on purpose.
 *
 * A client runs a series of *plays* (see {@link LockClient}). A play takes locks, uses them, and then
 * releases them or lets their leases or sessions end.
 */
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Reply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import { groupOfHashSlot, hashSlot } from "../../../src/base/slots/hash-slot.ts";
import { NOBODY } from "../../../src/commands/lock/lock-acquire-options.ts";
import { ticketText } from "../../../src/commands/lock/lock-ticket.ts";
import type { LockMode, Sequence } from "../../../src/machine/locks/lock-operation.ts";
import { ticketId } from "../../../src/machine/locks/tickets/ticket-id.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { EventQueue } from "../event-queue.ts";
import type { Action, Call } from "../history.ts";
import type { ConnectionUser, SimConnection } from "./lock-connection.ts";
import type { LockAsk, LockCall } from "../lock-history.ts";
import { claimOf, fieldOf, grantsOf, isArray, isMixed } from "../lock-history.ts";
import type { Swarm } from "../swarm.ts";
import type { Count } from "../tally.ts";

/** Where clients connect. */
export interface LockServers {
  readonly ids: readonly NodeId[];
  /** Returns null if the node is not listening. */
  connect(node: NodeId, user: ConnectionUser): SimConnection | null;
}

export interface LockClientsWitness {
  asked(call: LockCall): void;
  told(call: LockCall): void;
  /** Also records a call in the history of the plain Redis clients, for keys that both kinds use. */
  shared(action: Action, node: NodeId, group: GroupId): Call;
  returned(call: Call): void;
  /** A connection has ended, by its client or by the death of its node. */
  disconnected(connection: number, by: "client" | "node"): void;
  /** Reports a complete LOCK.LIST scan, with its start time and the keys that it returned. */
  walked(walk: { readonly fromMs: number; readonly keys: ReadonlySet<string> }): void;
  did(what: LockDeed): void;
}

/** The tally counters that lock clients update. */
export type LockDeed = Extract<
  Count,
  | "connections closed"
  | "waits interrupted"
  | "sessions resumed"
  | "silent nodes left"
  | "locks granted over groups"
  | "locks bound"
  | "readers that wrote"
  | "writers that read"
  | "locks taken once more"
  | "tickets claimed"
  | "tickets cancelled"
>;

const MIXED = ["mix:0", "mix:1"] as const;
const SHARED = ["rw:0", "rw:1", "rw:2"] as const;
const COUNTED = ["sem:0", "sem:1"] as const;
const TOGETHER = ["{all:0}:a", "{all:0}:b", "{all:0}:c"] as const;
const CROSSED = ["dead:0", "dead:1", "dead:2", "dead:3"] as const;
const CIRCLES = [
  CROSSED,
  ["dead:4", "dead:5", "dead:6"],
  ["dead:7", "dead:8", "dead:9"],
  ["dead:10", "dead:11", "dead:12"],
] as const;
const APART = ["all:1", "all:2", "all:3", "all:4"] as const;

/** The keys that the plain Redis clients also lock. */
export const MIXED_KEYS: readonly string[] = MIXED;

export const LOCK_KEYS: readonly string[] = [
  MIXED,
  SHARED,
  COUNTED,
  TOGETHER,
  CROSSED,
  APART,
].flat();

const LIMITS = { "sem:0": 2, "sem:1": 5 } as const;

/** Errors that describe the lock's state, and so count as definite replies. */
const ABOUT_LOCK =
  /^(?:WRONGTYPE|LIMITDIFFERS|QUEUEFULL|DEADLOCK|STALE|ERR the owner|ERR more permits) ?/;
const REFUSED = /^(?:TRYAGAIN|CLUSTERDOWN|MISCONF|WRONGCLUSTER|ERR syntax error: SEQ needs) /;
const UNKNOWN = /^UNKNOWN /;

/** A client's next step after its call has ended. */
type Next = (call: LockCall) => void;

/** The range of a client's reply timeout, in addition to the wait time that it requested. */
const PATIENCE_MS = { least: 60, most: 400 } as const;

/** A wait so long that deadlock detection should end it before it times out. */
const LONG_WAIT_MS = 4_000;

/** The options of a lock request other than owner, lease and wait time. */
interface Wish {
  readonly mode?: LockMode;
  readonly permits?: number;
  readonly limit?: number;
  readonly priority?: number;
  readonly reentrant?: boolean;
  readonly bind?: boolean;
  readonly delayMs?: number;
  /** Returns the request number for each attempt. */
  readonly nextNumber?: () => Sequence;
  readonly token?: string;
}

export class LockClients {
  readonly history: LockCall[] = [];
  /** For each key, the last token that a client has received. */
  readonly lastTokens = new Map<string, string>();
  readonly #events: EventQueue;
  readonly #random: Prng;
  readonly swarm: Swarm;
  readonly servers: LockServers;
  readonly witness: LockClientsWitness;
  readonly #clients: LockClient[] = [];
  #nextCall = 1;
  #pending = 0;
  #stopped = false;

  constructor(
    events: EventQueue,
    random: Prng,
    parts: {
      readonly swarm: Swarm;
      readonly servers: LockServers;
      readonly witness: LockClientsWitness;
    },
  ) {
    this.#events = events;
    this.#random = random;
    this.swarm = parts.swarm;
    this.servers = parts.servers;
    this.witness = parts.witness;
  }

  get pending(): number {
    return this.#pending;
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  get nowMs(): number {
    return this.#events.nowMs;
  }

  start(): void {
    for (let id = 1; id <= this.swarm.lockClients; id += 1) {
      const client = new LockClient(1_000 + id, this, this.#random.split(`lock client ${id}`));
      this.#clients.push(client);
      client.think();
    }
    for (let id = 1; id <= this.swarm.watchers; id += 1) {
      const client = new LockClient(3_000 + id, this, this.#random.split(`watcher ${id}`));
      client.isWatcher = true;
      this.#clients.push(client);
      client.think();
    }
  }

  /** Prevents the clients from starting new work. */
  stop(): void {
    this.#stopped = true;
  }

  /** Closes all connections. */
  closeAll(): void {
    for (const client of this.#clients) client.disconnect();
  }

  later(delayMs: number, run: () => void): void {
    this.#events.in(delayMs * 1000, run);
  }

  /** The group that a key is in at first. */
  groupOf(key: string): GroupId {
    return groupOfHashSlot(hashSlot(key), this.swarm.groups);
  }

  /** A number that no other call has or will have. */
  unique(): number {
    return this.#nextCall;
  }

  begin(what: Pick<LockCall, "client" | "node" | "connection" | "ask">): LockCall {
    const call: LockCall = {
      id: this.#nextCall,
      ...what,
      invokedMs: this.nowMs,
      returnedMs: Infinity,
      outcome: "pending",
      reply: null,
      interrupted: false,
    };
    this.#nextCall += 1;
    this.#pending += 1;
    this.history.push(call);
    this.witness.asked(call);
    return call;
  }

  end(call: LockCall, reply: Reply | undefined): void {
    this.#pending -= 1;
    call.reply = reply ?? null;
    call.outcome = reply === undefined ? "unknown" : outcomeOf(reply);
    if (call.outcome !== "unknown") call.returnedMs = this.nowMs;
    if (claimOf(call)?.bind === true && grantsOf(call).length > 0) this.witness.did("locks bound");
    for (const { key, token } of grantsOf(call)) this.lastTokens.set(key, token);
    this.witness.told(call);
  }
}

function outcomeOf(reply: Reply): LockCall["outcome"] {
  if (!isError(reply)) return "answered";
  if (REFUSED.test(reply.text)) return "refused";
  if (UNKNOWN.test(reply.text)) return "unknown";
  if (ABOUT_LOCK.test(reply.text)) return "answered";
  throw new Error(`a client of locks was told: ${reply.text}`);
}

/** One client, which alternates between idle time and plays (sequences of lock commands). */
class LockClient {
  readonly #id: number;
  readonly #all: LockClients;
  readonly #random: Prng;
  readonly #patience: Prng;
  #node: NodeId;
  /** The node that just failed to reply, or 0. */
  #silent: NodeId = 0;
  #connection: SimConnection | null = null;
  #connectionNumber = 0;
  /** The session that the client can resume. */
  #session: string | null = null;
  #call: LockCall | null = null;
  #shared: Call | null = null;
  #next: Next | null = null;
  /** By key, the version in the last reply to LOCK.WATCH. */
  readonly #versions = new Map<string, number>();
  /** True for a client that uses only LOCK.WATCH and tickets, which both depend on the event stream. */
  isWatcher = false;

  constructor(id: number, all: LockClients, random: Prng) {
    this.#id = id;
    this.#all = all;
    this.#random = random;
    this.#patience = random.split("patience");
    this.#node = random.pick(all.servers.ids);
  }

  think(): void {
    if (this.#all.stopped) return;
    const { thinkMs } = this.#all.swarm;
    const delayMs = this.#random.below((thinkMs + 3) * 1000) / 1000;
    this.#all.later(delayMs, () => {
      if (this.#all.stopped) return;
      if (!this.isWatcher) this.#play();
      else if (this.#random.chance(1, 3)) this.#ticket(this.#random.pick(SHARED));
      else this.#follow(this.#random.pick([...MIXED, ...SHARED, ...CROSSED]));
    });
  }

  disconnect(): void {
    const connection = this.#connection;
    if (connection === null) return;
    this.#connection = null;
    connection.close();
    this.#all.witness.disconnected(this.#connectionNumber, "client");
    this.#ended(undefined);
  }

  // ── connection ──────────────────────────────────────────────────────────────────────────────

  /** Connects if necessary and calls `then`. Goes idle instead if the node is not listening. */
  #connected(then: () => void): void {
    if (this.#connection !== null) {
      then();
      return;
    }
    const others = this.#all.servers.ids.filter((id) => id !== this.#silent);
    this.#node = this.#random.pick(others.length === 0 ? this.#all.servers.ids : others);
    const user: ConnectionUser = {
      // The client may have moved on by the time the reply arrives.
      answered: (reply) => {
        const call = this.#call;
        this.#all.later(0, () => {
          if (this.#call === call && this.#connection === connection) this.#ended(reply);
        });
      },
      broken: () => {
        if (this.#connection !== connection) return;
        this.#connection = null;
        this.#all.witness.disconnected(this.#connectionNumber, "node");
        this.#ended(undefined);
      },
    };
    const connection = this.#all.servers.connect(this.#node, user);
    this.#connection = connection;
    if (connection === null) {
      this.#all.later(5 + this.#random.below(30), () => {
        this.think();
      });
      return;
    }
    this.#connectionNumber = connection.id;
    const session = this.#session;
    if (session !== null && this.#random.chance(2, 3)) {
      this.#ask({ kind: "lock-session", resume: session }, (call) => {
        if (call.outcome === "answered") this.#all.witness.did("sessions resumed");
        // If the node did not reply, keep the session to resume it on the next node.
        else if (this.#silent === 0) this.#session = null;
        then();
      });
    } else if (this.#random.chance(2, 5)) {
      this.#ask({ kind: "lock-session", resume: null }, (call) => {
        this.#session = typeof call.reply === "string" ? call.reply : null;
        then();
      });
    } else {
      this.#session = null;
      then();
    }
  }

  /** Sends a request. `next` is called exactly once, even if the connection breaks. */
  #ask(ask: LockAsk, next: Next): void {
    const connection = this.#connection;
    if (connection === null) {
      this.#connected(() => {
        this.#ask(ask, next);
      });
      return;
    }
    const call = this.#all.begin({
      client: this.#id,
      node: this.#node,
      connection: connection.id,
      ask,
    });
    this.#call = call;
    this.#next = next;
    const action = actionOf(ask);
    this.#shared =
      action === null
        ? null
        : this.#all.witness.shared(action, this.#node, this.#all.groupOf(action.key));
    connection.send(ask);
    this.#disturb(call);
    this.#watch(call);
  }

  /** Disconnects if the node does not reply in time. The request may still run there much later. */
  #watch(call: LockCall): void {
    this.#silent = 0;
    const claim = claimOf(call);
    // Some clients give up before their requested wait time has passed.
    const waitMs = claim === null || this.#patience.chance(1, 4) ? 0 : claim.waitMs;
    const delayMs = waitMs + this.#patience.between(PATIENCE_MS.least, PATIENCE_MS.most);
    this.#all.later(delayMs, () => {
      if (this.#call !== call || this.#all.stopped) return;
      this.#silent = this.#node;
      this.#all.witness.did("silent nodes left");
      this.disconnect();
    });
  }

  /** Occasionally disrupts a call while it waits. */
  #disturb(call: LockCall): void {
    const claim = claimOf(call);
    const waitMs = claim === null ? 20 : claim.waitMs + 5;
    const drawn = this.#random.below(100);
    if (drawn >= 12) return;
    const delayMs = this.#random.below(1 + Math.min(waitMs, 1_500) * 1000) / 1000;
    this.#all.later(delayMs, () => {
      if (this.#call !== call) return;
      if (drawn < 8) {
        this.#all.witness.did("connections closed");
        this.disconnect();
      } else if (claim !== null && claim.waitMs > 0) {
        call.interrupted = true;
        this.#all.witness.did("waits interrupted");
        this.#connection?.unblock();
      }
    });
  }

  #ended(reply: Reply | undefined): void {
    const call = this.#call;
    const next = this.#next;
    const shared = this.#shared;
    this.#call = null;
    this.#next = null;
    this.#shared = null;
    if (call === null) return;
    this.#all.end(call, reply);
    if (shared !== null) {
      shared.reply = sharedReply(call);
      shared.outcome = sharedOutcome(call);
      if (shared.outcome !== "unknown") shared.returnedMs = this.#all.nowMs;
      this.#all.witness.returned(shared);
    }
    if (next !== null) next(call);
  }

  // ── plays ───────────────────────────────────────────────────────────────────────────────────

  #play(): void {
    // Sometimes disconnect between command sequences, which ends the locks bound to the connection.
    if (this.#random.chance(1, 8)) this.disconnect();
    this.#connected(() => {
      if (this.#all.swarm.cycles) {
        this.#crossed();
        return;
      }
      if (this.#all.swarm.numbered && this.#random.chance(2, 3)) {
        this.#numbered(this.#pick(SHARED));
        return;
      }
      const drawn = this.#random.below(100);
      if (drawn < 24) this.#single(this.#pick(MIXED), {});
      else if (drawn < 28) this.#plain(this.#random.pick(TOGETHER));
      else if (drawn < 50) this.#readOrWrite(this.#pick(SHARED));
      else if (drawn < 62) this.#permits(this.#pick(COUNTED));
      else if (drawn < 70) this.#several();
      else if (drawn < 76) this.#andOthers();
      else if (drawn < 84) this.#crossed();
      else if (drawn < 91) this.#ticket(this.#pick([...SHARED, ...COUNTED]));
      else if (drawn < 96) this.#look();
      else this.#rule();
    });
  }

  /** A short run has few clients, so they all use the first key of each kind to create contention. */
  #pick<Key>(keys: readonly Key[]): Key {
    return this.#random.pick(this.#all.swarm.short ? keys.slice(0, 1) : keys);
  }

  #owner(): string {
    return `q${this.#all.unique()}`;
  }

  #waitMs(): number {
    const { lockWaitMsMost } = this.#all.swarm;
    const drawn = this.#random.below(4);
    if (drawn === 0) return 0;
    return 1 + this.#random.below(drawn === 1 ? 40 : lockWaitMsMost);
  }

  #ttlMs(): number {
    const { leaseMsLeast, leaseMsMost } = this.#all.swarm;
    return this.#random.between(leaseMsLeast, leaseMsMost);
  }

  /** Draws options that are valid in every mode, for keys that only lock clients use. */
  #wish(): Wish {
    return {
      priority: this.#random.below(10),
      bind: this.#random.chance(1, 5),
      delayMs: this.#random.chance(1, 8) ? 5 + this.#random.below(200) : 0,
    };
  }

  #acquire(
    key: string,
    what: { readonly owner: string; readonly waitMs: number; readonly ttlMs?: number } & Wish,
    next: Next,
  ): void {
    const { owner, waitMs, mode = "exclusive", permits = 1, limit = 0 } = what;
    const { priority = 0, reentrant = false, bind = false, delayMs = 0 } = what;
    const ttlMs = what.ttlMs ?? (bind && this.#random.chance(1, 2) ? 0 : this.#ttlMs());
    const told: Next = (call) => {
      const isLeft = call.outcome === "unknown" && this.#silent !== 0;
      // An unnumbered reentrant request is not retried, because the hold count would become unknown. Nor is a request
      // for a key of the plain Redis clients, whose checkers expect one grant per owner.
      if (!isLeft || (reentrant && what.nextNumber === undefined) || isMixed(key)) next(call);
      else this.#acquire(key, { ...what, ttlMs }, next);
    };
    this.#ask(
      {
        kind: "lock-wait",
        operation: {
          ...NOBODY,
          kind: "lock-acquire",
          db: 0,
          key,
          owner,
          ttlMs,
          waitMs,
          mode,
          permits,
          limit,
          priority,
          reentrant,
          bind,
          delayMs,
          data: "",
          async: false,
          claimMs: 0,
          ...(what.nextNumber && { sequence: what.nextNumber() }),
          ...(what.token !== undefined && { token: what.token }),
        },
      },
      told,
    );
  }

  /** Acquires one lock, uses it and releases it. */
  #single(key: string, wish: Wish): void {
    const owner = this.#owner();
    this.#acquire(key, { owner, waitMs: this.#waitMs(), ...wish }, (call) => {
      const [grant] = grantsOf(call);
      if (grant !== undefined) this.#hold(key, owner, grant.token);
      else if (call.outcome === "unknown" && this.#random.chance(1, 2)) this.#release(key, owner);
      else this.think();
    });
  }

  /** Tries SET NX on a key that may have waiters, shared holders or a lock delay. */
  #plain(key: string): void {
    const owner = this.#owner();
    const operation: Operation = {
      kind: "set",
      db: 0,
      key,
      value: owner,
      when: "nx",
      compare: "",
      expireMode: "after",
      expireMs: this.#ttlMs(),
      answer: "status",
    };
    this.#ask({ kind: "operation", operation }, ({ outcome, reply }) => {
      if (outcome === "answered" && reply === null) this.think();
      else this.#letGo(key, owner, "");
    });
  }

  #hold(key: string, owner: string, token: string): void {
    const drawn = this.#random.below(100);
    if (drawn < 6) {
      // Let the lease expire.
      this.think();
    } else if (drawn < 10) {
      this.disconnect();
      this.think();
    } else if (drawn < 24) {
      const ttlMs = this.#ttlMs();
      const operation = { kind: "lock-renew", db: 0, key, owner, ttlMs, token } as const;
      this.#ask({ kind: "operation", operation }, () => {
        this.#letGo(key, owner, token);
      });
    } else {
      this.#letGo(key, owner, token);
    }
  }

  #letGo(key: string, owner: string, token: string): void {
    const heldMs = this.#random.chance(1, 10) ? 60 : this.#random.below(8);
    this.#all.later(heldMs, () => {
      this.#release(key, owner, this.#random.chance(1, 2) ? token : "");
    });
  }

  #release(key: string, owner: string, token: string = "", then?: () => void): void {
    const operation = { kind: "lock-release", db: 0, key, owner, token, all: true } as const;
    this.#ask({ kind: "operation", operation }, () => {
      if (then === undefined) this.think();
      else then();
    });
  }

  /** Takes a shared or exclusive lock, and sometimes upgrades or downgrades it. */
  #readOrWrite(key: string): void {
    const owner = this.#owner();
    const mode = this.#random.chance(2, 3) ? "shared" : "exclusive";
    const reentrant = mode === "exclusive" && this.#random.chance(1, 3);
    const wish: Wish = { ...this.#wish(), mode, reentrant };
    this.#acquire(key, { owner, waitMs: this.#waitMs(), ...wish }, (call) => {
      const [grant] = grantsOf(call);
      if (grant === undefined) {
        if (call.outcome === "unknown") this.#comeBack(key, { owner, ...wish });
        else this.think();
        return;
      }
      const drawn = this.#random.below(4);
      if (drawn > 1) {
        this.#hold(key, owner, grant.token);
        return;
      }
      // A reentrant client requests the same mode again. Any other client upgrades or downgrades.
      const again = reentrant ? mode : mode === "shared" ? "exclusive" : "shared";
      const request = { owner, waitMs: this.#waitMs(), ...wish, mode: again } as const;
      this.#acquire(key, request, (second) => {
        const granted = grantsOf(second)[0];
        if (granted !== undefined) {
          const change = again === "exclusive" ? "readers that wrote" : "writers that read";
          this.#all.witness.did(again === mode ? "locks taken once more" : change);
        }
        this.#hold(key, owner, granted?.token ?? "");
      });
    });
  }

  /** One numbered acquisition. Before each step, an attempt may get stuck, and arrive after a later step. */
  #numbered(key: string): void {
    const owner = this.#owner();
    const mode = this.#random.chance(1, 2) ? "shared" : "exclusive";
    const reentrant = mode === "exclusive" && this.#random.chance(1, 2);
    const hold = { db: 0, key, owner, token: "" };
    let number = 0;
    const nextNumber = (): Sequence => ({ id: owner, number: (number += 1) });
    type Attempt = (take: () => Sequence, next: Next) => void;
    const stuck: ((next: Next) => void)[] = [];
    const step = (attempt: Attempt, next: Next): void => {
      if (this.#random.chance(1, 3)) {
        const late = nextNumber();
        stuck.push((then) => attempt(() => late, then));
      }
      attempt(nextNumber, (call) => {
        const arrives = this.#random.chance(1, 2) ? stuck.shift() : undefined;
        if (arrives === undefined || this.#all.stopped) next(call);
        else arrives(() => next(call));
      });
    };
    const acquire =
      (wish: Wish): Attempt =>
      (take, next) =>
        this.#acquire(key, { owner, waitMs: this.#waitMs(), ...wish, nextNumber: take }, next);
    const renew: Attempt = (take, next) => {
      const operation = {
        kind: "lock-renew",
        ...hold,
        ttlMs: this.#ttlMs(),
        sequence: take(),
      } as const;
      this.#ask({ kind: "operation", operation }, next);
    };
    const end = (withdraw: boolean): void => {
      const release: Attempt = (take, next) => {
        const operation = {
          kind: "lock-release",
          ...hold,
          all: false,
          withdraw,
          sequence: take(),
        } as const;
        this.#ask({ kind: "operation", operation }, next);
      };
      step(release, () => this.think());
    };
    step(acquire({ mode, reentrant }), (call) => {
      const [grant] = grantsOf(call);
      const other = mode === "shared" ? "exclusive" : "shared";
      if (grant === undefined) end(true);
      else if (reentrant || this.#random.chance(1, 2)) step(renew, () => end(false));
      else step(acquire({ mode: other, token: grant.token }), () => end(this.#random.chance(1, 2)));
    });
  }

  /** Asks again as the same owner, whose place in the queue may still be kept. */
  #comeBack(key: string, what: { readonly owner: string } & Wish): void {
    if (this.#random.chance(1, 3)) {
      this.think();
      return;
    }
    this.#acquire(key, { ...what, waitMs: this.#waitMs() }, (call) => {
      const [grant] = grantsOf(call);
      if (grant === undefined) this.think();
      else this.#hold(key, what.owner, grant.token);
    });
  }

  #permits(key: keyof typeof LIMITS): void {
    const limit = LIMITS[key];
    const permits = 1 + this.#random.below(limit);
    this.#single(key, { ...this.#wish(), mode: "permits", permits, limit });
  }

  /** Acquires several keys, all or none, from one or more groups. */
  #several(): void {
    const among = this.#random.chance(1, 2) ? TOGETHER : [...APART, ...TOGETHER, ...SHARED];
    const keys = this.#random.shuffle(among).slice(0, 2 + this.#random.below(2));
    const owner = this.#owner();
    const mode = this.#random.chance(1, 4) ? "shared" : "exclusive";
    this.#acquireAll(keys, { ...this.#wish(), owner, waitMs: this.#waitMs(), mode }, (call) => {
      if (grantsOf(call).length === 0) this.think();
      else this.#releaseAll(keys, owner);
    });
  }

  #acquireAll(
    keys: readonly string[],
    what: { readonly owner: string; readonly waitMs: number } & Wish,
    next: Next,
  ): void {
    const { owner, waitMs, mode = "exclusive", priority = 0 } = what;
    const { reentrant = false, bind = false, delayMs = 0 } = what;
    const groups = new Set(keys.map((key) => this.#all.groupOf(key)));
    const operation = {
      ...NOBODY,
      kind: "lock-acquire-all",
      db: 0,
      keys,
      owner,
      ttlMs: this.#ttlMs(),
      waitMs,
      mode,
      permits: 1,
      limit: 0,
      priority,
      reentrant,
      bind,
      delayMs,
      data: "",
      provisional: false,
    } as const;
    this.#ask({ kind: "lock-wait", operation }, (call) => {
      const isGranted = grantsOf(call).length > 0;
      if (groups.size > 1 && isGranted) this.#all.witness.did("locks granted over groups");
      next(call);
    });
  }

  /** Acquires one or two locks, and then a set of locks that includes them, sometimes on a new connection. */
  #andOthers(): void {
    const mode = this.#random.chance(1, 4) ? "shared" : "exclusive";
    const among = mode === "shared" ? SHARED : [...APART, ...TOGETHER];
    const keys = this.#random.shuffle(among).slice(0, 3);
    const owner = this.#owner();
    const wish: Wish = { ...this.#wish(), mode };
    const older = keys.slice(0, 1 + this.#random.below(2));
    const takeNext = (taken: number): void => {
      const key = older[taken];
      if (key !== undefined) {
        this.#acquire(key, { owner, waitMs: this.#waitMs(), ...wish }, (call) => {
          if (grantsOf(call).length > 0) takeNext(taken + 1);
          else this.#releaseAll(older.slice(0, taken), owner);
        });
        return;
      }
      if (this.#random.chance(1, 4)) this.disconnect();
      const more = { reentrant: this.#random.chance(1, 2), bind: this.#random.chance(1, 3) };
      const waitMs = this.#random.chance(1, 2) ? 0 : this.#waitMs();
      const request = { ...wish, ...more, owner, waitMs };
      this.#acquireAll(this.#random.shuffle(keys), request, (call) => {
        const isGranted = grantsOf(call).length > 0;
        this.#releaseAll(isGranted || call.outcome === "unknown" ? keys : older, owner);
      });
    };
    takeNext(0);
  }

  #releaseAll(keys: readonly string[], owner: string): void {
    const [first, ...rest] = keys;
    if (first === undefined || this.#random.chance(1, 30)) {
      this.think();
      return;
    }
    this.#release(first, owner, "", () => {
      this.#releaseAll(rest, owner);
    });
  }

  /** Takes two or three keys one after the other, each client in its own order. */
  #crossed(): void {
    // If the clients only create deadlocks, use several key sets to get concurrent cycles.
    const among = this.#all.swarm.cycles ? this.#random.pick(CIRCLES) : CROSSED;
    const keys = this.#random.shuffle(among).slice(0, 2 + this.#random.below(2));
    const owner = this.#owner();
    const ttlMs = 2 * LONG_WAIT_MS;
    const taken: string[] = [];
    const mode = this.#random.chance(1, 5) ? "shared" : "exclusive";
    const takeNext = (): void => {
      const key = keys.shift();
      if (key === undefined) {
        this.#releaseAll(taken, owner);
        return;
      }
      const waitMs = taken.length === 0 ? this.#waitMs() : LONG_WAIT_MS;
      this.#acquire(key, { owner, waitMs, ttlMs, bind: true, mode }, (call) => {
        if (call.outcome !== "answered" || grantsOf(call).length === 0) {
          this.#releaseAll(taken, owner);
          return;
        }
        taken.push(key);
        // Some clients wait for a long time before others complete the deadlock cycle.
        const isSlow = this.#all.swarm.cycles && this.#random.chance(1, 4);
        this.#all.later(this.#random.below(isSlow ? 300 : 6), () => {
          // A stopped client does not reconnect. Its locks end with its session.
          if (!this.#all.stopped || this.#connection !== null) takeNext();
        });
      });
    };
    takeNext();
  }

  /** Requests a lock with a ticket instead of blocking, and may check the ticket later. */
  #ticket(key: string): void {
    const owner = this.#owner();
    const group = this.#all.groupOf(key);
    const isCounted = key in LIMITS;
    const limit = isCounted ? LIMITS[key as keyof typeof LIMITS] : 0;
    const { priority = 0, bind = false, delayMs = 0 } = this.#wish();
    const operation = {
      ...NOBODY,
      kind: "lock-acquire",
      db: 0,
      key,
      owner,
      ttlMs: this.#ttlMs(),
      waitMs: 1 + this.#waitMs(),
      mode: isCounted ? "permits" : "exclusive",
      permits: 1,
      limit,
      priority,
      reentrant: false,
      bind,
      delayMs,
      data: "",
      async: true,
      claimMs: 5 + this.#random.below(300),
    } as const;
    const finish = (reply: Reply): Reply =>
      typeof reply === "number" ? ticketText(group, reply) : reply;
    this.#ask({ kind: "lock-wait", operation, finish }, (call) => {
      if (typeof call.reply !== "string" || this.#random.chance(1, 5)) {
        this.think();
        return;
      }
      const [issuer = 0, ticket = 0] = call.reply.split("-").map(Number);
      this.#all.later(this.#random.below(120), () => {
        this.#useTicket({ key, owner, group: issuer, ticket });
      });
    });
  }

  #useTicket(what: {
    readonly key: string;
    readonly owner: string;
    readonly group: GroupId;
    readonly ticket: number;
  }): void {
    const { key, owner, group, ticket } = what;
    if (this.#random.chance(1, 3)) {
      const operation = { kind: "lock-cancel", ticket } as const;
      this.#ask({ kind: "group", group, operation, ticket: ticketId(group, ticket) }, (call) => {
        if (fieldOf(call.reply, "state") === "cancelled")
          this.#all.witness.did("tickets cancelled");
        this.think();
      });
      return;
    }
    const waitMs = this.#random.chance(1, 2) ? 0 : 1 + this.#random.below(400);
    const operation = { kind: "lock-ticket", ticket } as const;
    this.#ask({ kind: "lock-ticket", group, operation, waitMs }, (call) => {
      if (fieldOf(call.reply, "state") !== "claimed") {
        this.think();
        return;
      }
      this.#all.witness.did("tickets claimed");
      this.#release(key, owner);
    });
  }

  #look(): void {
    const key = this.#random.pick([...SHARED, ...COUNTED, ...CROSSED]);
    const done: Next = () => {
      this.think();
    };
    switch (this.#random.below(4)) {
      case 0:
        this.#ask({ kind: "operation", operation: { kind: "lock-info", db: 0, key } }, done);
        break;
      case 1: {
        const operation = { kind: "lock-state", db: 0, key } as const;
        const version = this.#random.chance(1, 2) ? 0 : this.#random.below(400);
        const waitMs = 1 + this.#random.below(300);
        this.#ask({ kind: "lock-watch", operation, version, waitMs }, done);
        break;
      }
      default:
        this.#walk("0", { fromMs: this.#all.nowMs, keys: new Set() });
        break;
    }
  }

  /** Watches a lock repeatedly, each time from the version that the previous reply reported. */
  #follow(key: string): void {
    const operation = { kind: "lock-state", db: 0, key } as const;
    const version = this.#versions.get(key) ?? 0;
    const waitMs = 1 + this.#random.below(this.#random.pick([20, 200]));
    this.#ask({ kind: "lock-watch", operation, version, waitMs }, ({ reply }) => {
      if (isArray(reply)) this.#versions.set(key, Number(reply[0]));
      if (!isArray(reply) || this.#all.stopped || this.#random.chance(1, 4)) this.think();
      else this.#follow(key);
    });
  }

  /** Runs a complete LOCK.LIST scan. */
  #walk(cursor: string, walk: { readonly fromMs: number; readonly keys: Set<string> }): void {
    const operation = {
      kind: "lock-list",
      db: 0,
      cursor: 0,
      count: 1 + this.#random.below(6),
      match: null,
      owner: null,
      which: "all",
    } as const;
    this.#ask({ kind: "page", operation, cursor }, ({ outcome, reply }) => {
      if (outcome !== "answered" || !isArray(reply)) {
        this.think();
        return;
      }
      const [next, items] = reply;
      if (typeof next !== "string" || items === undefined || !isArray(items)) {
        throw new Error("LOCK.LIST answers a cursor and a page");
      }
      for (const item of items) walk.keys.add(String(fieldOf(item, "key")));
      if (next !== "0") {
        this.#walk(next, walk);
        return;
      }
      this.#all.witness.walked(walk);
      this.think();
    });
  }

  /** Acts as an operator: breaks a lock, revokes it, or changes its settings. */
  #rule(): void {
    const done: Next = () => {
      this.think();
    };
    const key = this.#random.pick([...MIXED, ...SHARED, "sem:1", ...APART]);
    const address = "operator";
    const drawn = this.#random.below(3);
    if (drawn < 2) {
      const reason = `b${this.#all.unique()}`;
      const kind = drawn === 0 ? "lock-break" : "lock-revoke";
      const operation = { kind, db: 0, key, reason, address } as const;
      // The checkers of the plain Redis clients know no tokens.
      const isByToken = !isMixed(key) && this.#all.history.length % 2 === 0;
      const token = isByToken ? this.#all.lastTokens.get(key) : undefined;
      this.#ask(
        { kind: "operation", operation: token === undefined ? operation : { ...operation, token } },
        done,
      );
      return;
    }
    const which = this.#random.below(3);
    const name = isMixed(key) ? "rw:0" : key;
    const operation: Operation = {
      kind: "lock-set-options",
      db: 0,
      key: name,
      limit: name === "sem:1" && which === 0 ? this.#random.pick([0, 3, 5]) : null,
      policy: which < 2 ? this.#random.pick(["fifo", "priority"] as const) : null,
      maxTtlMs: null,
      delayMs: which === 2 ? this.#random.pick([0, 0, 30]) : null,
      maxWaiters: which === 1 ? this.#random.pick([0, 0, 2]) : null,
    };
    this.#ask({ kind: "operation", operation }, done);
  }
}

// ── the history shared with the plain Redis clients ────────────────────────────────────────────

/** Translates a command on a shared key into an action for the plain Redis clients' checkers. */
function actionOf(ask: LockAsk): Extract<Action, { readonly key: string }> | null {
  if (ask.kind === "lock-wait") {
    const { operation } = ask;
    if (operation.kind !== "lock-acquire" || !isMixed(operation.key)) return null;
    const { key, owner, ttlMs, waitMs } = operation;
    return { kind: "lock", key, owner, ttlMs, waitMs };
  }
  if (ask.kind !== "operation") return null;
  const { operation } = ask;
  if (!("key" in operation) || !isMixed(operation.key)) return null;
  const { key } = operation;
  if (operation.kind === "lock-release") return { kind: "unlock", key, owner: operation.owner };
  if (operation.kind === "lock-break") return { kind: "break", key, reason: operation.reason };
  if (operation.kind !== "lock-renew") return null;
  return { kind: "renew", key, owner: operation.owner, ttlMs: operation.ttlMs };
}

function sharedReply(call: LockCall): Reply {
  return isError(call.reply) ? null : call.reply;
}

/** A wait that was rejected or interrupted may have held the lock briefly in the meantime. */
function sharedOutcome(call: LockCall): Call["outcome"] {
  const claim = claimOf(call);
  if (claim === null) return call.outcome;
  return call.outcome === "refused" || call.interrupted ? "unknown" : call.outcome;
}
