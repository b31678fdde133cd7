/** Detects which ACL users have changed since the previous check, using this node's copy of group 0. */
import type { UserRecord } from "../machine/users.ts";

/** The machine of group 0, which keeps the users. */
export interface UserSource {
  readonly recordChanges: number;
  user(name: string): UserRecord | null;
  userNames(): readonly string[];
}

const NONE: readonly string[] = [];

export class UserWatch {
  readonly #source: () => UserSource;
  #seen: UserSource | null = null;
  #changes = 0;
  #records = new Map<string, UserRecord>();

  /** The user that counts as if nobody had ever changed it; null for none. */
  readonly #rescued: string | null;

  /** The source may become another one: a snapshot brings a new machine. */
  constructor(source: () => UserSource, rescued: string | null = null) {
    this.#source = source;
    this.#rescued = rescued;
  }

  user(name: string): UserRecord | null {
    return name === this.#rescued ? null : this.#source().user(name);
  }

  /** The names of users that are others than at the last call, or gone. Costs next to nothing where there are none. */
  takeChanged(): readonly string[] {
    const source = this.#source();
    if (source === this.#seen && source.recordChanges === this.#changes) return NONE;
    this.#seen = source;
    this.#changes = source.recordChanges;
    const before = this.#records;
    this.#records = new Map();
    const changed: string[] = [];
    for (const name of source.userNames()) {
      const record = source.user(name);
      if (record === null) continue;
      this.#records.set(name, record);
      if (before.get(name) !== record) changed.push(name);
      before.delete(name);
    }
    return [...changed, ...before.keys()];
  }
}
