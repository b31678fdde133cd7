/**
 * The reference model (twin) of the lock machine. It is written from the manual and the operations' comments,
 * not from the machine's code. It searches arrays linearly, copies the whole state to roll back a script, and
 * rechecks every waiter after each operation.
 *
 * Strings and locks share one key space: a string is an exclusive lock whose owner is the value.
 *
 * The simulator's lock checkers also use this model. When a rule of the machine changes, change it here too.
 */
import { LOCK_TOGETHER_MARGIN_MS, LOCK_TOGETHER_MAX } from "../../src/base/limits.ts";
import { errorReply, OK } from "../../src/base/reply.ts";
import type { Entry } from "../../src/machine/entry.ts";
import { FEATURE_LEVEL, FEATURES } from "../../src/machine/feature-level.ts";
import type { Acquisition, LockMode } from "../../src/machine/locks/lock-operation.ts";
import { isNxRequest } from "../../src/machine/locks/polling/nx-request.ts";
import type { Operation } from "../../src/machine/operation.ts";
import { QUEUED } from "../../src/machine/replies/results.ts";
import { programOf } from "../machine/machine-fixture.ts";
import { matchesGlobTwin } from "./glob.twin.ts";
import { isInternal } from "./internal-operations.ts";
import type {
  Expected,
  TicketState,
  TwinBond,
  TwinEdge,
  TwinEvent,
  TwinHolder,
  TwinLock,
  TwinNote,
  TwinKey,
  TwinOutcome,
  TwinSession,
  TwinState,
  TwinWaiter,
} from "./lock-state.twin.ts";
import { REFUSED, WRONG_TYPE } from "./lock-state.twin.ts";
import { isIdle, LockStoreTwin } from "./lock-store.twin.ts";
import { IN_DELAY, LockStringsTwin } from "./lock-strings.twin.ts";
import { NumberedTwin } from "./numbered.twin.ts";
import { isPlace, PlacesTwin } from "./places.twin.ts";

type Of<Kind extends Operation["kind"]> = Extract<Operation, { kind: Kind }>;
type Numberable = Of<"lock-acquire" | "lock-acquire-all" | "lock-renew" | "lock-release">;

const QUEUE_FULL: Expected = { kind: "refusal", code: "QUEUEFULL" };
const HOLD_ENDING: Expected = { kind: "refusal", code: "TRYAGAIN" };

const TICKET_KEPT_MS = 60_000;
const BREAK_KEPT_MS = 3_600_000;

export class LockMachineTwin {
  /** Names of keys that may have changed since {@link begin}. */
  readonly touched = new Set<string>();
  /** The touched keys that had no holder or waiter after some operation. */
  readonly freed = new Set<string>();
  readonly #store = new LockStoreTwin(this.touched);
  readonly #strings = new LockStringsTwin(this.#store);
  readonly #numbered = new NumberedTwin(this.#store);
  readonly #places = new PlacesTwin(this.#store);
  /** True inside a script, where requests cannot wait. */
  #scripted = false;
  #appliedMs = 0;

  /** To be read by tests; nothing but the twin writes to it. */
  get state(): Readonly<TwinState> {
    return this.#store.state;
  }

  /** The time of the last entry. */
  get nowMs(): number {
    return this.#appliedMs;
  }

  find(db: number, name: string): Readonly<TwinKey> | undefined {
    return this.#store.find(db, name);
  }

  /** Returns a key's waiters in queue order. */
  queue(db: number, name: string): readonly TwinWaiter[] {
    return this.#store.queue(db, name);
  }

  takeOutcomes(): TwinOutcome[] {
    return this.#store.outcomes.splice(0);
  }

  takeEvents(): TwinEvent[] {
    return this.#store.events.splice(0);
  }

  apply(
    entry: Pick<Entry, "nowMs" | "wallMs" | "operations"> & { readonly level?: number },
  ): Expected[] {
    this.begin(entry);
    return entry.operations.map((operation) => this.run(operation));
  }

  /** Begins an entry with these timestamps. */
  begin({
    nowMs,
    wallMs,
    level = FEATURE_LEVEL,
  }: Pick<Entry, "nowMs" | "wallMs"> & { readonly level?: number }): void {
    this.#store.level = Math.max(this.#store.level, level);
    this.#appliedMs = nowMs;
    this.#store.nowMs = nowMs;
    this.#store.wallMs = wallMs;
    this.touched.clear();
    this.freed.clear();
    this.#endWhatIsDue();
    this.#settle();
    this.#forget();
  }

  /** Runs one operation of the entry and returns the expected reply. */
  run(operation: Operation): Expected {
    const isNumbered = "sequence" in operation && "owner" in operation;
    const reply = isNumbered ? this.#inOrder(operation) : this.#run(operation);
    if ("key" in operation) this.touched.add(operation.key);
    if ("keys" in operation) for (const name of operation.keys) this.touched.add(name);
    this.#settle();
    this.#forget();
    return reply;
  }

  read(operation: Operation, clock: { readonly nowMs: number; readonly wallMs: number }): Expected {
    this.#store.nowMs = clock.nowMs;
    this.#store.wallMs = clock.wallMs;
    return this.#run(operation);
  }

  /**
   * Returns the earliest deadline that a client can observe: the end of a lease, a wait, a lock delay before
   * a waiter, a session, or a ticket's claim period.
   */
  nextDeadlineMs(): number | null {
    const { keys, waiters, sessions, tickets } = this.#store.state;
    const now = this.#appliedMs;
    const deadlines = [
      ...keys.flatMap(({ holders }) => holders.map(({ deadlineMs }) => deadlineMs)),
      ...waiters.map(({ deadlineMs }) => deadlineMs),
      ...waiters
        .flatMap(({ claim, keys: names }) =>
          names.map((name) => this.#store.lockOf(claim.db, name)?.delayUntilMs ?? 0),
        )
        .filter((ms) => ms >= now),
      ...sessions.map(({ endsMs }) => endsMs),
      ...tickets.filter(({ state }) => state === "granted").map((ticket) => ticket.claimUntilMs),
    ].filter((ms) => ms !== 0);
    return deadlines.length === 0 ? null : Math.min(...deadlines);
  }

  // --- expiry ---

  /** Processes due deadlines in time order. For equal deadlines, the older row goes first. */
  #endWhatIsDue(): void {
    const { keys, sessions, tickets, waiters } = this.#store.state;
    const ends: { readonly row: number; readonly ms: number; readonly end: () => void }[] = [];
    for (const session of sessions) {
      const end = (): void => {
        this.#endSession(session);
      };
      ends.push({ row: session.row, ms: session.endsMs, end });
    }
    for (const key of keys) {
      const isShared = key.mode !== "exclusive";
      for (const holder of key.holders) {
        const end = (): void => {
          if (key.holders.includes(holder)) this.#store.endRight(key, holder, "expired");
        };
        ends.push({ row: isShared ? holder.row : key.row, ms: holder.deadlineMs, end });
      }
    }
    for (const ticket of tickets.filter(({ state }) => state === "granted")) {
      const end = (): void => {
        if (ticket.state === "granted") this.#giveBack(ticket.waiter);
      };
      ends.push({ row: ticket.row, ms: ticket.claimUntilMs, end });
    }
    for (const waiter of waiters) {
      const end = (): void => {
        if (!this.#store.state.waiters.includes(waiter)) return;
        if (isPlace(waiter)) this.#places.deadlinePassed(waiter);
        else this.#dismiss(waiter, null, "timed-out");
      };
      ends.push({ row: waiter.poller?.row ?? Infinity, ms: waiter.deadlineMs, end });
    }
    const due = ends.filter(({ ms }) => this.#isPast(ms));
    for (const { end } of due.sort((a, b) => a.ms - b.ms || (a.row === b.row ? 0 : a.row - b.row)))
      end();
    this.#forget();
  }

  #isPast(ms: number): boolean {
    return ms !== 0 && this.#store.nowMs > ms;
  }

  #giveBack(ticket: number): void {
    for (const key of [...this.#store.state.keys]) {
      const holder = key.holders.find((one) => one.ticket === ticket);
      if (holder === undefined) continue;
      this.#store.endRight(key, holder, "released");
    }
  }

  #endSession(session: TwinSession): void {
    const { waiters, keys } = this.#store.state;
    for (const waiter of waiters.filter((one) => this.#belongs(one, session.id))) {
      this.#cancel(waiter);
    }
    const isIts = (one: TwinHolder): boolean => one.bound && one.session === session.id;
    for (const { holders } of keys) {
      for (const one of holders) {
        one.repeats = one.repeats.filter(({ claim }) => claim.session !== session.id);
        one.also = one.also.filter((other) => other.session !== session.id);
      }
    }
    for (const key of [...keys]) {
      for (const holder of [...key.holders]) {
        if (holder.reader !== null && isIts(holder.reader)) holder.reader = null;
        if (isIts(holder)) this.#store.endRight(key, holder, "lost");
      }
    }
  }

  /** A ticket that is not bound outlives the connection that asked for it. */
  #belongs(waiter: TwinWaiter, session: string): boolean {
    if (isPlace(waiter) && waiter.poller.phase !== "blocked") return false;
    return waiter.claim.session === session && (!waiter.async || waiter.claim.bind);
  }

  /** Drops state that is no longer needed. */
  #forget(): void {
    this.#numbered.forget();
    const state = this.#store.state;
    const held = state.keys.map(({ key }) => key);
    const names = new Set([...held, ...state.waiters.flatMap(({ keys }) => keys)]);
    for (const name of this.touched) if (!names.has(name)) this.freed.add(name);
    for (const lock of state.locks) {
      const key = this.#store.find(lock.db, lock.key);
      const queue = this.#store.queue(lock.db, lock.key);
      const permits =
        key?.mode === "permits" || queue.some(({ claim }) => claim.mode === "permits");
      if (!permits) lock.limit = 0;
      if (lock.lastBreak !== null && this.#store.nowMs > lock.lastBreak.atMs + BREAK_KEPT_MS) {
        lock.lastBreak = null;
      }
    }
    state.sessions = state.sessions.filter(
      ({ id }) =>
        state.waiters.some((waiter) => this.#belongs(waiter, id)) ||
        state.keys.some(({ holders }) =>
          holders.some(
            (one) =>
              [one, one.reader].some((its) => its?.bound === true && its.session === id) ||
              one.repeats.some(({ claim }) => claim.session === id) ||
              one.also.some(({ session }) => session === id),
          ),
        ),
    );
    state.tickets = state.tickets.filter(
      ({ endedMs }) => endedMs === 0 || this.#store.nowMs <= endedMs + TICKET_KEPT_MS,
    );
  }

  // --- waiters ---

  /** Grants locks until no waiter is eligible. */
  #settle(): void {
    for (;;) {
      // An upgrade loses its priority once its shared hold is released or lost.
      for (const waiter of this.#store.state.waiters) {
        waiter.upgrade &&= this.#reads(waiter.claim.db, waiter.keys[0] ?? "", waiter.claim.owner);
      }
      const never = this.#store.state.waiters.find((one) => this.#isTooMany(one));
      if (never !== undefined) {
        this.#dismiss(never, REFUSED, "cancelled");
        continue;
      }
      const waiter = this.#nextToGrant();
      if (waiter === undefined) {
        this.#places.missed = [];
        return;
      }
      if (isPlace(waiter)) {
        this.#places.startTurn(waiter);
        continue;
      }
      const [refusal] = waiter.keys.flatMap(
        (name) => this.#refusalOf(waiter.claim, name, waiter.all) ?? [],
      );
      if (refusal !== undefined) {
        this.#dismiss(waiter, refusal, "cancelled");
        continue;
      }
      const [had] = waiter.keys.map((name) => this.#heldToken(waiter.claim, name));
      const replies = waiter.keys.map((name) => this.#grant(waiter, name));
      this.#noteGrants(waiter.claim, waiter.keys);
      this.#store.leave(waiter);
      const ticket = this.#store.ticketOf(waiter.id);
      if (waiter.async && ticket?.state === "pending") {
        ticket.row = this.#store.nextRow();
        ticket.token = replies[0]?.token ?? 0;
      }
      if (waiter.async && ticket?.state === "pending" && had === ticket.token) {
        // The owner already held the lock, so there is nothing to claim.
        this.#store.endTicket(waiter.id, "claimed");
      } else if (waiter.async && ticket?.state === "pending") {
        ticket.state = "granted";
        ticket.claimUntilMs = this.#store.nowMs + waiter.claimMs;
        for (const holder of replies) holder.ticket = waiter.id;
      }
      this.#answer(waiter, this.#grantReply(waiter, replies));
    }
  }

  /** Returns the earliest eligible waiter. Waiters that already hold some of their keys go last. */
  #nextToGrant(): TwinWaiter | undefined {
    const ready = this.#store.state.waiters.filter((one) => this.#hasTurn(one));
    const [oldest] = [...ready].sort((a, b) => a.place - b.place);
    return ready.find((one) => !one.keys.some((name) => this.#hasPart(one, name))) ?? oldest;
  }

  /** True if a multi-key request's owner already holds this key as requested, and so need not queue for it. */
  #hasPart({ all, claim }: TwinWaiter, name: string): boolean {
    const { db, owner, mode, permits } = claim;
    const key = this.#store.find(db, name);
    if (!all || key?.mode !== mode || isNxRequest(claim)) return false;
    return key.holders.some((one) => one.owner === owner && one.permits === permits);
  }

  /** Returns the waiters that are competing for a key, in order. */
  #line(db: number, name: string): TwinWaiter[] {
    return this.#store.queue(db, name).filter((one) => !isIdle(one) && !this.#hasPart(one, name));
  }

  /** True if the waiter is first in a queue and wants more permits than the current limit. */
  #isTooMany(waiter: TwinWaiter): boolean {
    const { db, mode, permits } = waiter.claim;
    if (mode !== "permits") return false;
    return waiter.keys.some((name) => {
      const limit = this.#store.limitOf(db, name);
      return this.#line(db, name)[0] === waiter && limit !== 0 && permits > limit;
    });
  }

  #heldToken({ db, owner }: Acquisition, name: string): number {
    const key = this.#store.find(db, name);
    return key?.holders.find((holder) => holder.owner === owner)?.token ?? -1;
  }

  #hasTurn(waiter: TwinWaiter): boolean {
    const { db } = waiter.claim;
    const { sessions } = this.#store.state;
    if (isPlace(waiter)) {
      const isDue = waiter.poller.phase === "blocked" || waiter.poller.phase === "expected";
      return isDue && waiter.keys.every((name) => !this.#store.isTaken(db, name, waiter));
    }
    // A waiter whose session is disconnected gets no grant.
    if (sessions.some(({ id, endsMs }) => endsMs !== 0 && this.#belongs(waiter, id))) return false;
    return waiter.keys.every(
      (name) =>
        this.#hasPart(waiter, name) ||
        (this.#line(db, name)[0] === waiter &&
          !this.#store.isDelayed(db, name) &&
          this.#fits(waiter.claim, name)),
    );
  }

  /** Whether a request is compatible with the key's current holders. */
  #fits({ db, owner, mode, permits }: Acquisition, name: string): boolean {
    const key = this.#store.find(db, name);
    if (key === undefined) return mode !== "permits" || permits <= this.#store.limitOf(db, name);
    const others = key.holders.filter((holder) => holder.owner !== owner);
    if (mode === "exclusive") return others.length === 0 && key.mode !== "permits";
    if (mode !== key.mode) return false;
    if (mode === "shared") return true;
    const used = others.reduce((sum, holder) => sum + holder.permits, 0);
    return used + permits <= this.#store.limitOf(db, name);
  }

  /** Grants a key to a compatible request. If the owner already has such a hold, it stays unchanged. */
  #grant(waiter: Pick<TwinWaiter, "claim" | "provisional">, name: string): TwinHolder {
    const { claim, provisional } = waiter;
    const { db, owner, mode } = claim;
    const key = this.#store.find(db, name);
    const own = key?.holders.find((holder) => holder.owner === owner);
    if (key !== undefined && own !== undefined) {
      if (key.mode === mode) return this.#again(claim, key, own, provisional);
      // The only reader upgrades to a writer, which creates a new hold.
      key.holders = [];
      this.#store.state.keys = this.#store.state.keys.filter((one) => one !== key);
      if (own.ticket !== 0) this.#store.endTicket(own.ticket, "lost");
      own.repeats = [];
      own.also = [];
    }
    if (mode === "permits" && this.#store.limitOf(db, name) === 0) {
      this.#store.lockFor(db, name).limit = claim.limit;
    }
    return this.#store.hold(db, name, mode, {
      owner,
      holds: 1,
      permits: claim.permits,
      // The lease does not start while the request is still waiting for other groups.
      deadlineMs: provisional ? 0 : this.#leaseEnd(claim, name),
      session: claim.session,
      node: claim.node,
      boot: claim.boot,
      request: claim.request,
      address: claim.address,
      data: claim.data,
      delayMs: claim.delayMs,
      bound: claim.bind || provisional,
      boundWhenConfirmed: claim.bind,
      provisional,
      ticket: 0,
      // The writer cannot fall back to a shared hold whose ticket was never claimed.
      reader: own === undefined || own.ticket !== 0 ? null : own,
      repeats: [],
      also: [],
      ...(key === undefined || own === undefined ? {} : { keyRow: key.row }),
    });
  }

  #isTooLong({ db, ttlMs }: Pick<Acquisition, "db" | "ttlMs">, name: string): boolean {
    const most = this.#store.lockOf(db, name)?.maxTtlMs ?? 0;
    return most !== 0 && (ttlMs === 0 || ttlMs > most);
  }

  /** If MAXTTL was lowered while the request waited, the lease is capped at the new value. */
  #leaseEnd({ db, ttlMs }: Pick<Acquisition, "db" | "ttlMs">, name: string): number {
    return this.#store.leaseEnd(db, name, ttlMs);
  }

  /**
   * Handles a request for a lock that its owner holds. A provisional request applies only after the other
   * groups grant.
   */
  #again(claim: Acquisition, key: TwinKey, own: TwinHolder, provisional = false): TwinHolder {
    if (provisional) {
      this.#meet(claim);
      own.repeats.push({ row: this.#store.nextRow(), claim, confirmed: false, superseded: false });
      return own;
    }
    for (const repeat of own.repeats)
      repeat.superseded ||= repeat.confirmed && claim.session !== "";
    return this.#rely(claim, key, own, claim.delayMs);
  }

  /** The repeated request now relies on the hold, so the first request can no longer withdraw it. */
  #rely(
    claim: Of<"lock-confirm"> | Acquisition,
    key: TwinKey,
    own: TwinHolder,
    delayMs: number,
    late = false,
  ): TwinHolder {
    own.request = 0;
    if (own.provisional) {
      // No client knows of the provisional hold yet, so it takes this request's terms.
      own.provisional = false;
      own.delayMs = delayMs;
      own.deadlineMs = this.#leaseEnd(claim, key.key);
      this.#moveTo(claim, own);
      return own;
    }
    if (own.ticket !== 0) this.#store.endTicket(own.ticket, "claimed");
    own.ticket = 0;
    const isSame = own.session === claim.session;
    const takesOver = claim.session !== "" && (own.bound ? !isSame : claim.bind);
    if (takesOver && !late) {
      const { session, node, boot, address } = own;
      const others = own.also.filter((one) => one.session !== claim.session);
      own.also = own.bound && claim.bind ? [...others, { session, node, boot, address }] : [];
      this.#moveTo(claim, own);
      if (!claim.bind && own.deadlineMs === 0) own.deadlineMs = this.#leaseEnd(claim, key.key);
    } else if (!late && claim.session !== "" && own.session !== "" && !isSame) {
      this.#moveTo(claim, own);
    }
    if (!claim.reentrant) {
      this.#store.relyOn(key, own, idOf(claim));
      return own;
    }
    if (!this.#numbered.has(claim, key.key, own.token)) own.holds += 1;
    const delays = [own.delayMs, delayMs];
    if (delays.includes(0) && delays.some((ms) => ms !== 0)) {
      delays.push(this.#store.lockOf(claim.db, key.key)?.delayMs ?? 0);
    }
    own.delayMs = Math.max(...delays);
    const ends = [own.deadlineMs, this.#leaseEnd(claim, key.key)];
    own.deadlineMs = ends.includes(0) ? 0 : Math.max(...ends);
    return own;
  }

  /** Transfers the hold to the requesting connection. A bound hold then ends with that connection. */
  #moveTo(claim: Of<"lock-confirm"> | Acquisition, own: TwinHolder): void {
    own.session = claim.session;
    own.node = claim.node;
    own.boot = claim.boot;
    own.address = claim.address;
    own.bound = claim.bind;
    own.boundWhenConfirmed = claim.bind;
    if (claim.bind) this.#meet(claim);
  }

  /** Makes a provisional hold permanent. Another request relies on it, even if the multi-key request fails. */
  #isForGood(holder: TwinHolder, by: Pick<Acquisition, "db" | "ttlMs">, name: string): void {
    if (!holder.provisional) return;
    holder.bound = holder.boundWhenConfirmed;
    holder.provisional = false;
    holder.deadlineMs = this.#leaseEnd(by, name);
  }

  /** Returns the error for a request that conflicts with its owner's existing hold, or null. */
  #refusalOf(claim: Acquisition, name: string, all: boolean): Expected {
    const key = this.#store.find(claim.db, name);
    const own = key?.holders.find((holder) => holder.owner === claim.owner);
    if (key === undefined || own === undefined) return null;
    return this.#oddsOf(claim, key.mode, own, all);
  }

  #oddsOf(
    further: Pick<Acquisition, "mode" | "permits" | "reentrant" | "bind" | "session">,
    held: Acquisition["mode"],
    own: TwinHolder,
    all: boolean,
  ): Expected {
    const { mode, permits, reentrant, bind, session } = further;
    const reads = held === "exclusive" && mode === "shared";
    // The request would wait for its owner's own shared hold.
    if (reads && all) return REFUSED;
    if (mode !== held && !(reads && reentrant)) {
      return reentrant || own.holds !== 1 ? REFUSED : null;
    }
    if (own.permits !== permits) return REFUSED;
    if (own.provisional) return reentrant && this.#store.readerOf(own) !== null ? REFUSED : null;
    if (!reentrant && (own.holds === 1 || session === "")) return null;
    if (!own.bound) return bind ? REFUSED : null;
    const isIts = [own, ...own.also].some((one) => one.session === session);
    if (isIts && (bind || !reentrant)) return null;
    const isAway = this.#store.state.sessions.some(
      ({ id, endsMs }) => id === own.session && endsMs !== 0,
    );
    return isAway ? { kind: "refusal", code: "TRYAGAIN" } : REFUSED;
  }

  #grantReply({ all, keys }: Pick<TwinWaiter, "all" | "keys">, holders: TwinHolder[]): Expected {
    const [first] = holders;
    if (first === undefined) return null;
    const least = this.#shortest(holders);
    if (!all) return [token(first), least, first.holds];
    return [holders.map((holder, index) => [keys[index] ?? "", token(holder)]), least];
  }

  /** Returns the shortest remaining lease of the holders. */
  #shortest(holders: readonly TwinHolder[]): number {
    const ends = holders.map((holder) => this.#remaining(holder)).filter((ms) => ms >= 0);
    return ends.length === 0 ? -1 : Math.min(...ends);
  }

  #remaining({ deadlineMs }: Pick<TwinHolder, "deadlineMs">): number {
    return deadlineMs === 0 ? -1 : Math.max(0, deadlineMs - this.#store.nowMs);
  }

  #answer({ claim, async, id }: TwinWaiter, reply: Expected): void {
    const { session, node, boot, request } = claim;
    this.#store.outcomes.push({ session, node, boot, request, ticket: async ? id : 0, reply });
  }

  /** Removes a waiter without granting its request. */
  #dismiss(waiter: TwinWaiter, reply: Expected, state: TicketState): void {
    this.#store.leave(waiter);
    if (waiter.async) this.#store.endTicket(waiter.id, state);
    this.#answer(waiter, reply);
  }

  /** Only a timeout gives a blocked client nil. */
  #cancel(waiter: TwinWaiter): void {
    const isBlocked = !waiter.async && !isNxRequest(waiter.claim);
    const isEarly = waiter.poller === undefined && this.#store.nowMs <= waiter.deadlineMs;
    const hasError = isBlocked && isEarly && this.#store.level >= FEATURES.cancelledWaits;
    this.#dismiss(waiter, hasError ? { kind: "refusal", code: "TRYAGAIN" } : null, "cancelled");
  }

  // --- numbered requests ---

  #inOrder(operation: Numberable): Expected {
    const keys = "keys" in operation ? operation.keys : [operation.key];
    const { sequence } = operation;
    if (sequence === undefined) return this.#run(operation);
    if (!this.#numbered.admit(operation, keys, sequence)) return { kind: "refusal", code: "STALE" };
    if (operation.kind === "lock-renew") return this.#renew(operation);
    const older = keys.flatMap((key) =>
      this.#numbered.waitersOf(this.#numbered.find(operation, key)),
    );
    const endOlder = (): void => {
      for (const one of older) {
        if (this.#store.state.waiters.includes(one)) this.#cancel(one);
      }
    };
    if (operation.kind === "lock-release") {
      endOlder();
      if (operation.withdraw !== true) return this.#releaseOnce(operation);
      return this.#withdrawHolds(operation) || older.length > 0 ? 1 : 0;
    }
    const { db, owner } = operation;
    const isNamedWrongly =
      "token" in operation &&
      this.#holder(db, operation.key, owner, operation.token ?? "") === undefined;
    const reply = isNamedWrongly ? null : this.#run(operation);
    endOlder();
    const isQueued = this.#store.state.waiters.some(({ claim }) => claim === operation);
    const isTicket = typeof reply === "object" && reply !== null && "waiter" in reply;
    if (Array.isArray(reply) || (isTicket && !isQueued)) this.#noteGrants(operation, keys);
    return reply;
  }

  #noteGrants(claim: Acquisition, keys: readonly string[]): void {
    for (const key of keys) {
      const holder = this.#holder(claim.db, key, claim.owner, "");
      if (holder === undefined) throw new Error("it is held");
      this.#numbered.granted(claim, key, holder, claim.reentrant || isOf(claim, holder));
    }
  }

  #releaseOnce(operation: Of<"lock-release">): Expected {
    const holds = this.#numbered.find(operation, operation.key)?.holds ?? [];
    const hold = holds.findLast(({ token }) => ["", String(token)].includes(operation.token));
    if (hold === undefined) return 0;
    holds.splice(holds.indexOf(hold), 1);
    return this.#release({ ...operation, token: String(hold.token) });
  }

  #withdrawHolds(operation: Of<"lock-release">): boolean {
    const { db, key: name, owner, token: kept } = operation;
    const holds = this.#numbered.find(operation, name)?.holds ?? [];
    const given = holds.splice(holds.findIndex(({ token }) => String(token) === kept) + 1);
    let isReleased = false;
    for (const { token } of given.filter(({ isOwn }) => isOwn).reverse()) {
      const [key, holder] = [
        this.#store.find(db, name),
        this.#holder(db, name, owner, String(token)),
      ];
      if (key === undefined || holder === undefined) continue;
      isReleased = true;
      if (holder.holds === 1 && key.holders.includes(holder))
        this.#store.endRight(key, holder, "released");
      else this.#release({ ...operation, token: String(token), all: false });
    }
    return isReleased;
  }

  // --- LOCK.ACQUIRE, LOCK.ACQUIREALL ---

  /** An attempt of a client that polls with SET NX. */
  #poll(claim: Acquisition, keys: readonly string[], all: boolean): Expected {
    const { db } = claim;
    if (keys.some((name) => this.#modes(db, name).includes("permits"))) return WRONG_TYPE;
    const own = this.#places.find(claim, keys);
    if (claim.waitMs > 0 && keys.every((name) => !this.#store.isTaken(db, name, own))) {
      if (own !== undefined) this.#store.leave(own);
      const holders = keys.map((name) => this.#grant({ claim, provisional: false }, name));
      for (const holder of holders) holder.deadlineMs = this.#store.nowMs + claim.ttlMs;
      return this.#grantReply({ all, keys }, holders);
    }
    if (own === undefined && !this.#makeRoom(db, keys)) return QUEUE_FULL;
    if (!this.#places.attempt(own ?? this.#places.create(claim, keys, all), claim)) return null;
    this.#meet(claim);
    return QUEUED;
  }

  /** Returns false if a queue is full, and has no idle polling client to drop. */
  #makeRoom(db: number, keys: readonly string[]): boolean {
    return keys.every((name) => {
      const most = this.#store.lockOf(db, name)?.maxWaiters || Infinity;
      const [last, ...beyond] = this.#store.queue(db, name).slice(most - 1);
      if (last !== undefined && beyond.length === 0 && isIdle(last)) this.#store.leave(last);
      return this.#store.queue(db, name).length < most;
    });
  }

  /** The modes in which the key is held or requested. */
  #modes(db: number, name: string): LockMode[] {
    const waiters = this.#store.queue(db, name).filter((one) => !isIdle(one));
    const modes = [this.#store.find(db, name)?.mode, ...waiters.map(({ claim }) => claim.mode)];
    return modes.filter((one) => one !== undefined);
  }

  #acquire(operation: Of<"lock-acquire">): Expected {
    if (isNxRequest(operation)) return this.#poll(operation, [operation.key], false);
    const { db, key: name, owner, mode, ttlMs, bind, permits, limit } = operation;
    if (bind || (operation.waitMs > 0 && !operation.async)) this.#comeBack(operation);
    if (this.#scripted && (bind || operation.async)) return REFUSED;
    if (ttlMs === 0 && !bind) return REFUSED;
    if (mode === "permits" && permits > limit) return REFUSED;
    const key = this.#store.find(db, name);
    const own = key?.holders.find((holder) => holder.owner === owner);
    const reader = own === undefined ? null : this.#store.readerOf(own);
    const knows = [own?.session, reader?.session].includes(operation.session);
    const namesHold =
      operation.token !== undefined &&
      (operation.token === String(own?.token) ||
        this.#numbered.has(operation, name, own?.token ?? 0));
    const mayDowngrade = operation.sequence === undefined ? reader === null || knows : namesHold;
    const alsoReads =
      key?.mode === "exclusive" && mode === "shared" && (operation.reentrant || !mayDowngrade);
    const isOwn = own !== undefined && (key?.mode === mode || alsoReads);
    if ((!isOwn || operation.reentrant) && this.#isTooLong(operation, name)) return OVER_MAX_TTL;
    const present = this.#modes(db, name);
    if (!isOwn && present.some((one) => (one === "permits") !== (mode === "permits"))) {
      return WRONG_TYPE;
    }
    const limitRefusal = isOwn ? null : this.#limitRefusal(operation, name);
    if (limitRefusal !== null) return limitRefusal;
    if (key !== undefined && own !== undefined) {
      const refusal = this.#refusalOf(operation, name, false);
      if (refusal !== null) return refusal;
      if (isOwn) {
        const holder = this.#again(operation, key, own);
        return operation.async
          ? this.#ticketFor(operation, holder)
          : this.#grantReply({ all: false, keys: [name] }, [holder]);
      }
      if (mode === "shared") return this.#downgrade(operation, key, own);
    }
    return this.#claim({ claim: operation, keys: [name], all: false, provisional: false });
  }

  /** Downgrades an exclusive hold to shared, keeping its token. */
  #downgrade(operation: Of<"lock-acquire">, key: TwinKey, own: TwinHolder): Expected {
    this.#store.relyOn(key, own, idOf(operation));
    key.mode = "shared";
    own.request = 0;
    own.deadlineMs = this.#leaseEnd(operation, key.key);
    own.session = operation.session;
    own.address = operation.address;
    own.data = operation.data;
    own.delayMs = operation.delayMs;
    if (own.ticket !== 0) this.#store.endTicket(own.ticket, "claimed");
    own.ticket = 0;
    own.provisional = false;
    own.bound = operation.bind;
    own.boundWhenConfirmed = operation.bind;
    if (own.bound) this.#meet(operation);
    own.reader = null;
    own.repeats = [];
    own.also = [];
    own.row = this.#store.nextRow();
    return operation.async
      ? this.#ticketFor(operation, own)
      : this.#grantReply({ all: false, keys: [key.key] }, [own]);
  }

  /** Issues a ticket for a lock that the owner already holds, so there is nothing to claim or release. */
  #ticketFor(operation: Of<"lock-acquire">, { token: held, owner }: TwinHolder): Expected {
    this.#store.state.waiterIds += 1;
    const waiter = this.#store.state.waiterIds;
    const { db, key } = operation;
    const common = { waiter, db, key, owner, token: held };
    this.#store.state.tickets.push({
      ...common,
      row: this.#store.nextRow(),
      state: "claimed",
      claimUntilMs: 0,
      endedMs: this.#store.nowMs,
    });
    return { kind: "ticket", waiter };
  }

  /** A limit from LOCK.SETOPTIONS replaces the request's. Otherwise the limits must agree. */
  #limitRefusal({ db, mode, permits, limit }: Acquisition, name: string): Expected | null {
    const known = this.#store.limitOf(db, name);
    if (mode !== "permits" || known === 0) return null;
    if (this.#store.level >= FEATURES.limitOverride && this.#store.lockOf(db, name)?.limitOption)
      return permits > known ? REFUSED : null;
    return known === limit ? null : { kind: "refusal", code: "LIMITDIFFERS" };
  }

  #acquireAll(operation: Of<"lock-acquire-all">): Expected {
    if (isNxRequest(operation)) return this.#poll(operation, operation.keys, true);
    const { db, keys, mode, ttlMs, bind, owner, provisional, permits, limit } = operation;
    if (bind || provisional || operation.waitMs > 0) this.#comeBack(operation);
    if (this.#scripted && (bind || provisional)) return REFUSED;
    if (ttlMs === 0 && !bind) return REFUSED;
    if (mode === "permits" && permits > limit) return REFUSED;
    const held: TwinHolder[] = [];
    for (const name of keys) {
      const key = this.#store.find(db, name);
      const own = key?.holders.find((holder) => holder.owner === owner);
      if (own !== undefined && key?.mode === mode) {
        if (operation.reentrant && this.#isTooLong(operation, name)) return OVER_MAX_TTL;
        const refusal = this.#refusalOf(operation, name, true);
        if (refusal !== null) return refusal;
        held.push(own);
        continue;
      }
      if (this.#isTooLong(operation, name)) return OVER_MAX_TTL;
      const present = this.#modes(db, name);
      if (present.some((one) => (one === "permits") !== (mode === "permits"))) return WRONG_TYPE;
      const refusal = this.#limitRefusal(operation, name) ?? this.#refusalOf(operation, name, true);
      if (refusal !== null) return refusal;
    }
    if (held.length === keys.length) {
      const told = keys.map((name, index) => {
        const [key, own] = [this.#store.find(db, name), held[index]];
        if (key === undefined || own === undefined) throw new Error("it is held");
        return this.#again(operation, key, own, provisional);
      });
      return this.#grantReply({ all: true, keys }, told);
    }
    return this.#claim({ claim: operation, keys, all: true, provisional });
  }

  /** Grants a request immediately, or queues it if it may wait. */
  #claim(
    asked: Pick<TwinWaiter, "keys" | "all" | "provisional"> & {
      claim: Of<"lock-acquire" | "lock-acquire-all">;
    },
  ): Expected {
    const { claim, keys, all } = asked;
    const { db, owner, mode } = claim;
    const async = claim.kind === "lock-acquire" && claim.async;
    const claimMs = claim.kind === "lock-acquire" ? claim.claimMs : 0;
    const upgrade = !all && mode === "exclusive" && this.#reads(db, keys[0] ?? "", owner);
    const same = this.#store.state.waiters.filter(
      (one) =>
        !isPlace(one) &&
        one.claim.db === db &&
        one.claim.owner === owner &&
        one.claim.mode === mode &&
        one.all === all &&
        one.keys.join(" ") === keys.join(" "),
    );
    const [old] = same;
    const surplus = same.length - LOCK_TOGETHER_MAX;
    const replaced = same.filter(
      (one, index) => upgrade || index <= surplus || !this.#standTogether(one, claim),
    );
    const waitMs = this.#scripted ? 0 : claim.waitMs;
    const free = keys.every(
      (name) =>
        this.#holds(claim, name) ||
        (!this.#store.isDelayed(db, name) &&
          this.#fitsNow(claim, name) &&
          (upgrade || [...same, undefined].includes(this.#line(db, name)[0]))),
    );
    if (free) {
      for (const one of this.#scripted ? [] : replaced) {
        this.#cancel(one);
      }
      this.#noteLimit(claim, keys);
      if (claim.bind || asked.provisional) this.#meet(claim);
      const holders = keys.map((name) => this.#grant(asked, name));
      if (!async) return this.#grantReply(asked, holders);
      const [holder] = holders;
      if (holder === undefined) return null;
      this.#store.state.waiterIds += 1;
      holder.ticket = this.#store.state.waiterIds;
      this.#store.state.tickets.push({
        row: this.#store.nextRow(),
        waiter: holder.ticket,
        state: "granted",
        db,
        key: keys[0] ?? "",
        owner,
        token: holder.token,
        claimUntilMs: this.#store.nowMs + claimMs,
        endedMs: 0,
      });
      return { kind: "ticket", waiter: holder.ticket };
    }
    if (waitMs === 0 && !async) return null;
    if (upgrade) {
      const rival = this.#store
        .queue(db, keys[0] ?? "")
        .find(
          (one) =>
            one.upgrade &&
            one.claim.owner !== owner &&
            this.#reads(db, keys[0] ?? "", one.claim.owner),
        );
      if (rival !== undefined) {
        return errorReply(`DEADLOCK ${owner} -> ${rival.claim.owner} -> ${owner}`);
      }
    }
    if (old === undefined && !this.#makeRoom(db, keys)) return QUEUE_FULL;
    this.#noteLimit(claim, keys);
    for (const one of replaced) this.#cancel(one);
    this.#store.state.waiterIds += 1;
    const id = this.#store.state.waiterIds;
    const waiter: TwinWaiter = {
      id,
      place: old?.place ?? id,
      claim,
      keys,
      all,
      provisional: asked.provisional,
      async,
      claimMs,
      arrivedMs: old?.arrivedMs ?? this.#store.nowMs,
      deadlineMs: this.#store.nowMs + waitMs,
      upgrade,
    };
    this.#store.state.waiters.push(waiter);
    if (this.#belongs(waiter, claim.session)) this.#meet(claim);
    for (const key of keys)
      this.#store.tell("queued", { db, key }, { owner, session: claim.session });
    if (!async) return QUEUED;
    this.#store.state.tickets.push({
      row: 0,
      waiter: waiter.id,
      state: "pending",
      db,
      key: keys[0] ?? "",
      owner,
      token: 0,
      claimUntilMs: 0,
      endedMs: 0,
    });
    return { kind: "ticket", waiter: waiter.id };
  }

  /** True when two requests of an owner for one lock wait side by side, over two connections. */
  #standTogether(
    { claim, all, async, upgrade, deadlineMs }: TwinWaiter,
    asked: Of<"lock-acquire" | "lock-acquire-all">,
  ): boolean {
    if (all || async || upgrade || ("async" in asked && asked.async === true)) return false;
    if (claim.reentrant || asked.reentrant) return false;
    if (claim.permits !== asked.permits || claim.priority !== asked.priority) return false;
    const waitMs = this.#scripted ? 0 : asked.waitMs;
    const endsMs = waitMs > 0 ? this.#store.nowMs + waitMs : Infinity;
    if (endsMs + LOCK_TOGETHER_MARGIN_MS < deadlineMs) return false;
    const isSame = (one: { node: number; boot: number }, other: Acquisition): boolean =>
      one.node === other.node && one.boot === other.boot;
    const session = this.#store.state.sessions.find(({ id }) => id === claim.session);
    const isOpen = session?.endsMs === 0 && session.homes.some((home) => isSame(home, claim));
    return isOpen && (claim.session !== asked.session || !isSame(claim, asked));
  }

  /** Whether the owner has the key already, in the mode that it asks for. */
  #holds({ db, owner, mode }: Of<"lock-acquire" | "lock-acquire-all">, name: string): boolean {
    const key = this.#store.find(db, name);
    return key?.mode === mode && key.holders.some((holder) => holder.owner === owner);
  }

  #reads(db: number, name: string, owner: string): boolean {
    const key = this.#store.find(db, name);
    return key?.mode === "shared" && key.holders.some((holder) => holder.owner === owner);
  }

  /** Like {@link #fits}, but the first request for permits sets the limit. */
  #fitsNow(claim: Acquisition, name: string): boolean {
    if (claim.mode === "permits" && this.#store.limitOf(claim.db, name) === 0) return true;
    return this.#fits(claim, name);
  }

  #noteLimit({ db, mode, limit }: Acquisition, keys: readonly string[]): void {
    if (mode !== "permits") return;
    for (const name of keys) {
      const lock = this.#store.lockFor(db, name);
      if (lock.limit === 0) lock.limit = lock.limitOption || limit;
    }
  }

  /** Creates the session if it does not exist yet. */
  #meet({ session, node, boot }: Pick<Acquisition, "session" | "node" | "boot">): void {
    if (this.#store.state.sessions.some(({ id }) => id === session)) return;
    const row = this.#store.nextRow();
    this.#store.state.sessions.push({ id: session, homes: [{ node, boot }], endsMs: 0, row });
  }

  #confirm(operation: Of<"lock-confirm">): Expected {
    const { db, keys, owner, tokens, last } = operation;
    const parts = keys.map((name, index) => {
      const holder = this.#holder(db, name, owner, tokens[index] ?? "none");
      const key = this.#store.find(db, name);
      // Repeated requests belong to the owner's current hold, even if the operation names an earlier hold.
      const right = key?.holders.find((one) => one.owner === owner);
      const repeat = right?.repeats.find(({ claim }) => isOf(operation, claim));
      // The owner's hold may have changed since the request.
      const permits = repeat?.claim.permits ?? 1;
      const isRefused =
        holder !== undefined &&
        repeat !== undefined &&
        key !== undefined &&
        this.#oddsOf({ ...operation, permits, mode: key.mode }, key.mode, holder, true) !== null;
      if (last && isRefused && right !== undefined) {
        right.repeats = right.repeats.filter((one) => one !== repeat);
      }
      const isWhole =
        holder !== undefined && !isRefused && (repeat !== undefined || isOf(operation, holder));
      return { key, holder, right, repeat, isWhole };
    });
    const isWhole = parts.every((part) => part.isWhole);
    if (!isWhole && !last) return 0;
    for (const { key, holder, right, repeat, isWhole: isThere } of parts) {
      if (!isThere || key === undefined || holder === undefined || right === undefined) continue;
      if (isOf(operation, holder)) this.#isForGood(holder, operation, key.key);
      else if (repeat !== undefined && !last) repeat.confirmed = true;
      else if (repeat !== undefined) {
        right.repeats = right.repeats.filter((one) => one !== repeat);
        this.#rely(operation, key, holder, repeat.claim.delayMs, repeat.superseded);
      }
    }
    if (!isWhole) return 0;
    if (!last && parts.some(({ holder }) => holder && !isOf(operation, holder))) return 2;
    return [this.#shortest(parts.flatMap(({ holder }) => holder ?? []))];
  }

  // --- LOCK.RELEASE and the rest ---

  /** An upgraded hold can also be identified by the token of its shared hold. */
  #holder(db: number, name: string, owner: string, wanted: string): TwinHolder | undefined {
    const holder = this.#store.find(db, name)?.holders.find((one) => one.owner === owner);
    if (holder === undefined || wanted === "" || String(holder.token) === wanted) return holder;
    const reader = this.#store.readerOf(holder);
    return String(reader?.token) === wanted ? (reader ?? undefined) : undefined;
  }

  #release({ db, key: name, owner, token: wanted, all }: Of<"lock-release">): Expected {
    const key = this.#store.find(db, name);
    const holder = this.#holder(db, name, owner, wanted);
    if (key === undefined || holder === undefined) return 0;
    const writer = key.holders.find(({ reader }) => reader === holder);
    if (!all && holder.holds > 1) holder.holds -= 1;
    else if (writer !== undefined) writer.reader = null;
    else this.#store.end(key, holder, "released");
    return 1;
  }

  #renew({
    db,
    key: name,
    owner,
    ttlMs,
    token: wanted,
    sequence,
    data,
  }: Of<"lock-renew">): Expected {
    const key = this.#store.find(db, name);
    const holder = this.#holder(db, name, owner, wanted);
    if (key === undefined || holder === undefined) return null;
    if (ttlMs === 0 && !holder.boundWhenConfirmed) return REFUSED;
    if (this.#isTooLong({ db, ttlMs }, name)) return OVER_MAX_TTL;
    if (this.#isEnding(holder)) return HOLD_ENDING;
    if (data !== undefined && holder.session === "") return REFUSED;
    holder.data = data ?? holder.data;
    const ends = [holder.deadlineMs, this.#leaseEnd({ db, ttlMs }, name)] as const;
    // Renewing one of several reentrant holds must not shorten the lease that the others rely on.
    if (holder.holds === 1) holder.deadlineMs = ends[1];
    else holder.deadlineMs = ends.includes(0) ? 0 : Math.max(...ends);
    const reader = this.#store.readerOf(holder);
    if (reader !== null && wanted === "" && (holder.deadlineMs !== 0 || reader.bound)) {
      reader.deadlineMs = holder.deadlineMs;
    }
    if (holder.ticket !== 0) this.#store.endTicket(holder.ticket, "claimed");
    holder.ticket = 0;
    this.#store.relyOn(key, holder, sequence?.id);
    this.#isForGood(holder, { db, ttlMs }, name);
    if (reader === null || wanted !== "") holder.request = 0;
    this.#store.tell("renewed", key, holder);
    return [token(holder), this.#remaining(holder)];
  }

  #setOptions(operation: Of<"lock-set-options">): Expected {
    const lock = this.#store.lockFor(operation.db, operation.key);
    if (operation.limit !== null) {
      lock.limitOption = operation.limit;
      if (lock.limit !== 0 && operation.limit !== 0) lock.limit = operation.limit;
    }
    if (operation.policy !== null) lock.policy = operation.policy;
    if (operation.maxTtlMs !== null) lock.maxTtlMs = operation.maxTtlMs;
    if (operation.delayMs !== null) lock.delayMs = operation.delayMs;
    if (operation.maxWaiters !== null) lock.maxWaiters = operation.maxWaiters;
    return OK;
  }

  #break(operation: Of<"lock-break" | "lock-revoke">): Expected {
    const { db, key: name, reason, address, kind, token: named } = operation;
    const key = this.#store.findLock(db, name);
    if (key === undefined) return 0;
    if (named !== undefined && !key.holders.some((one) => String(one.token) === named)) return 0;
    const isOne = named !== undefined && this.#store.level >= FEATURES.breakOneHold;
    const hit = key.holders.filter((one) => !isOne || String(one.token) === named);
    const lock = this.#store.lockFor(db, name);
    const note = { reason, by: address, atMs: this.#store.nowMs };
    if (kind === "lock-revoke") {
      const last = lock.revoke;
      const wasRevoked = (one: TwinHolder): boolean =>
        last !== null && (last.tokens?.includes(one.token) ?? one.sinceMs <= last.atMs);
      const asked = key.holders.filter((one) => hit.includes(one) || wasRevoked(one));
      const isAll = asked.length === key.holders.length;
      lock.revoke = isAll ? note : { ...note, tokens: asked.map((one) => one.token) };
      for (const holder of hit) this.#store.tell("revoked", key, holder, reason);
    } else {
      lock.lastBreak = note;
      for (const holder of hit) this.#store.end(key, holder, "broken", reason);
    }
    return hit.length;
  }

  /** [L19] True if the hold is bound, and all of its sessions are disconnected. */
  #isEnding(holder: TwinHolder | null | undefined): boolean {
    if (holder?.bound !== true) return false;
    const ids = [holder, ...holder.also].map(({ session }) => session);
    return !this.#store.state.sessions.some(({ id, endsMs }) => ids.includes(id) && endsMs === 0);
  }

  #ticket({ kind, ticket: id, claimer }: Of<"lock-ticket" | "lock-cancel">): Expected {
    const ticket = this.#store.ticketOf(id);
    if (ticket === undefined) return null;
    const waiter = this.#store.state.waiters.find((one) => one.id === id && one.async);
    const key = this.#store.find(ticket.db, ticket.key);
    const holder = key?.holders.find((one) => one.ticket === id);
    const told = key?.holders.find(
      (one) => one.owner === ticket.owner && one.token === ticket.token,
    );
    const hasGrant = ticket.state === "granted" || ticket.state === "claimed";
    if (kind === "lock-ticket" && hasGrant && this.#isEnding(told)) return HOLD_ENDING;
    if (kind === "lock-ticket" && ticket.state === "granted") {
      if (holder !== undefined) {
        holder.ticket = 0;
        holder.request = 0;
        if (claimer !== undefined && (!holder.bound || holder.session === claimer.session)) {
          const { session, node, boot, request, address } = claimer;
          Object.assign(holder, { session, node, boot, request, address });
        }
      }
      this.#store.endTicket(id, "claimed");
    } else if (kind === "lock-ticket" && ticket.state === "claimed") {
      const isRepeat = (["node", "boot", "request"] as const).every(
        (name) => told?.[name] === claimer?.[name],
      );
      if (told !== undefined && !isRepeat) told.request = 0;
    } else if (kind === "lock-cancel" && ticket.state === "pending" && waiter !== undefined) {
      this.#cancel(waiter);
    } else if (kind === "lock-cancel" && ticket.state === "granted") {
      if (key !== undefined && holder !== undefined) this.#store.endRight(key, holder, "released");
      this.#store.endTicket(id, "cancelled");
    }
    const fields: Record<string, Expected> = { state: ticket.state };
    if (ticket.state === "pending" && waiter !== undefined) {
      fields["position"] = this.#store.queue(ticket.db, ticket.key).indexOf(waiter) + 1;
    }
    return { kind: "map", fields };
  }

  #withdraw(asked: Of<"lock-withdraw">): Expected {
    const isIt = (one: { session: string; node: number; boot: number; request: number }): boolean =>
      one.session === asked.session &&
      one.node === asked.node &&
      one.boot === asked.boot &&
      one.request === asked.request &&
      one.request !== 0;
    const waiter = this.#store.state.waiters.find(
      (one) => !one.async && isIt(one.claim) && this.#belongs(one, asked.session),
    );
    if (waiter !== undefined) {
      if (isPlace(waiter)) this.#places.endAttempt(waiter);
      else this.#store.leave(waiter);
      return 1;
    }
    // A queued SET NX keeps its grant. The twin knows only the withdrawal of a grant for one key.
    if (isNxRequest(asked)) {
      const held = this.#store.state.keys.find(({ holders }) => holders.some(isIt));
      return held === undefined
        ? 0
        : this.#grantReply({ all: false, keys: [held.key] }, held.holders);
    }
    let found = 0;
    for (const one of this.#store.state.keys.flatMap(({ holders }) => holders)) {
      const others = one.repeats.filter(({ claim }) => !isIt(claim));
      if (others.length < one.repeats.length) found = 1;
      one.repeats = others;
    }
    for (const key of [...this.#store.state.keys]) {
      const writer = key.holders.find((one) => {
        const reader = this.#store.readerOf(one);
        return reader !== null && isIt(reader);
      });
      const holder = key.holders.find(isIt);
      if (writer !== undefined) writer.reader = null;
      if (holder !== undefined) this.#store.endRight(key, holder, "released");
      if (writer === undefined && holder === undefined) continue;
      found = 1;
    }
    return found;
  }

  /** CLIENT UNBLOCK, which also ends the owner's other requests that share the queue place. */
  giveUp(asked: Of<"lock-withdraw">): Expected {
    const { waiters } = this.#store.state;
    const waiter = waiters.find(({ claim, async }) => !async && isOf(asked, claim));
    const beside = waiters.filter(
      (one) =>
        one !== waiter && one.place === waiter?.place && one.claim.owner === waiter.claim.owner,
    );
    const found = this.run(asked);
    for (const one of beside) this.#cancel(one);
    this.#settle();
    this.#forget();
    return found;
  }

  // --- sessions ---

  #letEnd(session: TwinSession, graceMs: number): void {
    const endsMs = this.#store.nowMs + graceMs;
    session.endsMs = session.endsMs === 0 ? endsMs : Math.min(session.endsMs, endsMs);
    this.#showLongest(session.id);
    if (graceMs === 0) this.#endSession(session);
  }

  /** A hold bound to several sessions is reported under the session that ends last. */
  #showLongest(session: string): void {
    const endOf = (one: TwinBond): number => {
      const known = this.#store.state.sessions.find(({ id }) => id === one.session);
      return known === undefined || known.endsMs === 0 ? Infinity : known.endsMs;
    };
    for (const holder of this.#store.state.keys.flatMap(({ holders }) => holders)) {
      if (![holder, ...holder.also].some((one) => one.session === session)) continue;
      const most = Math.max(...holder.also.map(endOf));
      const next = holder.also.find((one) => endOf(one) === most);
      if (next === undefined || most <= endOf(holder)) continue;
      const { node, boot, address } = holder;
      const shown = { session: holder.session, node, boot, address };
      holder.also = [...holder.also.filter((one) => one !== next), shown];
      Object.assign(holder, next);
    }
  }

  #sessionEnd({ session: id, node, boot, graceMs }: Of<"lock-session-end">): Expected {
    const session = this.#store.state.sessions.find((one) => one.id === id);
    // The last node stays in the list, so that the session's last location is known.
    const others = session?.homes.filter((home) => home.node !== node || home.boot !== boot) ?? [];
    if (session === undefined || others.length === session.homes.length) return 0;
    if (others.length > 0) session.homes = others;
    else this.#letEnd(session, graceMs);
    return 1;
  }

  /** A lock request proves that its session has a connection, so attach the session. */
  #comeBack({ session, node, boot }: Acquisition): void {
    if (!this.#scripted) this.#sessionAttach({ session, node, boot });
  }

  #sessionAttach({
    session: id,
    node,
    boot,
  }: Pick<Of<"lock-session-attach">, "session" | "node" | "boot">): Expected {
    const session = this.#store.state.sessions.find((one) => one.id === id);
    if (session === undefined) return 0;
    const isThere = session.homes.some((home) => home.node === node && home.boot === boot);
    if (session.endsMs !== 0) session.homes = [{ node, boot }];
    else if (!isThere) session.homes.push({ node, boot });
    session.endsMs = 0;
    this.#showLongest(id);
    return 1;
  }

  #nodeLost({ node, boot, graceMs }: Of<"lock-node-lost">): Expected {
    const isThere = (one: { node: number; boot: number }): boolean =>
      one.node === node && one.boot <= boot;
    const { keys, sessions } = this.#store.state;
    const lost = sessions.filter(({ homes }) => homes.every(isThere));
    for (const session of sessions) {
      if (lost.includes(session)) session.homes.splice(1);
      else session.homes = session.homes.filter((home) => !isThere(home));
    }
    // A session that continues on another node no longer needs this node's provisional grants.
    const isAlone = (one: Acquisition | TwinHolder): boolean =>
      isThere(one) && !lost.some(({ id }) => id === one.session);
    for (const { holders } of keys) {
      for (const one of holders) {
        one.repeats = one.repeats.filter(({ claim }) => !isAlone(claim));
      }
    }
    for (const session of lost) this.#letEnd(session, graceMs);
    for (const key of [...keys]) {
      for (const holder of [...key.holders]) {
        if (holder.reader?.provisional === true && isAlone(holder.reader)) holder.reader = null;
        if (holder.provisional && isAlone(holder)) this.#store.endRight(key, holder, "lost");
      }
    }
    return lost.length;
  }

  #look({ look }: Of<"lock-look">): Expected {
    const { state } = this.#store;
    const isNew = look > state.look;
    if (isNew) state.look = look;
    return isNew ? 1 : 0;
  }

  #victim({ look, waiter: id, cycle }: Of<"lock-victim">): Expected {
    const { state } = this.#store;
    const waiter = state.waiters.find((one) => one.id === id);
    if (waiter === undefined || look < state.look) return 0;
    for (const one of state.waiters.filter(({ place }) => place === waiter.place)) {
      this.#dismiss(one, errorReply(`DEADLOCK ${cycle.join(" -> ")}`), "deadlock");
    }
    return 1;
  }

  // --- queries ---

  #info(db: number, name: string): Expected {
    const key = this.#store.findLock(db, name);
    const queue = this.#store.queue(db, name);
    const lock = this.#store.lockOf(db, name);
    const holders = (key?.holders ?? []).map((holder): Expected => {
      const { owner, holds, permits, session, address, data } = holder;
      return {
        kind: "map",
        fields: {
          owner,
          token: token(holder),
          holds,
          permits,
          "remaining-ms": this.#remaining(holder),
          "since-ms": Math.max(0, this.#store.nowMs - holder.sinceMs),
          session,
          address,
          data,
        },
      };
    });
    const delayed = this.#store.isDelayed(db, name)
      ? (lock?.delayUntilMs ?? 0) - this.#store.nowMs
      : 0;
    const options = this.#getOptions({ db, key: name });
    const hasOptions = lock !== undefined && hasAny(lock);
    const says = key !== undefined || queue.length > 0 || this.#isDelayedAt(db, name) || hasOptions;
    if (!says && !lock?.lastBreak) return null;
    const first = queue.find((one) => !isIdle(one));
    return {
      kind: "map",
      fields: {
        mode: key?.mode ?? first?.claim.mode ?? "free",
        limit: this.#store.limitOf(db, name),
        holders,
        waiters: queue.length,
        "delay-ms": delayed,
        revoke: this.#note(lock?.revoke ?? null),
        "last-break": this.#note(lock?.lastBreak ?? null),
        options,
      },
    };
  }

  /** A read may be later than the last entry, but only an entry can end a lock delay. */
  #isDelayedAt(db: number, name: string): boolean {
    const until = this.#store.lockOf(db, name)?.delayUntilMs ?? 0;
    return until !== 0 && this.#appliedMs <= until;
  }

  #note(note: TwinNote | null): Expected {
    if (note === null) return null;
    const { reason, by, atMs, tokens } = note;
    const fields = { reason, by, "ago-ms": Math.max(0, this.#store.nowMs - atMs) };
    return { kind: "map", fields: tokens ? { ...fields, tokens: tokens.map(String) } : fields };
  }

  #queueReply({ db, key, count }: Of<"lock-queue">): Expected {
    const queue = this.#store.queue(db, key);
    const places = [...new Set(queue.map(({ place }) => place))];
    return queue
      .filter(({ place }) => places.indexOf(place) < count)
      .map(({ claim, arrivedMs, deadlineMs, place, poller }): Expected => {
        const { owner, mode, permits, priority, session, address, data } = claim;
        const fields = {
          owner,
          mode,
          permits,
          priority,
          position: places.indexOf(place) + 1,
          "waited-ms": Math.max(0, this.#store.nowMs - arrivedMs),
          "remaining-ms": Math.max(0, deadlineMs - this.#store.nowMs),
          session,
          address,
          data,
          ...(poller === undefined ? {} : { polling: poller.phase }),
        };
        return { kind: "map", fields };
      });
  }

  #newestToken(db: number, name: string): Expected {
    const holders = this.#store.findLock(db, name)?.holders ?? [];
    if (holders.length === 0) return null;
    return { kind: "token", token: Math.max(...holders.map((holder) => holder.token)) };
  }

  #getOptions({ db, key }: Pick<TwinKey, "db" | "key">): Expected {
    const lock = this.#store.lockOf(db, key);
    return {
      kind: "map",
      fields: {
        limit: lock?.limitOption ?? 0,
        policy: lock?.policy ?? "fifo",
        maxttl: lock?.maxTtlMs ?? 0,
        delay: lock?.delayMs ?? 0,
        maxwaiters: lock?.maxWaiters ?? 0,
      },
    };
  }

  /** Returns the sorted keys that a complete LOCK.LIST scan must report. */
  listed({
    db,
    match,
    owner,
    which,
  }: Omit<Of<"lock-list">, "kind" | "cursor" | "count">): string[] {
    const { keys, waiters } = this.#store.state;
    const here = waiters.filter(({ claim }) => claim.db === db);
    const held = keys
      .filter((key) => this.#store.findLock(db, key.key) === key)
      .map(({ key }) => key);
    const queued = here.flatMap((waiter) => waiter.keys);
    const names = [...(which === "queued" ? [] : held), ...(which === "held" ? [] : queued)];
    return [...new Set(names)]
      .filter((name) => match === null || matchesGlobTwin(match, name))
      .filter((name) => owner === null || this.#concerns(db, name, { owner, which }))
      .sort();
  }

  #concerns(
    db: number,
    name: string,
    { owner, which }: { readonly owner: string; readonly which: string },
  ): boolean {
    const holders = (this.#store.find(db, name)?.holders ?? []).map((holder) => holder.owner);
    const waiters = this.#store.queue(db, name).map(({ claim }) => claim.owner);
    if (which === "held") return holders.includes(owner);
    if (which === "queued") return waiters.includes(owner);
    return [...holders, ...waiters].includes(owner);
  }

  /**
   * Returns the owners that must release before a waiting owner can be granted, and transitively those that
   * they wait for. It omits owners whose release would help but is not required, such as one of several
   * permit holders.
   */
  waitsFor(who: { readonly db: number; readonly owner: string }): string[] {
    return this.#reach(who, (waiter) => this.#inTheWayOf(waiter));
  }

  /**
   * Like {@link waitsFor}, but includes compatible waiters ahead in the queue if they wait for a lock of this
   * owner, or are behind it in another queue.
   */
  mayWaitFor(who: { readonly db: number; readonly owner: string }): string[] {
    return this.#reach(who, (waiter) => this.#aheadOf(waiter));
  }

  /** Returns the edges of the wait-for graph, separately for each request. */
  edges(): TwinEdge[] {
    return this.#store.state.waiters.flatMap((waiter) => {
      const { place, arrivedMs, claim } = waiter;
      return [...new Set(this.#aheadOf(waiter))]
        .filter((holder) => holder !== claim.owner)
        .map((holder) => ({ place, arrivedMs, owner: claim.owner, holder }));
    });
  }

  #aheadOf(waiter: TwinWaiter): string[] {
    return [...this.#inTheWayOf(waiter), ...this.#knotOf(waiter)];
  }

  /** Whether an owner is deadlocked: it waits for other owners that wait for it. */
  isStuck(who: { readonly db: number; readonly owner: string }): boolean {
    if (this.waitsFor(who).includes(who.owner)) return true;
    return this.#waitersOf(who).some((waiter) => this.#knotOf(waiter).length > 0);
  }

  #waitersOf({ db, owner }: { readonly db: number; readonly owner: string }): TwinWaiter[] {
    return this.#store.state.waiters.filter(
      ({ claim }) => claim.db === db && claim.owner === owner,
    );
  }

  #reach(
    { db, owner }: { readonly db: number; readonly owner: string },
    next: (waiter: TwinWaiter) => string[],
  ): string[] {
    const found = new Set<string>();
    let fresh = [owner];
    while (fresh.length > 0) {
      const waiters = fresh.flatMap((one) => this.#waitersOf({ db, owner: one }));
      const others = waiters.flatMap((one) =>
        next(one).filter((other) => other !== one.claim.owner && !found.has(other)),
      );
      fresh = [...new Set(others)];
      for (const other of fresh) found.add(other);
    }
    return [...found].sort();
  }

  /** Returns the owners of the compatible waiters ahead that themselves wait for this waiter or its owner. */
  #knotOf(waiter: TwinWaiter): string[] {
    const { owner } = waiter.claim;
    return this.#standsBehind(waiter)
      .filter((other) => other.claim.owner !== owner)
      .filter(
        (other) =>
          this.#standsBehind(other).includes(waiter) || this.#inTheWayOf(other).includes(owner),
      )
      .map((other) => other.claim.owner);
  }

  /** Returns the compatible waiters ahead of this one in any of its queues, transitively. */
  #standsBehind(waiter: TwinWaiter): TwinWaiter[] {
    const found = new Set<TwinWaiter>();
    const open = [waiter];
    for (let from = open.pop(); from !== undefined; from = open.pop()) {
      const { db } = from.claim;
      for (const name of from.keys) {
        const queue = this.#line(db, name);
        for (const front of queue.slice(0, Math.max(0, queue.indexOf(from)))) {
          if (found.has(front) || this.#clash(from.claim, name, front.claim)) continue;
          found.add(front);
          open.push(front);
        }
      }
    }
    return [...found];
  }

  /** Whether a request always conflicts with another request or hold on the same key. */
  #clash(
    { db, mode, permits }: Acquisition,
    name: string,
    other: { readonly mode: LockMode; readonly permits: number },
  ): boolean {
    if (mode === "permits" && other.mode === "permits") {
      return permits + other.permits > this.#store.limitOf(db, name);
    }
    return mode !== "shared" || other.mode !== "shared";
  }

  #inTheWayOf(waiter: TwinWaiter, behind: readonly TwinWaiter[] = []): string[] {
    const { db, owner, mode } = waiter.claim;
    const owners: string[] = [];
    for (const name of waiter.keys) {
      if (this.#hasPart(waiter, name)) continue;
      const key = this.#store.findLock(db, name);
      for (const holder of key?.holders ?? []) {
        const isUpgrade = holder.owner === owner && key?.mode === "shared" && mode === "exclusive";
        const isOwn = holder.owner === owner && key?.mode === mode;
        if (key === undefined || isUpgrade || isOwn) continue;
        const held = { mode: key.mode, permits: holder.permits };
        if (this.#clash(waiter.claim, name, held)) owners.push(holder.owner);
      }
      const queue = this.#line(db, name);
      for (const front of queue.slice(0, queue.indexOf(waiter))) {
        if (this.#clash(waiter.claim, name, front.claim)) owners.push(front.claim.owner);
        else if (!behind.includes(front)) {
          owners.push(...this.#inTheWayOf(front, [...behind, waiter]));
        }
      }
    }
    return owners;
  }

  // --- everything ---

  #run(operation: Operation): Expected {
    if (isInternal(operation)) throw new Error(`${operation.kind} has tests of its own`);
    switch (operation.kind) {
      case "command":
      case "transaction":
        throw new Error("what the table of commands makes has tests of its own");
      case "set":
      case "mset":
      case "get":
      case "strlen":
      case "getdel":
      case "getex":
      case "increment":
      case "append":
      case "expire":
      case "persist":
      case "ttl":
      case "delete":
      case "delex":
      case "exists":
      case "touch":
      case "mget":
      case "rename":
      case "copy":
      case "type":
      case "scan":
      case "dbsize":
      case "flush":
      case "randomkey":
      case "object-encoding":
      case "object-idletime":
      case "object-refcount":
        return this.#strings.run(operation, this.#scripted);
      case "eval":
        return this.#evaluate(operation);
      case "lock-acquire":
        return this.#acquire(operation);
      case "lock-acquire-all":
        return this.#acquireAll(operation);
      case "lock-confirm":
        return this.#confirm(operation);
      case "lock-release":
        return this.#release(operation);
      case "lock-renew":
        return this.#renew(operation);
      case "lock-set-options":
        return this.#setOptions(operation);
      case "lock-revoke":
      case "lock-break":
        return this.#break(operation);
      case "lock-ticket":
      case "lock-cancel":
        return this.#ticket(operation);
      case "lock-withdraw":
        return this.#withdraw(operation);
      case "lock-session-end":
        return this.#sessionEnd(operation);
      case "lock-session-attach":
        return this.#sessionAttach(operation);
      case "lock-node-lost":
        return this.#nodeLost(operation);
      case "lock-look":
        return this.#look(operation);
      case "lock-victim":
        return this.#victim(operation);
      case "lock-info":
        return this.#info(operation.db, operation.key);
      case "lock-token":
        return this.#newestToken(operation.db, operation.key);
      case "lock-check": {
        const { holders = [] } = this.#store.findLock(operation.db, operation.key) ?? {};
        const rights = holders.flatMap((holder) => [holder, this.#store.readerOf(holder)]);
        const right = rights.find((one) => String(one?.token) === operation.token);
        if (this.#isEnding(right)) return HOLD_ENDING;
        return right === undefined ? 0 : 1;
      }
      case "lock-queue":
        return this.#queueReply(operation);
      case "lock-get-options":
        return this.#getOptions(operation);
      case "lock-state":
        return [{ kind: "anything" }, this.#info(operation.db, operation.key)];
      case "lock-list":
      case "lock-edges":
      case "lock-deadlocks":
      case "script-load":
      case "script-flush":
        return { kind: "anything" };
    }
  }

  #evaluate({ body, db }: Of<"eval">): Expected {
    const program = programOf(body ?? "");
    const before = structuredClone(this.#store.state);
    const told = this.#store.events.length;
    const answered = this.#store.outcomes.length;
    this.#scripted = true;
    const replies = program.steps.map((step): Expected => {
      if (step.kind === "select" || step.kind === "time") return { kind: "anything" };
      return this.#run("db" in step ? ({ ...step, db } as Operation) : step);
    });
    this.#scripted = false;
    const limitError = replies.find((reply) => reply === OVER_MAX_TTL || reply === IN_DELAY);
    if (program.end === "done" && limitError === undefined) return replies;
    this.#store.state = before;
    this.#store.events.splice(told);
    this.#store.outcomes.splice(answered);
    return limitError === IN_DELAY ? IN_DELAY : REFUSED;
  }
}

/** Like `IN_DELAY`, this error rolls a script back. */
const OVER_MAX_TTL: Expected = { kind: "refusal", code: "ERR" };

/** Whether both arguments identify the same request. Request number 0 matches nothing. */
function isOf(
  asked: Pick<Acquisition, "session" | "node" | "boot" | "request">,
  one: Pick<Acquisition, "session" | "node" | "boot" | "request">,
): boolean {
  const { session, node, boot, request } = one;
  if (request === 0 || request !== asked.request) return false;
  return session === asked.session && node === asked.node && boot === asked.boot;
}

function idOf(
  claim: Pick<Acquisition, "owner"> & Pick<Numberable, "sequence">,
): string | undefined {
  return claim.sequence?.id;
}

function token(holder: TwinHolder): Expected {
  return { kind: "token", token: holder.token };
}

function hasAny({ limitOption, policy, maxTtlMs, delayMs, maxWaiters }: TwinLock): boolean {
  return policy !== "fifo" || [limitOption, maxTtlMs, delayMs, maxWaiters].some((one) => one !== 0);
}
