/**
 * Decides which string keys are *plain*: written without any condition, as a session or a cache entry is. The name of
 * such a key may be a secret, so the history leaves out its holds. In every other respect it is a lock.
 */
import { NameSet } from "../../base/collections/name-map.ts";
import { FEATURES } from "../feature-level.ts";
import { isLock } from "../locks/lock-facts.ts";
import { isRedlockDatabase } from "../namespace.ts";
import type { Item } from "./item.ts";

type Name = Pick<Item, "db" | "key">;

const NO_NAMES: readonly Name[] = [];

/** This many names are compared one by one. */
const FEW_NAMES = 8;

export class PlainKeys {
  readonly #host: { readonly level: number };
  readonly #watched = new CheckedNames();
  readonly #read = new CheckedNames();

  constructor(host: { readonly level: number }) {
    this.#host = host;
  }

  /** Call this with the watched keys before a transaction, and without keys after it. */
  setWatched(names: readonly Name[] = NO_NAMES): void {
    this.#watched.clear();
    for (const { db, key } of names) this.#watched.add(db, key);
  }

  /** Notes that the running script has read a key, so that its writes of that key may be conditional. */
  noteRead(db: number, key: string): void {
    this.#read.add(db, key);
  }

  scriptEnded(): void {
    this.#read.clear();
  }

  /** True if a write makes the key plain. `old` is its current item. A lock that is overwritten passes on its kind. */
  isPlainWrite(name: Name, old: Item | null, isConditional = false): boolean {
    if (this.#host.level < FEATURES.plainSetsUnrecorded || isRedlockDatabase(name.db)) return false;
    if (old !== null && isLock(old)) return old.isPlain;
    return !isConditional && !this.isChecked(name);
  }

  /** True if the running transaction watches the key, or the running script has read it. */
  isChecked(name: Name): boolean {
    return this.#watched.has(name) || this.#read.has(name);
  }
}

/** Most scripts read a key and set none, so the names are hashed only when many are searched. */
class CheckedNames {
  #pending: (number | string)[] = [];
  #names: NameSet | null = null;

  add(db: number, key: string): void {
    this.#pending.push(db, key);
  }

  has({ db, key }: Name): boolean {
    const pending = this.#pending;
    if (pending.length <= 2 * FEW_NAMES && this.#names === null) {
      for (let at = 0; at < pending.length; at += 2)
        if (pending[at] === db && pending[at + 1] === key) return true;
      return false;
    }
    const names = (this.#names ??= new NameSet());
    for (let at = 0; at < pending.length; at += 2) names.add(`${pending[at]} ${pending[at + 1]}`);
    this.#pending = [];
    return names.has(`${db} ${key}`);
  }

  clear(): void {
    if (this.#pending.length > 0) this.#pending = [];
    this.#names = null;
  }
}
