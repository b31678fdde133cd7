/**
 * Orders the acquisitions of one owner and key. Request numbers order only the attempts of one acquisition, and an
 * owner that asks again receives its existing grant. A new request therefore waits until the owner's earlier releases
 * and withdrawals are confirmed, because they could otherwise free its lock.
 */
import { within, type Clock } from "../clock.ts";
import { quoted, UnavailableError } from "../errors.ts";
import { unlessAborted } from "../signals.ts";

/** The part of an acquisition that the ledger needs. */
interface Acquisition {
  readonly owner: string;
  readonly keys: readonly string[];
  /** The token of the shared hold that an upgrade has suspended, or null. */
  readonly suspendedToken: bigint | null;
  /** Returns the key's fencing token, or null while a pending request may have received an unknown token. */
  knownToken(key: string): bigint | null;
}

const DONE = Promise.resolve();

export class OwnerLedger {
  readonly #clock: Clock;
  readonly #timeoutMs: number;
  /** The acquisitions that hold or have requested a lock, by owner and key. */
  readonly #users = new Map<string, Set<Acquisition>>();
  /** The last pending cleanup, by owner and key. These promises never reject. */
  readonly #cleanups = new Map<string, Promise<void>>();

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** Waits for the owner's cleanups, for at most `timeoutMs`, and then records the acquisition. */
  async enter(acquisition: Acquisition, signal: AbortSignal): Promise<void> {
    const clock = this.#clock;
    const ids = idsOf(acquisition);
    const endMs = clock.nowMs() + this.#timeoutMs;
    const said = "the owner's previous request has not been released or withdrawn yet";
    const timeout = () => new UnavailableError(`acquiring ${quoted(acquisition.keys)}`, { said });
    while (ids.some((id) => this.#cleanups.has(id))) {
      const done = unlessAborted(this.#pending(ids), signal);
      await within(clock, done, endMs - clock.nowMs(), timeout);
    }
    signal.throwIfAborted();
    for (const id of ids) this.#users.set(id, (this.#users.get(id) ?? new Set()).add(acquisition));
  }

  leave(acquisition: Acquisition): void {
    for (const id of idsOf(acquisition)) {
      const users = this.#users.get(id);
      if (users?.delete(acquisition) === true && users.size === 0) this.#users.delete(id);
    }
  }

  users(owner: string, key: string): readonly Acquisition[] {
    return [...(this.#users.get(idOf(owner, key)) ?? [])];
  }

  /** True if another acquisition of the same owner holds or has requested the key. */
  isShared(acquisition: Acquisition, key: string): boolean {
    return this.users(acquisition.owner, key).some((user) => user !== acquisition);
  }

  /** True if every acquisition of the owner and key is known to use only newer holds than the one with `token`. */
  isSuperseded(owner: string, key: string, token: bigint): boolean {
    return this.users(owner, key).every(
      (user) => token < (user.suspendedToken ?? user.knownToken(key) ?? 0n),
    );
  }

  /** Runs `task` after the owner's earlier cleanups of these keys, and before its later requests for them. */
  cleanUp<T>(acquisition: Acquisition, task: () => Promise<T>): Promise<T> {
    const ids = idsOf(acquisition);
    const result = this.#pending(ids).then(task);
    const forget = (): void => {
      for (const id of ids) if (this.#cleanups.get(id) === done) this.#cleanups.delete(id);
    };
    const done = result.then(forget, forget);
    for (const id of ids) this.#cleanups.set(id, done);
    return result;
  }

  /** Resolves when no cleanup is pending. */
  async idle(): Promise<void> {
    while (this.#cleanups.size > 0) await Promise.all(this.#cleanups.values());
  }

  #pending(ids: readonly string[]): Promise<unknown> {
    const cleanups = ids.map((id) => this.#cleanups.get(id) ?? DONE);
    return cleanups.length === 1 ? (cleanups[0] ?? DONE) : Promise.all(cleanups);
  }
}

function idsOf({ owner, keys }: Acquisition): readonly string[] {
  return keys.map((key) => idOf(owner, key));
}

function idOf(owner: string, key: string): string {
  return `${owner.length}:${owner}${key}`;
}
