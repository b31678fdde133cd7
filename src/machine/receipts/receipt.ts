/** A receipt: the stored reply to one named write, and its checkpoint row. */
import type { CommandName } from "../../base/identity/command-name.ts";
import type { Millis } from "../../base/ids.ts";
import {
  RECEIPT_LARGE_REPLIES_BYTES_MAX,
  RECEIPT_OVERHEAD_BYTES,
  RECEIPT_REPLY_BYTES_MAX,
  RECEIPT_WAIT_REPLY_BYTES_MAX,
} from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import type { Digest } from "../checks/digest.ts";
import { FEATURES } from "../feature-level.ts";
import { hasElement } from "../locks/pops/kept-elements.ts";
import type { StoredReply } from "../replies/reply-content.ts";
import { digestReply, replyBytes } from "../replies/reply-content.ts";
import { COPY, extendRow, rowFormat } from "../checkpoint/row-fields.ts";
import { markOf } from "../checkpoint/row-ledger.ts";
import type { KeyMarks } from "./key-marks.ts";
import type { WaitRecord } from "./wait-record.ts";
import { idOfCopy, WAIT_FIELDS } from "./wait-record.ts";

/** The part of a name that all copies of a command have in common. */
export type CommandId = Pick<CommandName, "user" | "stream" | "offset" | "stamp">;

export interface ReceiptContents extends CommandId {
  /** The kind of the operation, and those of its parts. It determines the shape of the reply. */
  readonly kinds: string;
  readonly marks: KeyMarks;
  /** The group time at which the command ran. */
  readonly ranMs: Millis;
  /** Undefined if the reply was too large to store. */
  readonly reply: Reply | undefined;
  /** Only for a named wait. */
  readonly wait?: WaitRecord | undefined;
}

export interface WaitReceipt extends ReceiptContents {
  readonly wait: WaitRecord;
}

export function isWaitReceipt(receipt: ReceiptContents | undefined): receipt is WaitReceipt {
  return receipt?.wait !== undefined;
}

/** The receipt of a queued request lives as long as its waiter, whose limits cover it. */
export function hasWaiter({ wait }: ReceiptContents): boolean {
  return wait?.state === "queued";
}

/** True if the receipt has a popped element that its agent is not known to have received. */
export function holdsElement(receipt: ReceiptContents): receipt is WaitReceipt {
  return receipt.wait !== undefined && isPop(receipt) && hasElement(receipt.reply);
}

export function isPop({ kinds }: Pick<ReceiptContents, "kinds">): boolean {
  return kinds.endsWith("element-pop");
}

export interface Receipt extends ReceiptContents {
  readonly row: number;
  /** The memory that the receipt counts against the limit. */
  readonly bytes: number;
  /** See {@link largeReplyBytes}. It is not a part of {@link bytes}. */
  readonly largeBytes: number;
  /** True once a checkpoint contains the row. */
  isStored: boolean;
}

/** Releases may word an error differently, so its length is rounded up to a multiple of this. */
const ERROR_BYTES = 512;

export const RECEIPT_ROW = rowFormat(
  (
    fields,
    from: Omit<ReceiptContents, "reply"> & {
      readonly row: number;
      readonly replies: readonly StoredReply[];
    },
  ) => ({
    kind: "receipt" as const,
    row: fields.varint(from.row),
    user: fields.text(from.user),
    stream: fields.text(from.stream),
    offset: fields.varint(from.offset),
    stamp: fields.number(from.stamp),
    kinds: fields.text(from.kinds),
    marks: fields.text(from.marks),
    ranMs: fields.number(from.ranMs),
    /** Exactly one, with the sequence number 0. */
    replies: fields.replies(0, from.replies),
  }),
);

export const WAIT_RECEIPT_ROW = rowFormat(
  (fields, from: Omit<ReturnType<typeof RECEIPT_ROW>, "kind"> & { readonly wait: WaitRecord }) =>
    extendRow(RECEIPT_ROW(fields, from), {
      kind: "wait-receipt" as const,
      wait: fields.part(WAIT_FIELDS, from.wait),
    }),
);

export type ReceiptRow = ReturnType<typeof RECEIPT_ROW | typeof WAIT_RECEIPT_ROW>;

export function toReceiptRow(receipt: Receipt): ReceiptRow {
  const { row, user, stream, offset, stamp, kinds, marks, ranMs, reply, wait } = receipt;
  const replies = [{ sequence: 0, reply }];
  const fields = { row, user, stream, offset, stamp, kinds, marks, ranMs, replies };
  return wait === undefined
    ? RECEIPT_ROW(COPY, fields)
    : WAIT_RECEIPT_ROW(COPY, Object.assign(fields, { wait }));
}

/** Returns the reply, or undefined if it is too large for a receipt. The length of an error may differ between releases. */
export function storableReply(reply: Reply, level: number): Reply | undefined {
  const mayBeLarge = level >= FEATURES.keptElements && !isError(reply);
  const bytesMax = mayBeLarge ? RECEIPT_LARGE_REPLIES_BYTES_MAX / 2 : RECEIPT_REPLY_BYTES_MAX;
  return replyBytes(reply, bytesMax) <= bytesMax ? reply : undefined;
}

/** Returns the size of a write's reply if it counts against the limit for large ones, and otherwise 0. */
export function largeReplyBytes({ reply = null, wait }: ReceiptContents): number {
  const bytes = wait === undefined ? replyBytes(reply, Infinity) : 0;
  return bytes > RECEIPT_REPLY_BYTES_MAX ? bytes : 0;
}

/** A popped element exists nowhere else, so it is stored whatever its size. */
export function storableWaitReply(
  reply: Reply,
  { kinds, level }: { readonly kinds: string; readonly level: number },
): Reply | undefined {
  if (level >= FEATURES.keptElements && isPop({ kinds })) return reply;
  const bytesMax = RECEIPT_WAIT_REPLY_BYTES_MAX;
  return replyBytes(reply, bytesMax) <= bytesMax ? reply : undefined;
}

export function receiptBytes(contents: ReceiptContents): number {
  if (hasWaiter(contents)) return 0;
  const { user, kinds, marks, reply = null, wait } = contents;
  const overhead = (wait === undefined ? 1 : 2) * RECEIPT_OVERHEAD_BYTES;
  const bytes = replyBytes(reply, RECEIPT_WAIT_REPLY_BYTES_MAX);
  const charged = isError(reply) ? Math.ceil(bytes / ERROR_BYTES) * ERROR_BYTES : bytes;
  return overhead + user.length + kinds.length + marks.length + charged;
}

/** See `row-ledger.ts`. A receipt never changes, so its row has only one version. */
export function markOfReceipt({ row, offset, stamp, ranMs }: Receipt): number {
  return markOf({ row, tokenCounter: offset, deadlineMs: stamp, writtenMs: ranMs });
}

/** Leaves out the text of an error, which releases may word differently. */
export function digestReceipt(digest: Digest, receipt: Receipt): void {
  const { row, user, stream, offset, stamp, kinds, marks, ranMs, reply } = receipt;
  for (const number of [row, offset, stamp, ranMs]) digest.addNumber(number);
  for (const text of [user, stream, kinds, marks]) digest.addString(text);
  if (reply === undefined) digest.addString("too large");
  else if (isError(reply)) digest.addString("error");
  else digestReply(digest, reply);
  if (receipt.wait === undefined) return;
  const { state, slot, session, origin, claimant, attempt, deadlineMs, endsMs } = receipt.wait;
  for (const number of [slot, attempt, deadlineMs, endsMs]) digest.addNumber(number);
  for (const text of [state, session, idOfCopy(origin), idOfCopy(claimant)]) digest.addString(text);
  if (receipt.wait.pop !== undefined) digest.addString(receipt.wait.pop);
}
