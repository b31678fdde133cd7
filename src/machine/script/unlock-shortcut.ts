/**
 * Runs a successful call of a standard unlock script without a script host or an undo journal. Such calls are half of
 * all requests from Redis lock clients. Anything else, including a failed unlock, takes the general path.
 * `test/machine/script/unlock-shortcut.test.ts` compares the state, replies and events with those of Lua.
 */
import { hasFreeSteps } from "../access/tenant-work.ts";
import { isTenantDatabase } from "../namespace.ts";
import { isDue } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { EvalOperation } from "../operation.ts";
import type { MachineCommands } from "./port.ts";

/** Releases the lock that a call of an unlock script names. Returns false, having changed nothing, if it cannot. */
export function tryUnlock(
  keyspace: Keyspace,
  { db, keys, args, readOnly, access }: EvalOperation,
  commands: MachineCommands,
): boolean {
  if (readOnly || keys.length !== 1) return false;
  // The general path charges a tenant whose steps are limited.
  if (isTenantDatabase(db) && !hasFreeSteps(keyspace)) return false;
  if (keyspace.events.wantsReads || keyspace.restoreState.isActive) return false;
  if (access !== undefined && commands.mayCallDirectly?.(access, keys) !== true) return false;
  const key = keys[0] as string;
  if (!keyspace.ownership.owns(db, key)) return false;
  const item = keyspace.database(db).get(key);
  if (item === undefined || item.lock !== null || item.content !== null) return false;
  if (item.value !== args[0] || isDue(item, keyspace.nowMs)) return false;
  keyspace.hits += 1;
  keyspace.scanned = 0;
  keyspace.remove(item);
  return true;
}
