/**
 * Ranks commands by how certainly they release a lock. With several groups, a command waits for the earlier ones of a lower
 * rank. Waiting for those of its own rank too would run a pipeline of scripts or deletions one command at a time.
 */
import type { EvalOperation, Operation } from "../machine/operation.ts";
import type { ScriptFacts } from "../machine/script/libraries/catalogue.ts";

export const RANK = {
  /** Acquires or renews a lock. It waits for nothing, and nothing waits for it. */
  holding: -1,
  data: 0,
  script: 1,
  deletion: 2,
  release: 3,
} as const;

export type Rank = (typeof RANK)[keyof typeof RANK];

/** The commands with which libraries remove a holder from a hash or sorted set. */
const DELETIONS = /^(?:hdel|hgetdel|zrem)$/i;

export function rankOfWrite(
  operation: Operation,
  scripts: { purposeOf(script: EvalOperation): ScriptFacts["purpose"] },
): Rank {
  const { kind } = operation;
  if (kind === "eval") {
    const purpose = scripts.purposeOf(operation);
    return purpose === null ? RANK.script : purpose === "release" ? RANK.release : RANK.holding;
  }
  if (kind === "set") {
    const { when, value, compare, expireMode } = operation;
    if (when === "ifeq") return value === compare ? RANK.holding : RANK.deletion;
    return when === "nx" && expireMode !== "none" ? RANK.holding : RANK.data;
  }
  // A transaction runs alone, so its rank only asks for fences.
  if (kind === "lock-release" || kind === "lock-break" || kind === "transaction")
    return RANK.release;
  if (kind === "delex") return operation.when === "ifeq" ? RANK.release : RANK.deletion;
  if (kind === "delete" || kind === "getdel") return RANK.deletion;
  if (kind === "expire") return operation.expireMs > 0 ? RANK.data : RANK.deletion;
  if (kind === "command")
    return DELETIONS.test(operation.args[0] ?? "") ? RANK.deletion : RANK.data;
  return kind.startsWith("lock-") ? RANK.holding : RANK.data;
}
