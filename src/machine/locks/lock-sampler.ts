/** Translates the changes of locks into samples. It only reads the state. */
import type { Millis } from "../../base/ids.ts";
import type { DenialKind, LockEventKind } from "../events.ts";
import type { Database } from "../keyspace/database.ts";
import type { Item } from "../keyspace/item.ts";
import { endsByShortening } from "../script/libraries/names.ts";
import { heldSinceMs, isLock, lockOf } from "./lock-facts.ts";
import type { Waiter } from "./lock-records.ts";
import { Place } from "./lock-records.ts";
import type { LockSamples, SampleKind } from "./lock-samples.ts";

interface Host {
  readonly nowMs: Millis;
  readonly client: string;
  readonly inScript: boolean;
  readonly plainKeys: { isChecked(name: Key): boolean };
  databaseIfInUse(db: number): Database | null;
}

interface Key {
  readonly db: number;
  readonly key: string;
}

/** Lock libraries pass their owner among the first arguments of a script, and few keys. */
const MISSED_NAMES_MAX = 8;

/** Redisson's write lock appends this to its owner. */
const WRITE_SUFFIX = ":write";

/** If a job's minimum hold is its whole lease, the write that ends it extends the lease by its own time in transit. */
const TRANSIT_MS_MAX: Millis = 1_000;

export class LockSampler {
  readonly samples: LockSamples;
  readonly #host: Host;
  /** True from a DEL of a string lock that nothing has checked until the sample of its release. */
  #isBareDelete = false;

  constructor(host: Host, samples: LockSamples) {
    this.#host = host;
    this.samples = samples;
  }

  /** Notes the grant, renewal or end of a hold. `deadlineMs` is 0 without a lease. */
  hold(
    kind: LockEventKind,
    { db, key }: Key,
    hold: { readonly sinceMs: Millis; readonly client?: string },
    deadlineMs: Millis,
    owner: string,
  ): void {
    if (kind === "revoked") return;
    const sample = this.samples.add(kind as SampleKind, db, key);
    sample.elapsedMs = this.#host.nowMs - hold.sinceMs;
    sample.spanMs = deadlineMs === 0 ? 0 : deadlineMs - hold.sinceMs;
    if (kind === "released") {
      sample.isOwnerChecked = !this.#isBareDelete;
      this.#isBareDelete = false;
    }
    if (kind !== "expired") return;
    sample.deadlineMs = deadlineMs;
    sample.owner = owner;
    sample.client = hold.client ?? "";
  }

  refused(key: Key, owner: string): void {
    this.#failed("refused", key, owner);
  }

  /** Call this after a SET without a condition. A script or WATCH may have checked one instead. */
  written(lengthBefore: number): void {
    const { samples } = this;
    if (samples.length === lengthBefore) return;
    const last = samples.at(samples.length - 1);
    if (last.kind === "acquired" && !this.#host.plainKeys.isChecked(last)) last.kind = "written";
  }

  /** Call this before a DEL removes `item`. A script names its owner instead, see {@link scriptEnded}. */
  deleting(db: number, key: string, item: Item | null): void {
    const { client, inScript, plainKeys } = this.#host;
    this.#isBareDelete =
      !inScript && item?.content === null && isLock(item) && !plainKeys.isChecked(item);
    if (inScript || client === "" || item?.client === client || item?.client === "") return;
    this.samples.add(item === null ? "deleted-absent" : "deleted-foreign", db, key).client = client;
  }

  /** Call this after a GETDEL, which takes a value such as a one-time code and releases no lock. */
  consumed(lengthBefore: number): void {
    const { samples } = this;
    if (this.#host.inScript || samples.length === lengthBefore) return;
    const first = samples.at(lengthBefore);
    if (first.kind === "released") first.kind = "consumed";
  }

  waited({ db, key }: Key, { arrivedMs }: Waiter): void {
    this.samples.add("waited", db, key).elapsedMs = this.#host.nowMs - arrivedMs;
  }

  /** A polling client's place also ends when it has only tried once, so that is no failed wait. */
  denied(kind: DenialKind, lock: Key, waiter: Waiter): void {
    if (waiter instanceof Place) return;
    const isSamePlace = (one: Waiter): boolean => one !== waiter && one.place === waiter.place;
    // The wait goes on if the owner has repeated its request.
    if (kind === "cancelled" && waiter.lock.queue?.of(waiter.owner).some(isSamePlace)) return;
    if (kind !== "cancelled") this.#failed(kind === "rejected" ? "refused" : kind, lock, "");
    this.waited(lock, waiter);
  }

  /** Call this before the deadline of a lock changes, and possibly its value. */
  leaseChanging(item: Item, beforeMs: Millis, afterMs: Millis, value = item.value): void {
    if (afterMs === 0 || beforeMs === 0 || afterMs > beforeMs + TRANSIT_MS_MAX) return;
    if (afterMs >= beforeMs && !endsByShortening(item.value)) return;
    // A rate limiter's script rewrites its state with any TTL.
    if (value !== item.value && this.#host.inScript) return;
    const sample = this.samples.add("shortened", item.db, item.key);
    sample.elapsedMs = this.#host.nowMs - item.sinceMs;
    sample.spanMs = afterMs - item.sinceMs;
    sample.deadlineMs = afterMs;
  }

  /** Notes a release or renewal that had no effect. Any of `names` may be its owner. */
  missed(db: number, key: string, names: readonly string[]): void {
    const item = this.#host.databaseIfInUse(db)?.get(key) ?? null;
    // The scripts of a rate limiter, for example, pass the value with which their counter began.
    if (item !== null && !isLock(item)) return;
    for (const name of names.slice(0, MISSED_NAMES_MAX)) {
      const owner = name.endsWith(WRITE_SUFFIX) ? name.slice(0, -WRITE_SUFFIX.length) : name;
      const holders = item && (item.content?.holds ?? lockOf(item)?.sharedHolders);
      if (item?.value !== owner && holders?.has(owner) !== true)
        this.samples.add("missed", db, key).owner = owner;
    }
  }

  /** A script that has changed no lock and was refused none may be a late release or renewal. */
  scriptEnded(
    { db, keys, args }: { db: number; keys: readonly string[]; args: readonly string[] },
    lengthBefore: number,
  ): void {
    if (this.samples.hasOutcomeSince(lengthBefore)) return;
    for (const key of keys.slice(0, MISSED_NAMES_MAX)) this.missed(db, key, args);
  }

  #failed(kind: SampleKind, { db, key }: Key, owner: string): void {
    const item = this.#host.databaseIfInUse(db)?.get(key);
    const sample = this.samples.add(kind, db, key);
    sample.owner = item?.value === owner ? "" : owner;
    sample.elapsedMs = item === undefined ? 0 : this.#host.nowMs - heldSinceMs(item);
    sample.deadlineMs = item?.deadlineMs ?? 0;
  }
}
