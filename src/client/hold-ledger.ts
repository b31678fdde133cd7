/**
 * Tracks this client's hold count and pending requests for each key and owner.
 *
 * The server reports an owner's hold count, but not which requests contributed to it. When a reply is lost,
 * the client compares the server's count with its own to learn whether the request took effect. The
 * comparison is valid only while the owner has no other pending request for the key; see {@link
 * HoldLedger.alone}.
 */
import { unlessAborted } from "./clock.ts";

/** One hold of one key. */
export interface Hold {
  readonly owner: string;
  readonly key: string;
  /** The token that it was lost with; null while it is counted on. */
  lostToken: bigint | null;
}

interface Account {
  readonly holds: Set<Hold>;
  /** Requests that may change how often the cluster counts it, until their effect is noted here. */
  asking: number;
  /** Those of them of which nothing is on its way: they want to know what they have come to. */
  doubtful: number;
  /** Rises with each change of these two. */
  changes: number;
  /** Those that ask for nothing yet, see {@link HoldLedger.pass}. */
  held: number;
  /** True when somebody is {@link HoldLedger.alone} with it. */
  isTaken: boolean;
}

export class HoldLedger {
  readonly #accounts = new Map<string, Account>();
  /** Look whether their turn has come. */
  readonly #waiting = new Set<() => void>();

  /** How often it is held, with those lost holds of the grant with this token that nobody released yet. */
  count(owner: string, key: string, token: bigint | null = null): number {
    let count = 0;
    for (const { lostToken } of this.#accounts.get(id(owner, key))?.holds ?? []) {
      if (lostToken === null || lostToken === token) count += 1;
    }
    return count;
  }

  add(owner: string, key: string): Hold {
    const hold = { owner, key, lostToken: null };
    this.#account(owner, key).holds.add(hold);
    return hold;
  }

  /** Does nothing for one that was removed before. */
  remove(hold: Hold): void {
    this.#accounts.get(id(hold.owner, hold.key))?.holds.delete(hold);
    this.#tidy(hold.owner, hold.key);
  }

  /**
   * A request that may change how often the owner holds the keys begins. It ends with the call of what
   * this returns, in one step with the change of the ledger that it leads to.
   */
  ask(owner: string, keys: readonly string[]): () => void {
    for (const key of keys) this.#change(owner, key, { asking: 1 });
    return () => {
      for (const key of keys) this.#change(owner, key, { asking: -1 });
    };
  }

  /** A request that has begun by {@link ask} is without an answer, until what this returns is called. */
  doubt(owner: string, key: string): () => void {
    this.#change(owner, key, { doubtful: 1 });
    return () => this.#change(owner, key, { doubtful: -1 });
  }

  /** For a request in {@link doubt}: the function is true when no other request was on its way since now. */
  look(owner: string, key: string): () => boolean {
    const account = this.#account(owner, key);
    const { changes } = account;
    return () => account.asking - account.held === account.doubtful && account.changes === changes;
  }

  /**
   * Waits until no request of the owner for any of the keys is on its way. New ones wait in
   * {@link pass} until the function that this gives is called.
   */
  async alone(owner: string, keys: readonly string[]): Promise<() => void> {
    await this.#turn(() => {
      const accounts = keys.map((key) => this.#account(owner, key));
      const isFree = accounts.every(({ isTaken, asking, held }) => !isTaken && asking <= held);
      for (const account of accounts) account.isTaken ||= isFree;
      return isFree;
    });
    return () => {
      for (const key of keys) {
        this.#account(owner, key).isTaken = false;
        this.#tidy(owner, key);
      }
      this.#goOn();
    };
  }

  /** True when somebody is {@link alone} with one of the keys. */
  isTaken(owner: string, keys: readonly string[]): boolean {
    return keys.some((key) => this.#accounts.get(id(owner, key))?.isTaken === true);
  }

  /**
   * A request that has begun by {@link ask} waits here before it is sent, until nobody is {@link alone}
   * with one of the keys. Rejects with the reason of `signal`.
   */
  async pass(owner: string, keys: readonly string[], signal: AbortSignal): Promise<void> {
    const accounts = keys.map((key) => this.#account(owner, key));
    for (const account of accounts) account.held += 1;
    const leave = (): true => {
      for (const account of accounts.splice(0)) account.held -= 1;
      return true;
    };
    await this.#turn(() => !this.isTaken(owner, keys) && leave(), signal).finally(leave);
  }

  /** Settles when `take` has said yes: it is asked at each change, and takes its turn in that step. */
  async #turn(take: () => boolean, signal?: AbortSignal): Promise<void> {
    if (take()) return;
    let look = (): void => undefined;
    const taken = new Promise<void>((resolve) => {
      look = () => {
        if (!take()) return;
        this.#waiting.delete(look);
        resolve();
      };
      this.#waiting.add(look);
    });
    await unlessAborted(taken, signal).finally(() => this.#waiting.delete(look));
  }

  #goOn(): void {
    for (const look of [...this.#waiting]) look();
  }

  #change(owner: string, key: string, { asking = 0, doubtful = 0 }): void {
    const account = this.#account(owner, key);
    account.asking += asking;
    account.doubtful += doubtful;
    account.changes += 1;
    this.#tidy(owner, key);
    if (asking < 0) this.#goOn();
  }

  #account(owner: string, key: string): Account {
    const known = this.#accounts.get(id(owner, key));
    if (known !== undefined) return known;
    const counts = { asking: 0, doubtful: 0, changes: 0, held: 0 };
    const account = { holds: new Set<Hold>(), ...counts, isTaken: false };
    this.#accounts.set(id(owner, key), account);
    return account;
  }

  #tidy(owner: string, key: string): void {
    const account = this.#accounts.get(id(owner, key));
    if (account === undefined || account.holds.size > 0 || account.isTaken) return;
    if (account.asking === 0 && account.doubtful === 0) this.#accounts.delete(id(owner, key));
  }
}

/** No two pairs have the same. */
function id(owner: string, key: string): string {
  return `${owner.length}:${owner}${key}`;
}
