/** Decodes a value of the Paxos log as a replica does, and checks that the node could write it again. */
import { assert } from "../../src/base/assert.ts";
import { sizeOf } from "../../src/machine/operations/table.ts";
import { decodeMembers, encodeMembers, isMembersValue } from "../../src/paxos/members.ts";
import {
  decodeEntry,
  encodeEntry,
  entryFault,
  featureLevelOf,
} from "../../src/wire/entry-codec.ts";

export function readLogValue(value: Uint8Array): void {
  featureLevelOf(value);
  if (isMembersValue(value)) {
    const members = decodeMembers(value);
    if (members !== null) encodeMembers(members);
    return;
  }
  const entry = decodeEntry(value);
  assert((entry === null) === (entryFault(value) !== null), "a rejected entry has a reason");
  if (entry === null) return;
  for (const operation of entry.operations) sizeOf(operation);
  assert(decodeEntry(encodeEntry(entry)) !== null, "a decoded entry can be written again");
}
