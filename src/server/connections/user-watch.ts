/** Detects which ACL users have changed since the previous check, using this node's copy of group 0. */
import type { UsersState } from "../../commands/access/unconfirmed-users.ts";
import type { Catalog } from "../../group/catalog.ts";
import type { EventSource } from "../../group/subscriptions.ts";
import type { UserRecord } from "../../machine/access/users.ts";

type UserSource = Pick<Catalog, "user" | "userNames">;

const NONE: readonly string[] = [];

export class UserWatch {
  readonly #source: UserSource;
  #isStale = true;
  /** Returns the reason why the users may be outdated. Null once they are confirmed. */
  #doubt: (() => UsersState) | null = null;
  #records = new Map<string, UserRecord>();

  /** The user whose record is ignored because of `--rescue-default-user`, or null. */
  readonly #rescued: string | null;

  constructor(source: UserSource, events: EventSource, rescued: string | null = null) {
    this.#source = source;
    this.#rescued = rescued;
    events.subscribe({ kinds: ["record", "gap"], group: 0, stage: "invalidate" }, () => {
      this.#isStale = true;
    });
  }

  user(name: string): UserRecord | null {
    return name === this.#rescued ? null : this.#source.user(name);
  }

  /** Marks the users as possibly outdated, until {@link confirm} is called. */
  doubt(reason: () => UsersState): void {
    this.#doubt = reason;
  }

  confirm(): void {
    this.#doubt = null;
  }

  /**
   * Returns whether a user's permissions can be trusted yet. With `--rescue-default-user`, the default user does not
   * depend on stored records, so it is never restricted.
   */
  stateFor(name: string): UsersState {
    return this.#doubt === null || name === this.#rescued ? "confirmed" : this.#doubt();
  }

  /** Returns the users that were changed or deleted since the last call. Very cheap if nothing has changed. */
  takeChanged(): readonly string[] {
    const source = this.#source;
    if (!this.#isStale) return NONE;
    this.#isStale = false;
    const before = this.#records;
    this.#records = new Map();
    const changed: string[] = [];
    for (const name of source.userNames()) {
      const record = source.user(name);
      if (record === null) continue;
      this.#records.set(name, record);
      if (!hasSameFields(before.get(name), record)) changed.push(name);
      before.delete(name);
    }
    return [...changed, ...before.keys()];
  }
}

/** Compares contents, because reloading the group's state creates new objects for unchanged records too. */
function hasSameFields(before: UserRecord | undefined, after: UserRecord): boolean {
  if (before === after) return true;
  if (before?.size !== after.size) return false;
  return [...after].every(([field, value]) => before.get(field) === value);
}
