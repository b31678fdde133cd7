/**
 * Encodes a group's member list as a log entry.
 *
 * | bytes | meaning |
 * |---|---|
 * | 0xFF | marker; no other log entry starts with this byte |
 * | 1 | format version |
 * | varint | number of members |
 * | u8 u8 text | for each member, by ascending ID: the ID, 1 for a voter or 0 for a learner, and the address |
 */
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { NodeId } from "../base/ids.ts";
import type { Member } from "./membership.ts";
import { MEMBERS_MAX } from "../base/limits.ts";

export type { Member } from "./membership.ts";

/** A membership change, which adds or removes at most one voter [P10]. */
export type MemberChange =
  | { readonly kind: "add"; readonly id: NodeId; readonly address: string }
  /** Changes no quorum. Addresses need not be unique: nodes can swap them, or replace a lost node at its address. */
  | { readonly kind: "address"; readonly id: NodeId; readonly address: string }
  | { readonly kind: "promote"; readonly id: NodeId }
  /** Turns a voter into a learner. For quorums this is a removal, and the node keeps its promises [P13]. */
  | { readonly kind: "demote"; readonly id: NodeId }
  | { readonly kind: "remove"; readonly id: NodeId };

/** The first byte of a membership entry. No other entry starts with it. */
export const MEMBERS_MARK = 0xff;
const VERSION = 1;
const NODE_ID_MAX = 255;
/** Enough for a host name of 253 characters, a colon and a port. */
const ADDRESS_BYTES_MAX = 300;

/** True if a log entry's value is a membership change. */
export function isMembersValue(value: Uint8Array): boolean {
  return value[0] === MEMBERS_MARK;
}

/** Encodes the log entry that makes `members` the group's membership. */
export function encodeMembers(members: readonly Member[]): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(MEMBERS_MARK);
  writer.u8(VERSION);
  writer.varint(members.length);
  for (const { id, voter, address } of inOrder(members)) {
    writer.u8(id);
    writer.u8(voter ? 1 : 0);
    writer.text(address);
  }
  return writer.take();
}

/** Returns null if the entry is malformed. */
export function decodeMembers(value: Uint8Array): readonly Member[] | null {
  const reader = new ByteReader(value);
  if (reader.u8() !== MEMBERS_MARK || reader.u8() !== VERSION) return null;
  const count = reader.count(3);
  const members: Member[] = [];
  let before = 0;
  for (let index = 0; index < count; index += 1) {
    const id = reader.u8();
    const voter = reader.u8();
    const address = reader.text();
    if (id <= before || voter > 1) return null;
    before = id;
    members.push({ id, voter: voter === 1, address });
  }
  if (!reader.finished() || !members.some(({ voter }) => voter)) return null;
  return members;
}

/** Sorts members by ID, as they are stored in the log. */
export function inOrder(members: readonly Member[]): readonly Member[] {
  return members.slice().sort((left, right) => left.id - right.id);
}

/** Returns the members after `change`, or an error message if the change is invalid. */
export function changed(
  members: readonly Member[],
  change: MemberChange,
): readonly Member[] | string {
  const known = members.find(({ id }) => id === change.id);
  switch (change.kind) {
    case "add":
      return added(members, change);
    case "address":
      if (known === undefined) return unknown(change.id);
      return (
        addressError(change.address) ??
        members.map((member) => (member === known ? { ...known, address: change.address } : member))
      );
    case "promote":
      if (known === undefined) return unknown(change.id);
      if (known.voter) return `node ${change.id} is already a voter`;
      return members.map((member) => (member === known ? { ...known, voter: true } : member));
    case "demote":
    case "remove":
      if (known === undefined) return unknown(change.id);
      if (known.voter && members.filter(({ voter }) => voter).length === 1) {
        return `node ${change.id} is the last voter; add another node first`;
      }
      if (change.kind === "remove") return members.filter((member) => member !== known);
      if (!known.voter) return `node ${change.id} is already a learner`;
      return members.map((member) => (member === known ? { ...known, voter: false } : member));
  }
}

function added(
  members: readonly Member[],
  { id, address }: Extract<MemberChange, { kind: "add" }>,
): readonly Member[] | string {
  if (!Number.isInteger(id) || id < 1 || id > NODE_ID_MAX) {
    return `a node id is a whole number from 1 to ${NODE_ID_MAX}`;
  }
  if (members.some((member) => member.id === id)) return `node ${id} is already a member`;
  const error = addressError(address);
  if (error !== null) return error;
  if (members.length >= MEMBERS_MAX) {
    return `a group has at most ${MEMBERS_MAX} members; remove one first`;
  }
  return inOrder([...members, { id, voter: false, address }]);
}

function addressError(address: string): string | null {
  if (/^[\x20-\x7e]*$/.test(address) && address.length <= ADDRESS_BYTES_MAX) return null;
  return `an address is at most ${ADDRESS_BYTES_MAX} printable ASCII characters`;
}

function unknown(id: NodeId): string {
  return `node ${id} is no member`;
}
