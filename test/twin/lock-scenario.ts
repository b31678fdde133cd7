/**
 * Generates random entries for the lock machine from bytes. A smaller byte means a simpler choice, so that
 * fast-check can shrink a failure. Values that an operation needs (a holder's token, a ticket, a session's
 * node) come from the twin's state and use the twin's numbering.
 */
import type { Acquisition, LockMode } from "../../src/machine/locks/lock-operation.ts";
import type { Operation } from "../../src/machine/operation.ts";
import type { Program } from "../machine/machine-fixture.ts";
import { evaluation } from "../machine/machine-fixture.ts";
import type { LockMachineTwin } from "./lock-machine.twin.ts";
import { COUNTER } from "./lock-store.twin.ts";

export const KEYS = ["a", "b", "c"] as const;
export const DATABASES = [0, 1] as const;
const OWNERS = ["me", "you", "they", "7"] as const;
const SESSIONS = ["s1", "s2", "s3"] as const;
const LEASES_MS = [20, 5, 1, 60, 200, 100_000] as const;
const WAITS_MS = [30, 0, 0, 8, 1, 100, 40_000, 100_000] as const;
const DELAYS_MS = [0, 0, 0, 0, 10, 3, 50] as const;
/** Steps of group time between entries. The large ones let old waiters outrank higher priorities. */
const STEPS_MS = [0, 1, 0, 2, 0, 5, 9, 0, 30, 1, 1, 0, 12_000, 0, 1, 0, 3, 95_000] as const;

/** How many bytes one operation is drawn from. */
export const BYTES_PER_OPERATION = 16;

/** The input for one entry: its time step and the bytes of its operations. */
export interface Draft {
  readonly step: number;
  readonly operations: readonly Uint8Array[];
  /** Whether the second replica is saved and restored after this entry. */
  readonly restore: boolean;
  readonly checkpoint: boolean;
}

/** A run: which kinds of operations it leaves out, and its entries. */
export interface Plan {
  readonly left: readonly boolean[];
  readonly drafts: readonly Draft[];
}

export function stepOf({ step }: Draft): number {
  return STEPS_MS[step % STEPS_MS.length] ?? 0;
}

/** Reads successive choices from bytes. Returns zeros once the bytes are used up. */
class Choices {
  readonly #bytes: Uint8Array;
  #next = 0;

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes;
  }

  below(bound: number): number {
    const byte = this.#bytes[this.#next] ?? 0;
    this.#next += 1;
    return byte % bound;
  }

  pick<T>(items: readonly T[]): T {
    return items[this.below(items.length)] as T;
  }

  chance(inOf: number): boolean {
    return this.below(inOf) === inOf - 1;
  }

  /** A second series of choices, for an operation that needs more than its bytes. */
  reversed(): Choices {
    return new Choices(this.#bytes.toReversed());
  }
}

type Maker = (world: World, choices: Choices) => Operation;

/** The scenario's state in addition to the twin: the nodes of the sessions, and the requests made. */
export class World {
  readonly twin: LockMachineTwin;
  readonly #homes = new Map<string, { node: number; boot: number }>();
  /** The previous node of each session. */
  readonly #earlier = new Map<string, { node: number; boot: number }>();
  readonly #makers: readonly Maker[];
  /** The number of the last request. */
  requests = 0;
  /** The ids of the waiters that received tickets. */
  readonly tickets: number[] = [];
  wallMs = 0;

  constructor(twin: LockMachineTwin, left: readonly boolean[]) {
    this.twin = twin;
    const makers = MAKERS.filter((_, index) => left[index] !== true);
    this.#makers = makers.length > 0 ? makers : MAKERS;
  }

  operation(bytes: Uint8Array): Operation {
    const choices = new Choices(bytes);
    return choices.pick(this.#makers)(this, choices);
  }

  home(session: string): { node: number; boot: number } {
    return (
      this.#homes.get(session) ?? { node: 1 + (SESSIONS.indexOf(session as "s1") % 2), boot: 1 }
    );
  }

  /** Returns the node that a session used before its client reconnected. */
  earlier(session: string): { node: number; boot: number } {
    return this.#earlier.get(session) ?? this.home(session);
  }

  move(session: string, home: { node: number; boot: number }): void {
    this.#earlier.set(session, this.home(session));
    this.#homes.set(session, home);
  }
}

function key(choices: Choices): { db: number; key: string } {
  return { db: choices.chance(12) ? 1 : 0, key: choices.pick(KEYS) };
}

function someKeys(choices: Choices): string[] {
  const first = choices.below(KEYS.length);
  const count = 1 + choices.below(KEYS.length);
  return Array.from({ length: count }, (_, index) => KEYS[(first + index) % KEYS.length] ?? "a");
}

function claim(world: World, choices: Choices, mode: LockMode): Omit<Acquisition, "db"> {
  world.requests += 1;
  const session = choices.pick(SESSIONS);
  const bind = choices.chance(5);
  const limit = choices.pick([3, 3, 3, 2, 5]);
  const permits = mode === "permits" ? 1 + choices.below(3) : 1;
  return {
    session,
    ...world.home(session),
    request: world.requests,
    address: `10.0.0.1:${world.requests}`,
    owner: choices.pick(OWNERS),
    ttlMs: bind && choices.chance(2) ? 0 : choices.pick(LEASES_MS),
    waitMs: choices.pick(WAITS_MS),
    mode,
    permits,
    limit: mode === "permits" ? limit : 0,
    priority: choices.pick([5, 5, 0, 9, 6]),
    reentrant: choices.chance(5),
    bind,
    delayMs: choices.pick(DELAYS_MS),
    data: `for ${world.requests}`,
  };
}

function acquire(mode: LockMode): Maker {
  return (world, choices) => {
    const where = key(choices);
    const asked = claim(world, choices, mode);
    const async = choices.chance(6);
    return {
      kind: "lock-acquire",
      ...where,
      ...asked,
      async,
      claimMs: async ? choices.pick([20, 5, 100]) : 0,
    };
  };
}

/** Usually picks a held key and one of its holders, and sometimes an arbitrary key and owner. */
function someHolder(
  world: World,
  choices: Choices,
): { where: { db: number; key: string }; owner: string } {
  const found = choices.pick([...world.twin.state.keys, undefined]);
  const owner = choices.pick([...(found?.holders ?? []), undefined])?.owner.replace(COUNTER, "");
  const where = found === undefined ? key(choices) : { db: found.db, key: found.key };
  return { where, owner: owner ?? choices.pick(OWNERS) };
}

/** Picks a current holder's token, the token of its earlier shared hold, an unused token, or none. */
function someToken(world: World, choices: Choices, where: { db: number; key: string }): string {
  const which = choices.below(4);
  if (which < 2) return "";
  const held = world.twin.state.keys.find((one) => one.db === where.db && one.key === where.key);
  const { token = 0, reader = null } = held?.holders[choices.below(2)] ?? {};
  return String(which === 2 ? token : (reader?.token ?? Math.max(0, token - 1)));
}

function looks(kinds: readonly string[]): Maker {
  return (_, choices) => ({ kind: choices.pick(kinds), ...key(choices) }) as Operation;
}

function set(when: "always" | "nx"): Maker {
  return (world, choices) => {
    const where = key(choices);
    const others = ["xx", "ifeq", "ifne"] as const;
    const condition = when === "always" && choices.chance(3) ? choices.pick(others) : when;
    const expireMode = choices.pick(["after", "after", "none", "keep", "at"] as const);
    const leaseMs = choices.pick([...LEASES_MS, 0, -3]);
    return {
      kind: "set",
      ...where,
      value: choices.pick(OWNERS),
      when: condition,
      compare: choices.pick(OWNERS),
      expireMode,
      expireMs: expireMode === "at" ? world.wallMs + leaseMs : leaseMs,
      answer: choices.pick(["status", "old", "integer"] as const),
    };
  };
}

function script(world: World, choices: Choices): Operation {
  const nested: readonly Maker[] = [
    (_, draws) => ({ kind: "delete", db: 0, keys: someKeys(draws) }),
    set("nx"),
    set("always"),
    acquire("exclusive"),
    acquire("shared"),
    release,
    looks(["get", "type", "lock-info", "lock-token"]),
    (_, draws) => ({ kind: "exists", db: 0, keys: someKeys(draws) }),
    (_, draws) => ({ kind: "rename", ...key(draws), newKey: draws.pick(KEYS), onlyIfNone: false }),
    acquire("permits"),
    acquireAll,
    setOptions,
    breakOrRevoke,
  ];
  const end = choices.chance(3) ? "aborted" : "done";
  const steps = Array.from({ length: 1 + choices.below(3) }, () => {
    return choices.pick(nested)(world, choices);
  });
  const program: Program = { steps, end };
  return evaluation(program, { db: 0 });
}

function release(world: World, choices: Choices): Operation {
  const { where, owner } = someHolder(world, choices);
  const all = choices.chance(3);
  return { kind: "lock-release", ...where, owner, all, token: someToken(world, choices, where) };
}

/** A holder requests its lock again, in the same or another mode. */
function again(world: World, choices: Choices): Operation {
  const { where, owner } = someHolder(world, choices);
  const held = world.twin.state.keys.find((one) => one.db === where.db && one.key === where.key);
  const other = held?.mode === "shared" ? "exclusive" : "shared";
  const mode = choices.chance(3) ? (held?.mode ?? "exclusive") : other;
  const asked = acquire(mode)(world, choices);
  return { ...asked, ...where, owner } as Operation;
}

function acquireAll(world: World, choices: Choices): Operation {
  const keys = [...new Set(someKeys(choices))];
  const mode = choices.pick(["exclusive", "exclusive", "shared", "permits"] as const);
  const provisional = choices.chance(4);
  const asked = claim(world, choices, mode);
  return { kind: "lock-acquire-all", db: 0, keys, provisional, ...asked };
}

/** A holder requests its locks again, as part of a request that spans several groups. */
function repeat(world: World, choices: Choices): Operation {
  const { where, owner } = someHolder(world, choices);
  const held = world.twin.state.keys.filter(({ db, holders }) => {
    return db === 0 && holders.some((holder) => holder.owner === owner);
  });
  const mode = held.find((one) => one.key === where.key)?.mode ?? held[0]?.mode ?? "exclusive";
  const own = held.filter((one) => one.mode === mode);
  const holder = own[0]?.holders.find((one) => one.owner === owner);
  const others = choices.chance(4) ? someKeys(choices) : [];
  const keys = [...new Set([...own.map((one) => one.key), ...others])];
  if (keys.length === 0) keys.push(where.key);
  const asked = { ...claim(world, choices, mode), owner, permits: holder?.permits ?? 1 };
  return { kind: "lock-acquire-all", db: 0, keys, provisional: true, ...asked };
}

/** Confirms all or some keys of a multi-key request. The confirmation is not necessarily valid. */
function confirm(world: World, choices: Choices): Operation {
  const rights = world.twin.state.keys
    .filter(({ db }) => db === 0)
    .flatMap(({ key: name, holders }) => holders.map((holder) => ({ name, holder })));
  const requests = rights.flatMap(({ holder }) => [
    ...(holder.provisional ? [holder] : []),
    ...holder.repeats.map((repeat) => ({ ...repeat.claim, owner: holder.owner })),
  ]);
  if (requests.length === 0 && !choices.chance(8)) return repeat(world, choices);
  const asked = requests[choices.below(4)] ?? requests[0] ?? claim(world, choices, "shared");
  const { owner, session, node, boot, request, address } = asked;
  const own = rights.filter(({ holder }) => {
    const all = [holder, ...holder.repeats.map((repeat) => repeat.claim)];
    return holder.owner === owner && all.some((one) => one.request === request);
  });
  const keys = own.length === 0 || choices.chance(6) ? [...new Set(someKeys(choices))] : [];
  if (keys.length === 0) keys.push(...own.map(({ name }) => name));
  const tokens = keys.map((name) => {
    const right = rights.find((one) => one.name === name && one.holder.owner === owner);
    const token = right?.holder.token ?? 0;
    return String(choices.chance(8) ? Math.max(0, token - 1) : token);
  });
  const bind = choices.chance(3);
  const terms = { ttlMs: choices.pick(LEASES_MS), bind, reentrant: choices.chance(3) };
  const who = { session, node, boot, request, address };
  return {
    kind: "lock-confirm",
    db: 0,
    keys,
    owner,
    tokens,
    ...who,
    ...terms,
    last: choices.chance(2),
  };
}

function setOptions(_: World, choices: Choices): Operation {
  const where = key(choices);
  const which = choices.below(6);
  return {
    kind: "lock-set-options",
    ...where,
    policy: which < 2 ? choices.pick(["priority", "fifo"] as const) : null,
    limit: which === 2 ? choices.pick([0, 3, 2, 5]) : null,
    maxTtlMs: which === 3 ? choices.pick([0, 0, 10]) : null,
    delayMs: which === 4 ? choices.pick([0, 5, 20]) : null,
    maxWaiters: which === 5 ? choices.pick([0, 1, 2]) : null,
  };
}

function renew(world: World, choices: Choices): Operation {
  const { where, owner } = someHolder(world, choices);
  const ttlMs = choices.pick([...LEASES_MS, 0]);
  const token = someToken(world, choices, where);
  const data = world.requests % 3 === 0 ? { data: "new".repeat(world.requests % 4) } : {};
  return { kind: "lock-renew", ...where, owner, ttlMs, token, ...data };
}

/** A request of a new or known acquisition. Its number is usually the next one, and sometimes late or ahead. */
function numbered(world: World, choices: Choices): Operation {
  const more = choices.reversed();
  const known = more.pick([...world.twin.state.acquisitions.slice(-4), undefined]);
  const makers = [acquire("exclusive"), acquire("shared"), again, acquire("permits"), acquireAll];
  const drawn = more.pick([...makers, release, release, renew])(world, choices);
  const number = Math.max(1, (known?.number ?? 0) + more.pick([1, 1, 1, 1, 2, 0, -1]));
  const sequence = { id: known?.id ?? `id ${world.requests % 3}`, number };
  const owner = known === undefined ? {} : { owner: known.owner };
  if (drawn.kind === "lock-acquire-all")
    return { ...drawn, ...owner, provisional: false, sequence };
  if (drawn.kind !== "lock-acquire" && drawn.kind !== "lock-release" && drawn.kind !== "lock-renew")
    return drawn;
  const { db, key: name } = known ?? drawn;
  const operation = { ...drawn, ...owner, db, key: name, sequence };
  const token = someToken(world, more, operation);
  if (operation.kind === "lock-acquire" && token === "") return operation;
  if (operation.kind !== "lock-release" || more.chance(2)) return { ...operation, token };
  return { ...operation, token, all: false, withdraw: true };
}

function breakByToken(world: World, choices: Choices): Operation {
  const { where } = someHolder(world, choices);
  const held = world.twin.state.keys.find((one) => one.db === where.db && one.key === where.key);
  const token = someToken(world, choices, where) || String(held?.holders.at(-1)?.token ?? 0);
  return { ...breakOrRevoke(world, choices), ...where, token } as Operation;
}

function breakOrRevoke(_: World, choices: Choices): Operation {
  const kind = choices.pick(["lock-break", "lock-revoke"] as const);
  const reason = choices.pick(["", "because"]);
  return { kind, ...key(choices), reason, address: "10.0.0.9:9" };
}

const MAKERS: readonly Maker[] = [
  acquire("exclusive"),
  acquire("exclusive"),
  acquire("exclusive"),
  acquire("shared"),
  acquire("shared"),
  acquire("permits"),
  acquire("permits"),
  acquireAll,
  acquireAll,
  release,
  release,
  release,
  release,
  renew,
  again,
  again,
  setOptions,
  breakOrRevoke,
  (world, choices) => {
    const ticket = world.tickets.at(-1 - choices.below(4)) ?? 0;
    const kind = choices.pick(["lock-ticket", "lock-cancel"] as const);
    if (choices.chance(3)) return { kind, ticket };
    const { session, node, boot, request, address } = claim(world, choices, "exclusive");
    return { kind, ticket, claimer: { session, node, boot, request, address } };
  },
  (world, choices) => {
    const { waiters, keys } = world.twin.state;
    const waiting = waiters.filter(({ async }) => !async).map(({ claim: asked }) => asked);
    const holding = keys.flatMap(({ holders }) => holders);
    const reading = holding.map(({ reader }) => reader).filter((one) => one !== null);
    const asker = [...waiting, ...holding, ...reading][choices.below(6)];
    const { session, node, boot, request } = asker ?? {
      session: "s1",
      node: 1,
      boot: 1,
      request: 0,
    };
    return { kind: "lock-withdraw", session, node, boot, request };
  },
  (world, choices) => {
    const session = choices.pick(SESSIONS);
    const graceMs = choices.pick([0, 5, 20]);
    const home = choices.chance(3) ? world.earlier(session) : world.home(session);
    return { kind: "lock-session-end", session, ...home, graceMs };
  },
  (world, choices) => {
    const session = choices.pick(SESSIONS);
    const home = { node: 1 + choices.below(2), boot: world.home(session).boot + choices.below(2) };
    world.move(session, home);
    return { kind: "lock-session-attach", session, ...home };
  },
  (_, choices) => {
    const node = 1 + choices.below(2);
    const boot = 1 + choices.below(2);
    return { kind: "lock-node-lost", node, boot, graceMs: choices.pick([5, 0, 20]) };
  },
  (world, choices) => {
    const waiter = world.twin.state.waiters[choices.below(4)];
    const cycle = ["me", "you", "me"];
    const last = world.twin.state.look;
    if (choices.chance(4)) return { kind: "lock-look", look: last + choices.below(3) };
    const look = choices.chance(4) ? Math.max(0, last - 1) : last;
    return { kind: "lock-victim", look, waiter: waiter?.id ?? 0, cycle };
  },
  repeat,
  confirm,
  confirm,
  (world, choices) => {
    const where = key(choices);
    return { kind: "lock-check", ...where, token: someToken(world, choices, where) || "0" };
  },
  set("nx"),
  set("nx"),
  set("always"),
  (_, choices) => ({ kind: "delete", db: choices.chance(12) ? 1 : 0, keys: someKeys(choices) }),
  (_, choices) => {
    const when = choices.pick(["ifeq", "always", "ifne"] as const);
    return { kind: "delex", ...key(choices), when, compare: choices.pick(OWNERS) };
  },
  script,
  script,
  looks(["get", "getdel", "strlen", "type", "persist", "lock-info", "lock-token"]),
  (world, choices) => {
    const where = key(choices);
    const expireMode = choices.pick(["after", "at"] as const);
    const ms = choices.pick([...LEASES_MS, 0, -3]);
    const expireMs = expireMode === "at" ? world.wallMs + ms : ms;
    const condition = choices.pick(["always", "nx", "xx", "gt", "lt", "xx-lt"] as const);
    switch (choices.below(4)) {
      case 0:
        return { kind: "expire", ...where, expireMode, expireMs, condition };
      case 1:
        return { kind: "getex", ...where, expireMode, expireMs };
      case 2:
        return { kind: "increment", ...where, by: BigInt(choices.below(3)) };
      default:
        return { kind: "append", ...where, value: choices.pick(["", "1", "x"]) };
    }
  },
  (_, choices) => {
    const where = key(choices);
    const newKey = choices.pick(KEYS);
    const yes = choices.chance(2);
    switch (choices.below(8)) {
      case 0:
      case 1:
        return { kind: "rename", ...where, newKey, onlyIfNone: yes };
      case 2:
        return { kind: "copy", ...where, newDb: choices.chance(6) ? 1 : 0, newKey, replace: yes };
      case 3: {
        const keys = someKeys(choices);
        const values = keys.map(() => choices.pick(OWNERS));
        return { kind: "mset", db: 0, keys, values, onlyIfNone: yes };
      }
      case 4:
        return { kind: choices.pick(["exists", "touch", "mget"]), db: 0, keys: someKeys(choices) };
      case 5:
        return { kind: "ttl", ...where, unit: choices.pick(["ms", "s"]), absolute: yes };
      case 6:
        return { kind: "dbsize", db: where.db, pick: 0 };
      default:
        return choices.chance(3)
          ? { kind: "flush", db: choices.pick([0, null, 1]) }
          : { kind: "dbsize", db: 0, pick: 0 };
    }
  },
  ...Array.from({ length: 10 }, () => numbered),
  breakByToken,
];

export const MAKER_COUNT = MAKERS.length;
