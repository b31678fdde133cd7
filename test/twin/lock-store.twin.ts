/**
 * The key space of the lock machine's reference model: holders and waiters in plain arrays, and the primitive
 * changes from which all its operations are built.
 */
import { isNxRequest } from "../../src/machine/locks/polling/nx-request.ts";
import type { LockMode } from "../../src/machine/locks/lock-operation.ts";
import type {
  TicketState,
  TwinEvent,
  TwinHolder,
  TwinKey,
  TwinLock,
  TwinOutcome,
  TwinState,
  TwinTicket,
  TwinWaiter,
} from "./lock-state.twin.ts";

/** A request overtakes a waiter that arrived less than this much earlier per level of priority difference. */
const PRIORITY_AGE_MS = 10_000;

/** How a hold ended. */
type Ending = "released" | "expired" | "broken" | "lost";

/** A counter occupies its key like a holder whose name no client can send: this prefix and the value. */
export const COUNTER = "\u0100";

export function isIdle({ poller }: TwinWaiter): boolean {
  return poller?.phase === "idle";
}

export class LockStoreTwin {
  state: TwinState = {
    tokens: 0,
    rows: 0,
    waiterIds: 0,
    keys: [],
    waiters: [],
    locks: [],
    sessions: [],
    tickets: [],
    acquisitions: [],
    look: 0,
  };
  level = 0;
  nowMs = 0;
  wallMs = 0;
  readonly outcomes: TwinOutcome[] = [];
  readonly events: TwinEvent[] = [];
  readonly #touched: Set<string>;

  /** `touched` is given the names of keys whose holders or waiters change. */
  constructor(touched: Set<string>) {
    this.#touched = touched;
  }

  find(db: number, name: string): TwinKey | undefined {
    return this.state.keys.find((key) => key.db === db && key.key === name);
  }

  value(db: number, name: string): string | undefined {
    const found = this.find(db, name);
    return found?.mode === "exclusive" ? found.holders[0]?.owner.replace(COUNTER, "") : undefined;
  }

  /** Like {@link find}, but a counter is not a lock. */
  findLock(db: number, name: string): TwinKey | undefined {
    const found = this.find(db, name);
    return found?.holders[0]?.owner.startsWith(COUNTER) === true ? undefined : found;
  }

  /** An increment turns a key into a counter. */
  count(db: number, name: string, value: string, deadlineMs: number): void {
    const ending = this.find(db, name)?.holders[0]?.session === "" ? "released" : "broken";
    this.write(db, name, COUNTER + value, deadlineMs, ending);
  }

  isOfLocks(db: number, name: string): boolean {
    const mode = this.find(db, name)?.mode;
    return mode === "shared" || mode === "permits";
  }

  /** True if a new request cannot take the key even when it has no holder. */
  isBlocked(db: number, name: string, own?: TwinWaiter): boolean {
    const first = this.ranked(db, name).find((one) => one === own || !isIdle(one));
    return first !== own || this.isDelayed(db, name);
  }

  /** `own` is the caller's place in the key's queue, if it has one. */
  isTaken(db: number, name: string, own?: TwinWaiter): boolean {
    return this.find(db, name) !== undefined || this.isBlocked(db, name, own);
  }

  /** Returns the queue places of polling clients that use this value and have no attempt in flight, earliest first. */
  vacantPlaces(db: number, name: string, value: string): TwinWaiter[] {
    return this.ranked(db, name).filter(
      ({ claim, poller }) =>
        claim.owner === value && ["expected", "offered", "idle"].includes(poller?.phase ?? ""),
    );
  }

  isDelayed(db: number, name: string): boolean {
    const until = this.lockOf(db, name)?.delayUntilMs ?? 0;
    return until !== 0 && this.nowMs <= until;
  }

  lockOf(db: number, name: string): TwinLock | undefined {
    return this.state.locks.find((lock) => lock.db === db && lock.key === name);
  }

  lockFor(db: number, name: string): TwinLock {
    const found = this.lockOf(db, name);
    if (found !== undefined) return found;
    const lock: TwinLock = {
      db,
      key: name,
      limitOption: 0,
      policy: "fifo",
      maxTtlMs: 0,
      delayMs: 0,
      maxWaiters: 0,
      limit: 0,
      delayUntilMs: 0,
      revoke: null,
      lastBreak: null,
    };
    this.state.locks.push(lock);
    return lock;
  }

  limitOf(db: number, name: string): number {
    const lock = this.lockOf(db, name);
    return lock === undefined ? 0 : lock.limitOption || lock.limit;
  }

  tell(
    kind: TwinEvent["kind"],
    { db, key }: { readonly db: number; readonly key: string },
    who: { readonly owner: string; readonly token?: number; readonly session: string },
    reason = "",
  ): void {
    const { owner, token = 0, session } = who;
    this.#touched.add(key);
    if (owner.startsWith(COUNTER)) return;
    // A request that was just queued is the newest waiter.
    const newest = kind === "queued" ? this.state.waiters.at(-1) : undefined;
    const position = newest === undefined ? 0 : this.queue(db, key).indexOf(newest) + 1;
    this.events.push({ kind, db, key, owner, token, position, session, reason });
  }

  /** Returns the shared hold to which a writer falls back, or null if there is none or it has ended. */
  readerOf({ reader }: TwinHolder): TwinHolder | null {
    if (reader === null) return null;
    const session = this.state.sessions.find(({ id }) => reader.bound && id === reader.session);
    const ends = [reader.deadlineMs, session?.endsMs ?? 0];
    return ends.some((ms) => ms !== 0 && this.nowMs > ms) ? null : reader;
  }

  /** A request uses the owner's only hold, so no acquisition other than `id` may withdraw it. */
  relyOn({ db, key, holders }: TwinKey, { owner, holds }: TwinHolder, id?: string): void {
    if (holds !== 1) return;
    const token = holders.find((one) => one.owner === owner)?.token;
    for (const one of this.state.acquisitions) {
      if (one.db !== db || one.key !== key || one.id === id) continue;
      for (const hold of one.holds) if (hold.token === token) hold.isOwn = false;
    }
  }

  /** Returns the end of a lease that starts now, capped by MAXTTL. */
  leaseEnd(db: number, name: string, ttlMs: number): number {
    const most = this.lockOf(db, name)?.maxTtlMs ?? 0;
    const leaseMs = most !== 0 && (ttlMs === 0 || ttlMs > most) ? most : ttlMs;
    return leaseMs === 0 ? 0 : this.nowMs + leaseMs;
  }

  /** Passes an ending hold to a pending repeated request of its owner. Returns false if there is none. */
  #succeed(key: TwinKey, holder: TwinHolder, ending: Ending): boolean {
    const next = holder.repeats.find(({ claim }) => {
      const session = this.state.sessions.find(({ id }) => id === claim.session);
      return session !== undefined && (session.endsMs === 0 || this.nowMs <= session.endsMs);
    });
    if (next === undefined) return false;
    const { session, node, boot, request, address, data, delayMs, bind } = next.claim;
    const heir: TwinHolder = {
      ...holder,
      ...{ session, node, boot, request, address, data, delayMs },
      row: next.row,
      holds: 1,
      deadlineMs: 0,
      bound: true,
      boundWhenConfirmed: bind,
      provisional: true,
      ticket: 0,
      repeats: holder.repeats.filter((one) => one !== next),
      also: [],
    };
    key.holders = [...key.holders, heir].sort((a, b) => a.row - b.row);
    this.end(key, holder, ending);
    this.tell("renewed", key, heir);
    return true;
  }

  /** Ends a hold. An upgraded writer falls back to its shared hold. */
  endRight(key: TwinKey, holder: TwinHolder, ending: Ending): void {
    if (this.#succeed(key, holder, ending)) return;
    const reader = this.readerOf(holder);
    if (reader === null) {
      this.end(key, holder, ending);
      return;
    }
    key.mode = "shared";
    // Add the reader first, so that the key stays held and keeps its revoke note.
    key.holders.push(reader);
    this.end(key, holder, ending);
    this.tell("renewed", key, reader);
  }

  /** Removes a holder from a key. */
  end(key: TwinKey, holder: TwinHolder, ending: Ending, reason = ""): void {
    key.holders = key.holders.filter((one) => one !== holder);
    if (key.holders.length === 0) {
      this.state.keys = this.state.keys.filter((one) => one !== key);
      // The last holder has left. Clear the revoke request, and the permit limit unless a waiter needs it.
      const lock = this.lockOf(key.db, key.key);
      if (lock !== undefined) lock.revoke = null;
      const queue = this.queue(key.db, key.key);
      if (lock !== undefined && !queue.some(({ claim }) => claim.mode === "permits"))
        lock.limit = 0;
    }
    this.tell(ending, key, holder, reason);
    if (holder.ticket !== 0) this.endTicket(holder.ticket, "lost");
    if (ending === "expired" || ending === "lost") {
      const lock = this.lockFor(key.db, key.key);
      const delayMs = holder.delayMs || lock.delayMs;
      if (delayMs > 0) lock.delayUntilMs = Math.max(lock.delayUntilMs, this.nowMs + delayMs);
    }
  }

  endAll(key: TwinKey, ending: Ending, reason = ""): void {
    for (const holder of [...key.holders]) this.end(key, holder, ending, reason);
  }

  /** A plain write. It ends the current hold, unless the owner is the same. `regrant` may specify how the hold ends. */
  write(
    db: number,
    name: string,
    text: string,
    deadlineMs: number,
    regrant: boolean | Ending = false,
  ): void {
    const found = this.find(db, name);
    const [holder] = found?.holders ?? [];
    const staysCounter =
      !regrant && holder?.owner.startsWith(COUNTER) === true && /^-?\d+$/.test(text);
    const value = staysCounter ? COUNTER + text : text;
    if (found?.mode === "exclusive" && holder?.owner === value && !regrant) {
      holder.deadlineMs = deadlineMs;
      if (!holder.provisional) this.relyOn(found, holder);
      if (!holder.provisional && !isNxRequest(holder)) {
        // The client receives a success reply, so the hold can no longer be withdrawn.
        if (holder.ticket !== 0) this.endTicket(holder.ticket, "claimed");
        holder.ticket = 0;
        holder.request = 0;
      }
      this.tell("renewed", found, holder);
      return;
    }
    const [place] = found === undefined ? this.vacantPlaces(db, name, value) : [];
    if (place !== undefined) this.leave(place);
    if (found !== undefined) this.endAll(found, typeof regrant === "string" ? regrant : "broken");
    const lock = this.lockOf(db, name);
    if (lock !== undefined) lock.delayUntilMs = 0;
    this.hold(db, name, "exclusive", {
      owner: value,
      holds: 1,
      permits: 1,
      deadlineMs,
      session: "",
      node: 0,
      boot: 0,
      request: 0,
      address: "",
      data: "",
      delayMs: 0,
      bound: false,
      boundWhenConfirmed: false,
      provisional: false,
      ticket: 0,
      reader: null,
      repeats: [],
      also: [],
      ...(found === undefined ? {} : { keyRow: found.row }),
    });
  }

  nextRow(): number {
    this.state.rows += 1;
    return this.state.rows;
  }

  /** Creates a hold on a key, with a new token. */
  hold(
    db: number,
    name: string,
    mode: LockMode,
    part: Omit<TwinHolder, "token" | "sinceMs" | "row"> & { readonly keyRow?: number },
  ): TwinHolder {
    const { keyRow, ...rest } = part;
    this.state.tokens += 1;
    const row = keyRow ?? this.nextRow();
    const key = this.find(db, name) ?? { row, db, key: name, mode, holders: [] };
    const stamps = { token: this.state.tokens, sinceMs: this.nowMs };
    const holder = { ...rest, ...stamps, row: this.nextRow() };
    if (key.holders.length === 0) this.state.keys.push(key);
    key.holders.push(holder);
    this.tell("acquired", key, holder);
    return holder;
  }

  remove(db: number, name: string): boolean {
    const found = this.find(db, name);
    if (found !== undefined) this.endAll(found, "released");
    return found !== undefined;
  }

  /** Returns a key's waiters in queue order. */
  queue(db: number, name: string): TwinWaiter[] {
    return this.ranked(db, name).sort((a, b) => Number(isIdle(a)) - Number(isIdle(b)));
  }

  /** Like {@link queue}, but idle polling clients are at the position to which they can return. */
  ranked(db: number, name: string): TwinWaiter[] {
    const priority = this.lockOf(db, name)?.policy === "priority";
    const rank = ({ arrivedMs, claim }: TwinWaiter): number =>
      priority ? arrivedMs - claim.priority * PRIORITY_AGE_MS : 0;
    return this.state.waiters
      .filter(({ claim, keys }) => claim.db === db && keys.includes(name))
      .sort(
        (a, b) =>
          Number(b.upgrade) - Number(a.upgrade) ||
          rank(a) - rank(b) ||
          a.place - b.place ||
          b.id - a.id,
      );
  }

  /** Removes a waiter from its queues. */
  leave(waiter: TwinWaiter): void {
    for (const key of waiter.keys) this.#touched.add(key);
    this.state.waiters = this.state.waiters.filter((one) => one !== waiter);
  }

  ticketOf(waiter: number): TwinTicket | undefined {
    return this.state.tickets.find((ticket) => ticket.waiter === waiter);
  }

  endTicket(waiter: number, state: TicketState): void {
    const ticket = this.ticketOf(waiter);
    if (ticket === undefined) return;
    ticket.state = state;
    ticket.endedMs = this.nowMs;
  }
}
