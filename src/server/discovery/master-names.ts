/**
 * Remembers the master names that Sentinel clients have requested from this node.
 *
 * All names refer to the same master, but clients such as Jedis follow `+switch-master` only if it carries
 * their name.
 */
import { SENTINEL_NAME_BYTES_MAX, SENTINEL_NAMES_MAX } from "../../base/limits.ts";
import type { PubSub, Recipients } from "../messages/pubsub.ts";

export class MasterNames {
  /** By database, because a tenant must not learn the names of others. Least recently used first. */
  readonly #names = new Map<number, Set<string>>();
  #count = 0;

  /** Records a name. When the table is full, the database with the most names loses its oldest. */
  remember(db: number, name: string): void {
    // The fields of the message are separated by spaces, so a name with spaces could forge an address.
    if (name.length > SENTINEL_NAME_BYTES_MAX || !/^[!-~\x80-\xFF]+$/.test(name)) return;
    const names = this.#names.get(db) ?? new Set();
    this.#names.set(db, names);
    if (!names.delete(name)) this.#count += 1;
    // The copy does not keep the request that the name was sliced from in memory.
    names.add(Buffer.from(name, "latin1").toString("latin1"));
    if (this.#count > SENTINEL_NAMES_MAX) this.#evict();
  }

  *[Symbol.iterator](): Iterator<{ readonly db: number; readonly name: string }> {
    for (const [db, names] of this.#names) for (const name of names) yield { db, name };
  }

  #evict(): void {
    const [db, names] = [...this.#names].reduce((most, next) =>
      next[1].size > most[1].size ? next : most,
    );
    const [oldest = ""] = names;
    names.delete(oldest);
    if (names.size === 0) this.#names.delete(db);
    this.#count -= 1;
  }
}

/** Publishes `+switch-master` under the configured name to everyone, and under each other name to those who use it. */
export function announceSwitch(
  pubsub: Pick<PubSub, "announce">,
  names: { readonly configured: string; readonly asked: MasterNames },
  addresses: string,
  sessions?: Recipients["sessions"],
): void {
  pubsub.announce("+switch-master", `${names.configured} ${addresses}`, { sessions });
  for (const { db, name } of names.asked) {
    if (name !== names.configured)
      pubsub.announce("+switch-master", `${name} ${addresses}`, { db, sessions });
  }
}
