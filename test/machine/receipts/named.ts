/** Names for commands of agents, and a way to apply named operations. */
import type { CommandName } from "../../../src/base/identity/command-name.ts";
import type { KeySlots } from "../../../src/base/slots/key-slots.ts";
import type { Reply } from "../../../src/base/reply.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { decodeEntry, encodeEntry } from "../../../src/wire/entry-codec.ts";
import type { Rig } from "../machine-fixture.ts";
import { localEntry } from "../machine-fixture.ts";
import type { Group } from "../moves/move-rig.ts";

export const streamId = (label: string | number): string => `${label}`.padEnd(16, "\xff");

/** The name of a first copy that releases nothing. */
export function nameOf(
  offset: number,
  stamp: number,
  more: Partial<CommandName> = {},
): CommandName {
  const first = { isResent: false, releaseAfter: 0, releaseThrough: 0 };
  return { user: "default", stream: streamId("one"), offset, stamp, ...first, ...more };
}

export const resent = (name: CommandName): CommandName => ({ ...name, isResent: true });

/** Applies one named operation, as a follower would after decoding it. */
export function applyNamed(rig: Rig, name: CommandName, operation: Operation): Reply {
  const { level, nowMs, wallMs, machine } = rig;
  const local = localEntry({ level, nowMs, wallMs, operations: [operation] });
  const entry = decodeEntry(encodeEntry({ ...local, names: [name] }));
  if (entry === null) throw new Error("the entry cannot be decoded");
  return machine.apply(entry, machine.appliedIndex + 1)[0] ?? null;
}

/** Gives the slots of a lost group to a live one, without their keys. */
export function abandon(live: Group, lost: Group, { text: slots }: KeySlots): Reply {
  const floor = { tokenCounter: 0, nextRow: 0, lockVersion: 0 };
  const load = { round: 1, slots, records: [], replacesPacket: 0, groups: 2, tenants: [] };
  live.apply({ kind: "abandon-seal", round: 1, groups: [lost.id] });
  return live.apply({ kind: "abandon-load", ...load, floor, holdMs: 0 });
}
