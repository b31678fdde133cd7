/**
 * Describes how lock libraries store holders in a hash or a sorted set. The state machine issues tokens by these rules,
 * so changing one needs a feature level.
 */
import type { Millis } from "../../../base/ids.ts";
import { Hash } from "../../keyspace/hash.ts";
import { SortedSet } from "../../keyspace/sorted-set.ts";
import type { Content } from "../../keyspace/value-type.ts";
import type { CollectionHold } from "./collection-hold.ts";

/** An owner's hold, as far as the value itself describes it. */
export interface Claim {
  readonly mode: CollectionHold["mode"];
  /** The number of reentrant acquisitions. */
  readonly holds: number;
  readonly permits: number;
  /** How long before the key's deadline the owner's lease ends. Null if the owner has no lease of its own. */
  readonly earlierMs: Millis | null;
  /** The deadline of a field, or 0 if it has none. Set only for a hash with field TTLs, where it replaces `earlierMs`. */
  readonly deadlineMs?: Millis;
}

export interface Layout {
  elements(): Iterable<string>;
  /** False if the element shows that the value is ordinary data. */
  accepts(element: string): boolean;
  /** Returns the owner that a field or member names, or null if it describes the whole lock. */
  ownerOf(element: string): string | null;
  /** Returns the owner's hold as the value describes it, or null if it has none. `before` is its previous hold. */
  claimOf(owner: string, before?: CollectionHold): Claim | null;
}

/** Returns the rules for reading holders from this value, or null for the types that are never locks. */
export function layoutOf(content: Content): Layout | null {
  if (content instanceof Hash) {
    return content.leases === null ? new HashLayout(content.fields) : new LeasedHashLayout(content);
  }
  return content instanceof SortedSet ? new SortedSetLayout(content) : null;
}

/**
 * A hash in which a field has had a TTL, such as Huey's. A field becomes a holder when it gets a TTL, and remains one
 * after HPERSIST. The other fields are data. Holders are shared, because they do not exclude other fields.
 */
class LeasedHashLayout implements Layout {
  readonly #hash: Hash;

  constructor(hash: Hash) {
    this.#hash = hash;
  }

  elements(): Iterable<string> {
    return this.#hash.leases?.all.keys() ?? [];
  }

  accepts(): boolean {
    return true;
  }

  ownerOf(field: string): string {
    return field;
  }

  claimOf(field: string, before?: CollectionHold): Claim | null {
    const deadlineMs = this.#hash.deadlineOf(field);
    const isHolder = before === undefined ? deadlineMs !== 0 : this.#hash.fields.has(field);
    return isHolder ? { mode: "shared", holds: 1, permits: 1, earlierMs: null, deadlineMs } : null;
  }
}

const INTEGER = /^-?\d{1,15}$/;
const WRITE_SUFFIX = ":write";

/**
 * Redisson: each field is an owner, and its value is the hold count. A read-write lock also has the field `mode`, and
 * its writer's field ends in `:write`. A writer that takes the read lock too has two fields, but is one holder.
 */
class HashLayout implements Layout {
  readonly #fields: ReadonlyMap<string, string>;
  readonly #isReadWrite: boolean;

  constructor(fields: ReadonlyMap<string, string>) {
    const mode = fields.get("mode");
    this.#fields = fields;
    this.#isReadWrite = mode === "read" || mode === "write";
  }

  elements(): Iterable<string> {
    return this.#fields.keys();
  }

  accepts(field: string): boolean {
    const value = this.#fields.get(field);
    return value === undefined || INTEGER.test(value) || (field === "mode" && this.#isReadWrite);
  }

  ownerOf(field: string): string | null {
    if (field === "mode") return null;
    const isWriter = this.#isReadWrite && field.endsWith(WRITE_SUFFIX);
    return isWriter ? field.slice(0, -WRITE_SUFFIX.length) : field;
  }

  claimOf(owner: string, before?: CollectionHold): Claim | null {
    const writes = this.#isReadWrite ? this.#count(owner + WRITE_SUFFIX) : 0;
    const holds = writes + (this.ownerOf(owner) === owner ? this.#count(owner) : 0);
    if (holds === 0) return null;
    // A holder stays shared when the other holders leave, because it has not upgraded.
    const isSole = !this.#isReadWrite && this.#fields.size === 1 && before?.mode !== "shared";
    const mode = writes > 0 || isSole ? "exclusive" : "shared";
    return { mode, holds, permits: 1, earlierMs: null };
  }

  #count(field: string): number {
    return Math.max(0, Number(this.#fields.get(field) ?? 0));
  }
}

const WRITE_MARKER = "__write__";

/** A permit of redis-semaphore's MultiSemaphore: the default identifier, which is a UUID, and an index. */
const PERMIT = /^([\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12})_\d+$/;

export function ownerOfMember(member: string): string {
  return PERMIT.exec(member)?.[1] ?? member;
}

/** Scores from this value up are taken as Unix times in milliseconds. It is a date in 2001. */
const TIMESTAMP_MIN = 1e12;

/**
 * Symfony Lock and redis-semaphore: each member is an owner. Symfony adds the member `__write__` while the lock is
 * exclusive. A score is the lease's end (Symfony) or start (redis-semaphore). In both cases the key expires with the
 * highest score, so the distance from that score gives a member's own deadline.
 */
class SortedSetLayout implements Layout {
  readonly #set: SortedSet;

  constructor(set: SortedSet) {
    this.#set = set;
  }

  elements(): Iterable<string> {
    return this.#set.sorted.slice().map(({ member }) => member);
  }

  accepts(): boolean {
    return true;
  }

  ownerOf(member: string): string | null {
    return member === WRITE_MARKER ? null : ownerOfMember(member);
  }

  claimOf(owner: string): Claim | null {
    const set = this.#set;
    const isMember = set.scoreOf(owner) !== null && this.ownerOf(owner) === owner;
    const first = isMember ? owner : `${owner}_0`;
    const score = set.scoreOf(first);
    if (score === null || this.ownerOf(first) !== owner) return null;
    let permits = 1;
    if (!isMember) while (set.scoreOf(`${owner}_${permits}`) !== null) permits += 1;
    const highest = set.sorted.at(set.size - 1)?.score ?? score;
    const hasLease = score >= TIMESTAMP_MIN && Number.isSafeInteger(Math.ceil(highest));
    return {
      mode: set.size === 2 && set.scoreOf(WRITE_MARKER) !== null ? "exclusive" : "shared",
      holds: 1,
      permits,
      earlierMs: hasLease ? Math.floor(highest - score) : null,
    };
  }
}
