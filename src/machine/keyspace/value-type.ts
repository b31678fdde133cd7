/**
 * The interface of non-string data types.
 *
 * A data type is a class that implements {@link Content} and is listed in `value-decoder.ts`. Its commands
 * modify it through `content-commands.ts`.
 */
import type { NotificationClass } from "../events.ts";
import type { CollectionHolds } from "../locks/libraries/collection-hold.ts";
import type { FieldLeases } from "./field-leases.ts";

export interface Content {
  /** The type's name, as listed in `value-decoder.ts` and returned by TYPE. */
  readonly type: string;
  readonly eventKind: NotificationClass;
  /** The number of elements. A key is deleted when this reaches zero. */
  readonly size: number;
  /** The size counted against the value and memory limits. It must be the same on every replica. */
  readonly bytes: number;
  /** The reply to OBJECT ENCODING. */
  readonly encoding: string;
  /** The holders if the value is a lock, and otherwise null. Absent for the types that are never locks. */
  holds?: CollectionHolds | null;
  /** The TTLs of a hash's fields. Null until a field gets one, and absent for the other types. */
  readonly leases?: FieldLeases | null;
  /** Returns the whole value as strings, for checkpoints and digests. */
  texts(): readonly string[];
  /** Returns an independent copy, without holders. */
  copy(): Content;
}

/** A completed change to a value, with the function that undoes it. */
export interface ContentChange {
  /** The change in size, in bytes. */
  readonly growth: number;
  readonly undo: () => void;
  /** The field or member that changed, for the types that can be locks. */
  readonly element?: string;
  /** The old and the new value of a hash field, where null means that it is absent. */
  readonly before?: string | null;
  readonly after?: string | null;
  /** Set if the change ends the hold of a field in a hash with {@link Content.leases}. */
  readonly ending?: "released" | "expired" | "broken" | undefined;
  /** True if the change has created {@link Content.leases}, so that other rules now determine the holders. */
  readonly isFirstLease?: boolean;
  /** True if the change has given a TTL to a field that had none. */
  readonly isNewLease?: boolean;
  /** True for a push that may return a semaphore's permit, see `WriteLimits.admitsPermit`. */
  readonly isPermit?: boolean;
}
