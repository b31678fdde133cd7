/**
 * Stores the receipts of one group. A receipt ends when its stream releases it, when it expires, or when the memory for
 * receipts is full. The last two raise the horizon of its user [S1]. A receipt with an undelivered element is never
 * evicted, and has a limit of its own (`kept-elements.ts`). So have the large replies of other writes, which are dropped
 * without their receipts.
 */
import { assert } from "../../base/assert.ts";
import type { CommandName } from "../../base/identity/command-name.ts";
import type { Millis, WallMillis } from "../../base/ids.ts";
import {
  EXPIRED_PER_ENTRY_MAX,
  RECEIPT_KEPT_MS,
  RECEIPT_LARGE_REPLIES_BYTES_MAX,
  RECEIPTS_BYTES_MAX,
  RECEIPTS_MEMORY_SHARE,
} from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { databaseOfSlot } from "../../base/slots/key-slots.ts";
import type { Documents } from "../checkpoint/documents.ts";
import type { Entry } from "../entry.ts";
import { FEATURES } from "../feature-level.ts";
import type { KeptElements } from "../locks/pops/kept-elements.ts";
import { RowList } from "../keyspace/row-list.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import { Horizons } from "./horizons.ts";
import { MARK_BYTES } from "./key-marks.ts";
import type { CommandId, Receipt, ReceiptContents, ReceiptRow, WaitReceipt } from "./receipt.ts";
import {
  hasWaiter,
  holdsElement,
  isWaitReceipt,
  largeReplyBytes,
  markOfReceipt,
  receiptBytes,
  storableWaitReply,
  toReceiptRow,
} from "./receipt.ts";
import type { Copy, WaitRecord } from "./wait-record.ts";
import { idOfCopy } from "./wait-record.ts";

/** A full table is reduced to this part of its limit, so that one pass over it makes room for many receipts. */
const KEPT_WHEN_FULL = 7 / 8;

class UserReceipts {
  /** By stream, in ascending order of offset. Do not rely on the order of the streams, which can differ between replicas. */
  readonly streams = new Map<string, Receipt[]>();
  bytes = 0;
  /** The part of {@link bytes} that receipts with an element have. */
  elementBytes = 0;
}

interface Host {
  readonly level: number;
  readonly documents: Documents;
  readonly keptElements: KeptElements;
  readonly limits: { readonly entryBytesMax: number };
}

const NONE: readonly Receipt[] = [];

export class ReceiptTable {
  readonly horizons: Horizons;
  /** Oldest first, except that receipts from another group count as new. */
  readonly all = new RowList<Receipt>();
  /** The leader's stamp clock in the current entry. */
  stampMs: WallMillis = 0;
  /** The receipts with an undelivered element, in an order that can differ between replicas. */
  readonly withElements = new Set<WaitReceipt>();
  readonly #host: Host;
  readonly #rows: RowLedger;
  readonly #keptMs: Millis;
  readonly #users = new Map<string, UserReceipts>();
  /** The receipts of named waits, by the ID of their origin and by that of their claimant. */
  readonly #byCopy = new Map<string, WaitReceipt>();
  /** The receipts with a large reply, in the order of their rows. */
  readonly #large = new Set<Receipt>();
  #largeBytes = 0;
  #bytes = 0;
  #elementBytes = 0;
  /** The next checkpoint writes the receipts with a higher row ID. */
  #cleanThrough = 0;
  #dirtySize = 0;
  #highestStampMs: WallMillis = 0;

  constructor(rows: RowLedger, host: Host, keptMs: Millis = RECEIPT_KEPT_MS) {
    this.#host = host;
    this.#keptMs = keptMs;
    this.#rows = rows;
    this.horizons = new Horizons(host.documents);
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** It can differ between replicas, so `apply` must not read it. */
  get highestStampMs(): WallMillis {
    return Math.max(this.#highestStampMs, this.horizons.highest);
  }

  get dirtySize(): number {
    return this.#dirtySize;
  }

  /** Returns the receipts of a stream, in ascending order of offset. */
  ofStream({ user, stream }: Omit<CommandId, "stamp">): readonly Receipt[] {
    return this.#users.get(user)?.streams.get(stream) ?? NONE;
  }

  /** Returns the receipts of a stream under all its logins, in an order that can differ between replicas. */
  ofAnyUser(stream: string): Receipt[] {
    const found: Receipt[] = [];
    for (const { streams } of this.#users.values())
      for (const receipt of streams.get(stream) ?? NONE) found.push(receipt);
    return found;
  }

  /** Call {@link limit} afterwards. */
  add(contents: ReceiptContents): void {
    this.#insert(this.#rows.take(), contents);
    this.#dirtySize += 1;
  }

  /** Returns the receipt of a command that has only one part. */
  find(id: Omit<CommandId, "stamp">): Receipt | undefined {
    const receipts = this.ofStream(id);
    const receipt = receipts[firstAfter(receipts, id.offset - 1)];
    return receipt?.offset === id.offset ? receipt : undefined;
  }

  /** Returns the receipt of the named wait whose origin or claimant is `copy`. */
  ofCopy(copy: Copy): WaitReceipt | undefined {
    return this.#byCopy.size === 0 ? undefined : this.#byCopy.get(idOfCopy(copy));
  }

  /** Like {@link add}, but replaces the receipts that have the same name. */
  put(contents: ReceiptContents): void {
    for (let old = this.find(contents); old !== undefined; old = this.find(contents))
      this.#takeOut(old);
    this.add(contents);
  }

  /** Replaces one receipt, and keeps any others that have its name. */
  replace(old: Receipt, contents: ReceiptContents): void {
    this.#takeOut(old);
    this.add(contents);
  }

  #takeOut(receipt: Receipt): void {
    const owner = this.#users.get(receipt.user) as UserReceipts;
    const receipts = owner.streams.get(receipt.stream) as Receipt[];
    receipts.splice(receipts.indexOf(receipt, firstAfter(receipts, receipt.offset - 1)), 1);
    this.#remove(owner, receipt);
    if (receipts.length === 0) this.#removeStream(owner, receipt);
  }

  /** Stores the result of a waiter, if it has a name. Returns the copy whose node must be notified. */
  waitEnded(
    waiter: Copy,
    end: Pick<WaitRecord, "state" | "endsMs"> & { readonly reply: Reply; readonly nowMs: Millis },
  ): Copy {
    const receipt = this.ofCopy(waiter);
    if (receipt === undefined) return waiter;
    const wait = { ...receipt.wait, state: end.state, endsMs: end.endsMs };
    const reply = storableWaitReply(end.reply, { kinds: receipt.kinds, level: this.#host.level });
    this.put({ ...receipt, ranMs: end.nowMs, reply, wait });
    return wait.claimant;
  }

  /** Drops the element of a pop whose agent has received it from `copy`. The receipt still rejects late copies. */
  elementDelivered(copy: Copy): void {
    const receipt = this.ofCopy(copy);
    if (receipt === undefined || !holdsElement(receipt)) return;
    this.put({ ...receipt, reply: undefined });
    this.limit(this.#host.limits.entryBytesMax);
  }

  /** Drops the earlier receipts that a command releases. */
  release({
    user,
    stream,
    offset,
    releaseAfter,
    releaseThrough,
  }: Omit<CommandName, "isResent">): void {
    const owner = this.#users.get(user);
    const receipts = owner?.streams.get(stream);
    if (owner === undefined || receipts === undefined) return;
    // In a pipeline, most commands release nothing.
    if ((receipts[0] as Receipt).offset > releaseThrough) return;
    const start = firstAfter(receipts, releaseAfter);
    const end = firstAfter(receipts, Math.min(releaseThrough, offset - 1));
    if (start >= end) return;
    for (let at = start; at < end; at += 1) this.#remove(owner, receipts[at] as Receipt);
    if (end === 1) receipts.shift();
    else receipts.splice(start, end - start);
    if (receipts.length === 0) this.#removeStream(owner, { user, stream });
  }

  /** Call this at the start of each entry. Receipts cause no entries of their own, so an idle group keeps them. */
  expire(clock: Pick<Entry, "nowMs" | "wallMs" | "stampMs">): void {
    this.stampMs = clock.stampMs ?? clock.wallMs;
    this.horizons.retireLost(this.stampMs);
    if (this.all.size === 0) return;
    const due: Receipt[] = [];
    this.all.visitAfter(
      0,
      (receipt) =>
        clock.nowMs - receipt.ranMs > this.#keptMs && due.push(receipt) < EXPIRED_PER_ENTRY_MAX,
    );
    if (due.length === 0) return;
    this.#forget(due.filter((receipt) => !hasWaiter(receipt)));
    for (const receipt of due.filter(hasWaiter)) this.put({ ...receipt, ranMs: clock.nowMs });
  }

  /** Drops the oldest receipts of the users that have the most, so that no user can displace a smaller one's [S6]. */
  limit(groupBytesMax: number): void {
    if (this.#largeBytes > 0) this.#limitLargeReplies(groupBytesMax);
    const bytesMax = Math.min(groupBytesMax * RECEIPTS_MEMORY_SHARE, RECEIPTS_BYTES_MAX);
    const keepsElements = this.#host.level >= FEATURES.keptElements;
    if (this.#bytes - (keepsElements ? this.#elementBytes : 0) <= bytesMax) return;
    const sizes = [...this.#users].map(
      ([user, { bytes, elementBytes }]) =>
        [user, keepsElements ? bytes - elementBytes : bytes] as const,
    );
    const share = largestShare(
      sizes.map(([, bytes]) => bytes),
      bytesMax * KEPT_WHEN_FULL,
    );
    const excess = new Map(sizes.map(([user, bytes]) => [user, bytes - share]));
    const dropped: Receipt[] = [];
    this.all.visitAfter(0, (receipt) => {
      const bytes = excess.get(receipt.user) ?? 0;
      if (bytes <= 0 || hasWaiter(receipt) || (keepsElements && holdsElement(receipt))) return true;
      excess.set(receipt.user, bytes - receipt.bytes);
      dropped.push(receipt);
      return true;
    });
    this.#forget(dropped);
  }

  /** The receipts stay, because a higher horizon would reject the user's other commands. */
  #limitLargeReplies(groupBytesMax: number): void {
    const groupShare = groupBytesMax * RECEIPTS_MEMORY_SHARE;
    const bytesMax = Math.min(groupShare, RECEIPT_LARGE_REPLIES_BYTES_MAX);
    if (this.#largeBytes <= bytesMax) return;
    const sizes = new Map<string, number>();
    for (const { user, largeBytes } of this.#large)
      sizes.set(user, (sizes.get(user) ?? 0) + largeBytes);
    const share = largestShare([...sizes.values()], bytesMax * KEPT_WHEN_FULL);
    for (const receipt of this.#large) {
      const bytes = sizes.get(receipt.user) ?? 0;
      if (bytes <= share) continue;
      sizes.set(receipt.user, bytes - receipt.largeBytes);
      this.replace(receipt, { ...receipt, reply: undefined });
    }
  }

  /** Marks every row as changed. */
  touchAll(): void {
    this.#cleanThrough = 0;
    this.#dirtySize = this.all.size;
  }

  /** Returns up to `rowsMax` changed rows, and marks them clean. */
  takeChanged(rowsMax: number): ReceiptRow[] {
    const changed: ReceiptRow[] = [];
    this.all.visitAfter(this.#cleanThrough, (receipt) => {
      if (changed.length >= rowsMax) return false;
      this.#markStored(receipt);
      changed.push(toReceiptRow(receipt));
      return true;
    });
    this.#dirtySize -= changed.length;
    return changed;
  }

  /** Restores a checkpoint row. Rows must arrive in ascending order of row ID. Returns false if the row is invalid. */
  restoreRow(row: ReceiptRow): boolean {
    const [stored, ...others] = row.replies;
    if (stored === undefined || others.length > 0) return false;
    if (row.marks.length % MARK_BYTES !== 0) return false;
    this.#markStored(this.#insert(row.row, { ...row, reply: stored.reply }));
    return true;
  }

  #markStored(receipt: Receipt): void {
    if (!receipt.isStored) this.#rows.store(NOT_STORED, markOfReceipt(receipt));
    receipt.isStored = true;
    this.#cleanThrough = receipt.row;
  }

  #insert(row: number, contents: ReceiptContents): Receipt {
    const { user, stream, offset, stamp, kinds, marks, ranMs, reply, wait } = contents;
    const largeBytes = largeReplyBytes(contents);
    const bytes = receiptBytes(largeBytes === 0 ? contents : { ...contents, reply: undefined });
    const isStored = false;
    const receipt = {
      row,
      user,
      stream,
      offset,
      stamp,
      kinds,
      marks,
      ranMs,
      reply,
      wait,
      bytes,
      largeBytes,
      isStored,
    };
    let owner = this.#users.get(user);
    if (owner === undefined) this.#users.set(user, (owner = new UserReceipts()));
    const receipts = owner.streams.get(stream);
    if (receipts === undefined) owner.streams.set(stream, [receipt]);
    else if ((receipts[receipts.length - 1] as Receipt).offset <= offset) receipts.push(receipt);
    else receipts.splice(firstAfter(receipts, offset), 0, receipt);
    this.all.append(receipt);
    if (isWaitReceipt(receipt)) {
      this.#byCopy.set(idOfCopy(receipt.wait.origin), receipt);
      this.#byCopy.set(idOfCopy(receipt.wait.claimant), receipt);
      this.#countElement(owner, receipt, 1);
    }
    if (largeBytes > 0) this.#large.add(receipt);
    this.#largeBytes += largeBytes;
    if (stamp > this.#highestStampMs) this.#highestStampMs = stamp;
    owner.bytes += bytes;
    this.#bytes += bytes;
    return receipt;
  }

  /** Drops receipts that were not released. */
  #forget(receipts: readonly Receipt[]): void {
    this.horizons.raiseUsers(receipts.map(({ user, stamp }) => [user, stamp]));
    const dropped = new Set(receipts);
    for (const receipt of dropped) {
      const owner = this.#users.get(receipt.user) as UserReceipts;
      // Each stream is filtered only once, because this also removes its other receipts from the set.
      const kept = this.ofStream(receipt).filter((one) => {
        if (!dropped.delete(one)) return true;
        assert(this.horizons.covers(one, one.marks), "a horizon covers a dropped receipt [S1]");
        this.#remove(owner, one);
        return false;
      });
      if (kept.length === 0) this.#removeStream(owner, receipt);
      else owner.streams.set(receipt.stream, kept);
    }
  }

  /** The caller must remove the receipt from its stream. */
  #remove(owner: UserReceipts, receipt: Receipt): void {
    this.all.remove(receipt);
    if (receipt.wait !== undefined) {
      this.#byCopy.delete(idOfCopy(receipt.wait.origin));
      this.#byCopy.delete(idOfCopy(receipt.wait.claimant));
      this.#countElement(owner, receipt, -1);
    }
    if (receipt.largeBytes > 0) this.#large.delete(receipt);
    this.#largeBytes -= receipt.largeBytes;
    owner.bytes -= receipt.bytes;
    this.#bytes -= receipt.bytes;
    if (receipt.row > this.#cleanThrough) this.#dirtySize -= 1;
    if (receipt.isStored) this.#rows.remove(receipt.row, markOfReceipt(receipt));
  }

  #countElement(owner: UserReceipts, receipt: Receipt, sign: 1 | -1): void {
    if (!holdsElement(receipt)) return;
    owner.elementBytes += sign * receipt.bytes;
    this.#elementBytes += sign * receipt.bytes;
    if (sign === 1) this.withElements.add(receipt);
    else this.withElements.delete(receipt);
    const db = databaseOfSlot(receipt.wait.slot);
    this.#host.keptElements[sign === 1 ? "add" : "remove"](db, receipt.reply ?? null);
  }

  #removeStream(owner: UserReceipts, { user, stream }: Pick<CommandId, "user" | "stream">): void {
    owner.streams.delete(stream);
    if (owner.streams.size === 0) this.#users.delete(user);
  }
}

/** Returns the most bytes that each user can keep if all of them together may keep `totalBytes`. */
function largestShare(sizes: number[], totalBytes: number): number {
  let left = totalBytes;
  for (const [at, bytes] of sizes.sort((a, b) => a - b).entries()) {
    const share = Math.floor(left / (sizes.length - at));
    if (bytes > share) return share;
    left -= bytes;
  }
  return Infinity;
}

/** Returns the index of the first receipt with a higher offset. */
export function firstAfter(receipts: readonly Receipt[], offset: number): number {
  let low = 0;
  let high = receipts.length;
  while (low < high) {
    const middle = (low + high) >> 1;
    if ((receipts[middle] as Receipt).offset <= offset) low = middle + 1;
    else high = middle;
  }
  return low;
}
