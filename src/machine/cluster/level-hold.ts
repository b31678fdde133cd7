/** The record of PAXOS.UPGRADE HOLD in group 0. `group/level-pin.ts` explains how it takes effect. */
import type { Keyspace } from "../keyspace/keyspace.ts";

/** Returns the feature level if it is held, or 0. A rise that was already in the log ends the hold. */
export function heldLevelOf({ documents, level }: Keyspace): number {
  return Number(documents.get("level-hold")) === level ? level : 0;
}

export function setLevelHold({ documents, level }: Keyspace, isHeld: boolean): void {
  const text = isHeld ? String(level) : "";
  if (documents.get("level-hold") !== text) documents.set("level-hold", text);
}
