/**
 * Ranks commands by how certainly they release a lock. With several groups, a command waits for the earlier ones of a lower
 * rank. Waiting for those of its own rank too would run a pipeline of scripts or deletions one command at a time.
 */
import type { EvalOperation, Operation } from "../machine/operation.ts";
import type { ScriptFacts } from "../machine/script/libraries/catalogue.ts";
import type { Conduct } from "../machine/script/libraries/conduct.ts";
import { conductOf, isRemoval } from "../machine/script/libraries/conduct.ts";

export const RANK = {
  /** Acquires or renews a lock. It waits for nothing, and nothing waits for it. */
  holding: -1,
  data: 0,
  script: 1,
  /** Deletes a key. */
  deletion: 2,
  /** Removes a member, as libraries do to end a hold in a hash or set. */
  removal: 3,
  /** An unknown script that checks a value and deletes, as the release scripts of libraries do. */
  checkedDeletion: 4,
  release: 5,
} as const;

export type Rank = (typeof RANK)[keyof typeof RANK];

const RANK_OF_CONDUCT: Readonly<Record<Conduct, Rank>> = {
  "checked-deletion": RANK.checkedDeletion,
  removal: RANK.removal,
  // A renewal must not wait for another group, which may have no leader.
  "checked-extension": RANK.data,
  other: RANK.script,
};

export function rankOfScript({ purpose, body }: ScriptFacts): Rank {
  if (purpose === "release") return RANK.release;
  if (purpose === "acquire" || purpose === "renew") return RANK.holding;
  return RANK_OF_CONDUCT[conductOf(body)];
}

export function rankOfWrite(
  operation: Operation,
  scripts: { rankOf(script: EvalOperation): Rank },
): Rank {
  const { kind } = operation;
  if (kind === "eval") return scripts.rankOf(operation);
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
  if (kind === "command") return isRemoval(operation.args[0] ?? "") ? RANK.removal : RANK.data;
  return kind.startsWith("lock-") ? RANK.holding : RANK.data;
}
