/** The part of a receipt that lets a lock request or a blocking pop continue on another node. See `README.md`. */
import type { Millis, NodeId } from "../../base/ids.ts";
import type { KeySlot } from "../../base/slots/key-slots.ts";
import type { RowFields } from "../checkpoint/row-fields.ts";

/**
 * A request is `undone` if nothing of its effect is left, so that a later copy may run again. The states are stored by
 * index, so add new ones at the end.
 */
const WAIT_STATES = ["queued", "decided", "undone"] as const;

/** Identifies one copy of a command on one node. */
export interface Copy {
  readonly node: NodeId;
  readonly boot: number;
  readonly request: number;
}

/** Packets contain this object as JSON, so never rename a field. */
export interface WaitRecord {
  readonly state: (typeof WAIT_STATES)[number];
  /** The slot of the first key. Only the group that owns it has the record. */
  readonly slot: KeySlot;
  readonly session: string;
  /** The copy that has run. The waiter and the holders keep its numbers. */
  readonly origin: Copy;
  /** The latest copy. Only its node may deliver or undo the result. */
  readonly claimant: Copy;
  /** The attempt of the claimant. It never decreases. */
  readonly attempt: number;
  /** The group time at which the wait times out. */
  readonly deadlineMs: Millis;
  /** The group time at which the key of a popped element expires, or 0. */
  readonly endsMs: Millis;
  /** For a pop that can be undone: its database, command and end of the key, with spaces between them. A record that was stored below feature level 17 lacks it. */
  readonly pop?: string;
}

const COPY_FIELDS = (fields: RowFields, from: Copy): Copy => ({
  node: fields.optionalNode(from.node),
  boot: fields.varint(from.boot),
  request: fields.varint(from.request),
});

export const WAIT_FIELDS = (fields: RowFields, from: WaitRecord): WaitRecord => ({
  state: fields.word(WAIT_STATES, from.state),
  slot: fields.varint(from.slot),
  session: fields.text(from.session),
  origin: fields.part(COPY_FIELDS, from.origin),
  claimant: fields.part(COPY_FIELDS, from.claimant),
  attempt: fields.varint(from.attempt),
  deadlineMs: fields.number(from.deadlineMs),
  endsMs: fields.number(from.endsMs),
  ...popProperty(fields.lastText(from.pop ?? "")),
});

/** An empty property would change the bytes of a packet. */
export function popProperty(pop: string): Pick<WaitRecord, "pop"> {
  return pop === "" ? {} : { pop };
}

export function idOfCopy({ node, boot, request }: Copy): string {
  return `${node}.${boot}.${request}`;
}

/** Returns the ID under which the lock tables know the request. */
export function requestOf({ session, origin }: WaitRecord): Copy & { readonly session: string } {
  return { session, node: origin.node, boot: origin.boot, request: origin.request };
}
