/**
 * Checks the grants that lock clients receive, in true time. A hold starts with the reply. It ends when the
 * client releases the lock or the lease, counted from the request, expires. No conflicting grant may arrive
 * in between: readers share, a writer is alone, and permits stay within the limit. A request sent after
 * another client received its grant must get a higher token.
 *
 * These clients send no LOCK.CHECK, so they rely on a bound lock only for one grace period after its grant.
 *
 * Allowed by locks.md: "An open connection does not prove that a bound lock is still held"
 */
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { LockMode } from "../../../src/machine/locks/lock-operation.ts";
import type { LockCall } from "../lock-history.ts";
import { claimOf, fixedLimit, grantsOf, keysOfClaim } from "../lock-history.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

interface Hold {
  readonly owner: string;
  mode: LockMode;
  readonly permits: number;
  /** True time up to which the client may act. */
  untilMs: number;
}

interface Told {
  readonly atMs: number;
  readonly token: bigint;
  readonly owner: string;
}

/** A summary of all of one owner's requests for a key. */
interface Asked {
  /** The earliest end that any of its leases may have. */
  untilMs: number;
  bound: boolean;
  calls: number;
}

export class LockTold implements Checker {
  readonly name = "locks go together as clients are told, by time and token";
  readonly #slowest: number;
  readonly #graceMs: number;
  readonly #holds = new Map<string, Hold[]>();
  readonly #asked = new Map<string, Asked>();
  /** The last break, by key or by key and owner. */
  readonly #brokenMs = new Map<string, number>();
  /** The owner, by key and token. */
  readonly #owners = new Map<string, string>();
  /** The grants received for each key, in increasing token order. */
  readonly #told = new Map<string, Told[]>();

  /**
   * `driftPpm` is how much slower the clients' clocks may run.
   *
   * Allowed by guarantees.md: "Monotonic clocks run at the right rate, within 0.1%"
   */
  constructor(driftPpm: number, graceMs: number) {
    this.#graceMs = graceMs;
    this.#slowest = 1 - (2 * driftPpm) / 1_000_000;
  }

  readonly stepKinds = ["applied", "asked", "told"] as const;

  onStep(step: Step): void {
    if (step.kind === "applied") this.#break(step);
    else if (step.kind === "asked") this.#ask(step.call);
    else if (step.kind === "told") this.#tell(step.call);
  }

  /**
   * Breaks are tracked when applied, because the request may have been sent long before the grant.
   *
   * Allowed by locks.md: "LOCK.BREAK passes it to the next waiter by force."
   */
  #break({ entry, nowMs, machine }: Extract<Step, { kind: "applied" }>): void {
    for (const operation of entry.operations) {
      if (operation.kind !== "lock-break") continue;
      const { key, token } = operation;
      if (token === undefined || (machine.level ?? Infinity) < FEATURES.breakOneHold) {
        this.#holds.delete(key);
        this.#brokenMs.set(key, nowMs);
        continue;
      }
      // Operators name only tokens that a client has received.
      const owner = this.#owners.get(`${key} ${token}`) ?? "";
      this.#letGo(key, owner);
      this.#brokenMs.set(`${key} ${owner}`, nowMs);
    }
  }

  #ask(call: LockCall): void {
    const { ask, invokedMs } = call;
    const claim = claimOf(call);
    if (claim !== null) {
      for (const key of keysOfClaim(claim)) {
        const own = this.#askedBy(key, claim.owner);
        const endless = claim.ttlMs === 0;
        if (!endless) own.untilMs = Math.min(own.untilMs, this.#endMs(invokedMs, claim.ttlMs));
        own.bound ||= claim.bind;
        own.calls += 1;
        // An existing leased hold may now become bound, and end with this connection.
        if (own.bound) this.#letGo(key, claim.owner);
        const hold = this.#holdOf(key, claim.owner);
        // During an upgrade, the shared hold keeps its lease until the client receives the reply.
        if (hold === undefined || (hold.mode === "shared" && claim.mode === "exclusive")) continue;
        hold.untilMs = Math.min(hold.untilMs, own.untilMs);
        hold.mode = claim.mode;
      }
    } else if (ask.kind === "operation") {
      const { operation } = ask;
      if (operation.kind === "lock-release") {
        this.#letGo(operation.key, operation.owner);
      } else if (operation.kind === "lock-renew") {
        const hold = this.#holdOf(operation.key, operation.owner);
        if (hold === undefined) return;
        hold.untilMs = Math.min(hold.untilMs, this.#endMs(invokedMs, operation.ttlMs));
      }
    }
  }

  #tell(call: LockCall): void {
    const claim = claimOf(call);
    if (claim === null) return;
    for (const { key, token } of grantsOf(call)) {
      const own = this.#askedBy(key, claim.owner);
      this.#owners.set(`${key} ${token}`, claim.owner);
      this.#judgeToken(call, { key, owner: claim.owner, token: BigInt(token) }, own);
      // Allowed by locks.md: "Use BIND on all attempts or on none"
      if (own.bound && !claim.bind) continue;
      const sessionMs = claim.bind ? this.#endMs(call.returnedMs, this.#graceMs) : Infinity;
      const untilMs = Math.min(own.untilMs, sessionMs);
      if (untilMs <= call.returnedMs) continue;
      // The lock may have been broken while the reply was in flight.
      const breaks = [key, `${key} ${claim.owner}`].map((name) => this.#brokenMs.get(name));
      if (breaks.some((atMs = -Infinity) => atMs >= call.invokedMs)) continue;
      const { owner, mode, permits } = claim;
      const hold: Hold = { owner, mode, permits, untilMs };
      this.#judge(call, key, hold);
      this.#letGo(key, owner);
      this.#holds.set(key, [...(this.#holds.get(key) ?? []), hold]);
    }
  }

  #judge(call: LockCall, key: string, hold: Hold): void {
    const others = (this.#holds.get(key) ?? []).filter(
      ({ owner, untilMs }) => owner !== hold.owner && untilMs > call.returnedMs,
    );
    const clash = others.find(({ mode }) => mode !== hold.mode || mode === "exclusive");
    if (clash !== undefined) {
      throw new Violation(
        this.name,
        `${hold.owner} is told it has ${key} ${hold.mode}, which ${clash.owner} holds ${clash.mode} for ${(clash.untilMs - call.returnedMs).toFixed(1)} ms more`,
      );
    }
    const limit = fixedLimit(key);
    if (hold.mode !== "permits" || limit === 0) return;
    const used = others.reduce((sum, { permits }) => sum + permits, hold.permits);
    if (used > limit) {
      throw new Violation(this.name, `${used} permits of ${limit} of ${key} are held`);
    }
  }

  #judgeToken(
    call: LockCall,
    grant: { readonly key: string; readonly owner: string; readonly token: bigint },
    own: Asked,
  ): void {
    const { key, owner, token } = grant;
    const told = this.#told.get(key) ?? [];
    this.#told.set(key, told);
    // A repeated request returns the existing token.
    const before = own.calls > 1 ? undefined : told.findLast(({ atMs }) => atMs < call.invokedMs);
    if (before !== undefined && before.owner !== owner && token <= before.token) {
      throw new Violation(
        this.name,
        `the token of ${key} goes from ${before.token} of ${before.owner} to ${token} of ${owner}`,
      );
    }
    const last = told.at(-1);
    if (last === undefined || token > last.token) {
      told.push({ atMs: call.returnedMs, token, owner });
    }
  }

  #askedBy(key: string, owner: string): Asked {
    const name = `${key} ${owner}`;
    const known = this.#asked.get(name);
    if (known !== undefined) return known;
    const asked: Asked = { untilMs: Infinity, bound: false, calls: 0 };
    this.#asked.set(name, asked);
    return asked;
  }

  #holdOf(key: string, owner: string): Hold | undefined {
    return this.#holds.get(key)?.find((hold) => hold.owner === owner);
  }

  #letGo(key: string, owner: string): void {
    const holds = this.#holds.get(key);
    if (holds === undefined) return;
    this.#holds.set(
      key,
      holds.filter((hold) => hold.owner !== owner),
    );
  }

  #endMs(fromMs: number, ttlMs: number): number {
    return fromMs + ttlMs * this.#slowest - 1;
  }
}
