/**
 * Interns the client identities that the keys of one database refer to. The keys of one client share a string, which
 * counts against the memory limits once and is dropped with the last key.
 *
 * The table is derived from the keys and has no rows of its own, so checkpoints, snapshots and slot moves need not know
 * about it.
 */
import { present } from "../../base/assert.ts";
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import { KeyMap } from "../../base/collections/key-map.ts";
import { CLIENT_OVERHEAD_BYTES } from "../../base/limits.ts";

interface Interned {
  readonly identity: ClientIdentity;
  references: number;
}

/** Receives the changes in memory usage. */
interface Account {
  addBytes(bytes: number): void;
}

export class ClientTable {
  readonly #interned = new KeyMap<Interned>();
  readonly #account: Account;

  constructor(account: Account) {
    this.#account = account;
  }

  /** Returns the bytes that {@link retain} would add. */
  growthOf(identity: ClientIdentity): number {
    return identity === "" || this.#interned.get(identity) !== undefined ? 0 : bytesOf(identity);
  }

  /** Counts a reference to an identity. Returns the shared string, which the caller must store instead of its own. */
  retain(identity: ClientIdentity): ClientIdentity {
    if (identity === "") return "";
    const known = this.#interned.get(identity);
    if (known !== undefined) {
      known.references += 1;
      return known.identity;
    }
    this.#interned.add(identity, { identity, references: 1 });
    this.#account.addBytes(bytesOf(identity));
    return identity;
  }

  /** Undoes one {@link retain}. */
  release(identity: ClientIdentity): void {
    if (identity === "") return;
    const known = present(this.#interned.get(identity), "a released identity was retained");
    known.references -= 1;
    if (known.references > 0) return;
    this.#interned.remove(identity);
    this.#account.addBytes(-bytesOf(identity));
  }
}

function bytesOf(identity: ClientIdentity): number {
  return CLIENT_OVERHEAD_BYTES + identity.length;
}
