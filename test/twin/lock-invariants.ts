/**
 * Checks lock invariants from outside, using only the replies, and LOCK.INFO and LOCK.QUEUE after each entry.
 * It does not implement the granting rules, so it cannot share a bug with the code that does.
 *
 * - An exclusive lock has one holder. Readers and writers never hold a lock together.
 * - Permits stay within the limit. While a lowered limit is exceeded, nothing is granted.
 * - Tokens only increase, even across keys. A writer may fall back to a shared hold with an older token.
 * - No waiter is granted a lock after its wait has timed out.
 * - No request overtakes an earlier waiter. A multi-key request waits only for keys that its owner does not
 *   hold.
 * - An ended session leaves no bound hold and no waiter.
 * - Every unanswered request is in a queue.
 *
 * Requests carry their number in their address, `10.0.0.1:<number>`, which both commands show.
 */
import type { Reply } from "../../src/base/reply.ts";
import type { Entry } from "../../src/machine/entry.ts";
import type { LockOutcome } from "../support/events.ts";
import type { Acquisition } from "../../src/machine/locks/lock-operation.ts";
import type { Machine } from "../../src/machine/machine.ts";
import type { Operation } from "../../src/machine/operation.ts";

interface Place {
  readonly db: number;
  readonly key: string;
}

interface Seen {
  readonly mode: string;
  readonly limit: number;
  readonly holders: readonly SeenHolder[];
  /** The numbers of the requests that wait, in order. */
  readonly queue: readonly number[];
}

interface SeenHolder {
  readonly owner: string;
  readonly token: bigint;
  readonly permits: number;
  readonly session: string;
  readonly request: number;
}

interface Request {
  readonly claim: Acquisition;
  readonly async: boolean;
  /** True for a multi-key request. */
  readonly all: boolean;
  /** The last group time at which the request may be granted. */
  readonly deadlineMs: number;
  waiting: boolean;
  /** True if the hold is permanently bound to its session. */
  readonly bound: boolean;
  /** True if the request also waits for other groups. Another request may receive its grant first. */
  readonly provisional: boolean;
}

const NOTHING: Seen = { mode: "", limit: 0, holders: [], queue: [] };

export class LockInvariants {
  readonly #machine: Pick<Machine, "read">;
  readonly #places: readonly Place[];
  readonly #isBehind: (nowMs: number) => boolean;
  readonly #requests = new Map<number, Request>();
  /** The sessions that are certain to end, each with the last time at which it exists. */
  readonly #ending = new Map<string, number>();
  /** Sessions that may survive a disconnect because they are also attached to another node. */
  readonly #spread = new Set<string>();
  #seen = new Map<string, Seen>();
  #newestToken = 0n;
  /** The owner of each token. */
  readonly #owners = new Map<bigint, string>();
  /** The number of grants that were checked against the queue order. */
  ordered = 0;

  /** `isBehind` returns whether an expiry, such as that of a session, is due but not yet processed. */
  constructor(
    machine: Pick<Machine, "read">,
    places: readonly Place[],
    isBehind: (nowMs: number) => boolean = () => false,
  ) {
    this.#machine = machine;
    this.#places = places;
    this.#isBehind = isBehind;
  }

  /** Checks the machine after an entry. Returns the first violation, or null. */
  check(
    entry: Pick<Entry, "nowMs" | "wallMs" | "operations">,
    replies: readonly Reply[],
    outcomes: readonly LockOutcome[],
  ): string | null {
    entry.operations.forEach((operation, index) => {
      this.#note(operation, replies[index] ?? null, entry.nowMs);
    });
    const granted = new Set<number>();
    for (const { request, reply } of outcomes) {
      const known = this.#requests.get(request);
      if (known === undefined) return `request ${request} was answered, but nobody made it`;
      known.waiting = false;
      if (!Array.isArray(reply)) continue;
      granted.add(request);
      if (entry.nowMs > known.deadlineMs) return `request ${request} was granted past its wait`;
    }
    const now = new Map(
      this.#places.map((place) => [nameOf(place), this.#look(place, entry)] as const),
    );
    const wrong = this.#wrongIn(now, entry, granted);
    this.#seen = now;
    for (const { holders } of now.values()) {
      for (const { token } of holders) if (token > this.#newestToken) this.#newestToken = token;
    }
    return wrong;
  }

  #wrongIn(
    now: ReadonlyMap<string, Seen>,
    entry: Pick<Entry, "nowMs" | "operations">,
    granted: ReadonlySet<number>,
  ): string | null {
    const tokens = new Set<bigint>();
    const isBehind = this.#isBehind(entry.nowMs);
    for (const [name, seen] of now) {
      const before = this.#seen.get(name) ?? NOTHING;
      const wrong =
        wrongHolders(seen, hasOptions(entry) ? seen : before) ??
        this.#wrongTokens(seen, before, tokens) ??
        this.#wrongOrder(seen, before, { granted, entry }) ??
        (isBehind ? null : this.#wrongSessions(seen, entry.nowMs));
      if (wrong !== null) return `${name}: ${wrong}`;
    }
    const queued = new Set([...now.values()].flatMap(({ queue }) => queue));
    for (const [number, { waiting, async }] of this.#requests) {
      if (async || !waiting || queued.has(number)) continue;
      return `request ${number} waits in no queue and was not answered`;
    }
    return null;
  }

  #wrongTokens(seen: Seen, before: Seen, all: Set<bigint>): string | null {
    for (const { token, owner } of seen.holders) {
      if (all.has(token)) return `token ${token} was given twice`;
      all.add(token);
      const same = before.holders.find((holder) => holder.token === token);
      const known = same ?? (readsOn(seen, before, owner, token) ? { owner } : undefined);
      if (known === undefined && token <= this.#newestToken) return `token ${token} is no new one`;
      const first = this.#owners.get(token) ?? known?.owner ?? owner;
      if (first !== owner) return `token ${token} has changed its owner`;
      this.#owners.set(token, owner);
    }
    return null;
  }

  #wrongOrder(
    seen: Seen,
    before: Seen,
    { granted, entry }: { granted: ReadonlySet<number>; entry: Pick<Entry, "operations"> },
  ): string | null {
    // A policy change reorders the queue, and an upgrade goes to the front.
    if (hasOptions(entry)) return null;
    const still = new Set(seen.queue);
    let front: number | null = null;
    /** The waiter ahead of each owner's first granted request. The owner's later requests share that grant. */
    const fronts = new Map<string, number | null>();
    for (const number of before.queue) {
      if (granted.has(number)) {
        const owner = this.#requests.get(number)?.claim.owner ?? "";
        if (!fronts.has(owner)) fronts.set(owner, front);
        const passed = fronts.get(owner) ?? null;
        if (!this.#isNew(number, seen, { granted, entry })) continue;
        this.ordered += 1;
        if (passed !== null) return `request ${number} was granted before ${passed} in front of it`;
      } else if (still.has(number) && !this.#hasStoppedReading(number, before, seen)) {
        const { claim, all } = this.#requests.get(number) ?? {};
        const isOwn = ({ owner }: SeenHolder): boolean => owner === claim?.owner;
        if (all !== true || ![...before.holders, ...seen.holders].some(isOwn)) front = number;
      }
    }
    return null;
  }

  /** An upgrade stays at the front of the queue only while its owner has the shared hold. */
  #hasStoppedReading(number: number, before: Seen, seen: Seen): boolean {
    const claim = this.#requests.get(number)?.claim;
    const reads = ({ mode, holders }: Seen): boolean =>
      mode === "shared" && holders.some(({ owner }) => owner === claim?.owner);
    return claim?.mode === "exclusive" && reads(before) && !reads(seen);
  }

  /**
   * Whether a granted request created a new hold on the key. The owner of a multi-key request may have held
   * the key already. Returns false if the hold may have moved to another connection in this entry, because
   * that hides the difference.
   */
  #isNew(
    number: number,
    { holders }: Seen,
    { granted, entry }: { granted: ReadonlySet<number>; entry: Pick<Entry, "operations"> },
  ): boolean {
    const request = this.#requests.get(number);
    if (request?.all !== true) return true;
    const { owner } = request.claim;
    const holder = holders.find((one) => one.owner === owner);
    if (holder?.request !== number || holder.token <= this.#newestToken) return false;
    const asked = entry.operations.map((one) => ("request" in one ? one.request : 0));
    return ![...granted, ...asked].some((one) => {
      const other = this.#requests.get(one);
      return other?.claim.owner === owner && (other.bound || (one !== number && other.provisional));
    });
  }

  #wrongSessions(seen: Seen, nowMs: number): string | null {
    for (const [session, endsMs] of this.#ending) {
      if (nowMs <= endsMs) continue;
      const holder = seen.holders.find((one) => one.session === session);
      const request = holder === undefined ? undefined : this.#requests.get(holder.request);
      if (request?.bound === true) return `${session} has ended and holds by ${holder?.request}`;
      const waiter = seen.queue.find((number) => {
        const asked = this.#requests.get(number);
        return asked?.claim.session === session && !asked.async;
      });
      if (waiter !== undefined) return `${session} has ended and request ${waiter} waits`;
    }
    return null;
  }

  #note(operation: Operation, reply: Reply, nowMs: number): void {
    if (operation.kind === "lock-acquire" || operation.kind === "lock-acquire-all") {
      this.#requests.set(operation.request, {
        claim: operation,
        async: operation.kind === "lock-acquire" && operation.async,
        all: operation.kind === "lock-acquire-all",
        deadlineMs: nowMs + operation.waitMs,
        waiting: isQueued(reply),
        bound: operation.bind,
        provisional: operation.kind === "lock-acquire-all" && operation.provisional,
      });
      this.#ending.delete(operation.session);
    } else if (operation.kind === "lock-withdraw" && reply === 1) {
      const request = this.#requests.get(operation.request);
      if (request !== undefined) request.waiting = false;
    } else if (operation.kind === "lock-session-end" && reply === 1) {
      if (this.#spread.has(operation.session)) return;
      this.#ending.set(operation.session, nowMs + operation.graceMs);
    } else if (operation.kind === "lock-session-attach" && reply === 1) {
      if (!this.#ending.delete(operation.session)) this.#spread.add(operation.session);
    }
  }

  #look({ db, key }: Place, clock: { readonly nowMs: number; readonly wallMs: number }): Seen {
    const queue = this.#machine.read({ kind: "lock-queue", db, key, count: 10_000 }, clock);
    const info = this.#machine.read({ kind: "lock-info", db, key }, clock);
    const waiters = Array.isArray(queue) ? (queue as readonly Reply[]) : [];
    const holders = field(info, "holders");
    return {
      mode: String(field(info, "mode")),
      limit: Number(field(info, "limit") ?? 0),
      holders: (Array.isArray(holders) ? (holders as readonly Reply[]) : []).map((holder) => ({
        owner: String(field(holder, "owner")),
        token: BigInt(String(field(holder, "token"))),
        permits: Number(field(holder, "permits") ?? 1),
        session: String(field(holder, "session") ?? ""),
        request: requestOf(holder),
      })),
      queue: waiters.map(requestOf),
    };
  }
}

/** Whether a writer has fallen back to its shared hold, with the token from before its upgrade. */
function readsOn(seen: Seen, before: Seen, owner: string, token: bigint): boolean {
  const [writer] = before.mode === "exclusive" ? before.holders : [];
  return seen.mode === "shared" && writer?.owner === owner && token < writer.token;
}

/** Whether an entry may change the options of a lock, between two of its operations. */
function hasOptions({ operations }: Pick<Entry, "operations">): boolean {
  return operations.some(({ kind }) => kind === "lock-set-options" || kind === "eval");
}

function wrongHolders({ mode, holders, limit }: Seen, before: Seen): string | null {
  const owners = new Set(holders.map(({ owner }) => owner));
  if (owners.size !== holders.length) return "an owner holds it twice";
  if (mode === "exclusive" && holders.length > 1) return "two hold it exclusively";
  const used = holders.reduce((sum, { permits }) => sum + permits, 0);
  if (mode !== "permits" || used <= limit) return null;
  const known = new Set(before.holders.map(({ token }) => token));
  const newcomer = holders.find(({ token }) => !known.has(token));
  return newcomer === undefined
    ? null
    : `${used} permits of ${limit}, and ${newcomer.owner} is new`;
}

function nameOf({ db, key }: Place): string {
  return `${db}/${key}`;
}

function requestOf(of: Reply): number {
  return Number(String(field(of, "address") ?? "").split(":")[1] ?? 0);
}

function isQueued(reply: Reply): boolean {
  if (reply === null || typeof reply !== "object" || !("kind" in reply)) return false;
  return reply.kind === "status" && reply.text === "QUEUED";
}

/** A field of a map; undefined where there is none. */
export function field(of: Reply | undefined, name: string): Reply | undefined {
  if (of === null || typeof of !== "object" || !("kind" in of) || of.kind !== "map")
    return undefined;
  return of.entries.find(([one]) => one === name)?.[1];
}
