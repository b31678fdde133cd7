/** The record of PAXOS.UPGRADE HOLD in group 0. `group/level-pin.ts` explains how it takes effect. */
import { LEAST_FEATURE_LEVEL } from "../feature-level.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";

/** Returns the feature level if it is held, or 0. A rise that was already in the log ends the hold. */
export function heldLevelOf({ documents, level }: Keyspace): number {
  return Number(documents.get("level-hold")) === level ? level : 0;
}

/**
 * Like {@link heldLevelOf}, but the rise to `LEAST_FEATURE_LEVEL`, which no hold can prevent, does not end a hold. The
 * result depends on the release, so `apply` must not use it.
 */
export function heldLevelOutsideApply(keyspace: Keyspace): number {
  const { documents, level } = keyspace;
  const isCarriedOver = level <= LEAST_FEATURE_LEVEL && Number(documents.get("level-hold")) > 0;
  return isCarriedOver ? level : heldLevelOf(keyspace);
}

export function setLevelHold({ documents, level }: Keyspace, isHeld: boolean): void {
  const text = isHeld ? String(level) : "";
  if (documents.get("level-hold") !== text) documents.set("level-hold", text);
}
