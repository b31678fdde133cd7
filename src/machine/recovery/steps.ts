/**
 * Applies the steps of a restore in one group. Every step is idempotent.
 *
 *     await ──▶ begin ──▶ load … load ──▶ finish ──▶ (the hold ends)
 *               └─────── loading ────────┘└── held ──┘
 *
 * `await` is optional. It records `--bootstrap restore`, and closes the slots too.
 */
import type { GroupId, Millis } from "../../base/ids.ts";
import { KeySlots } from "../../base/key-slots.ts";
import { STATE_DATABASES } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { isError, OK } from "../../base/reply.ts";
import { GROUP_NOT_EMPTY, OTHER_RESTORE, RESTORE_NOT_BEGUN } from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { isRecordDatabase } from "../namespace.ts";
import type { OperationOf } from "../operation.ts";
import type { OperationHost } from "../operations/definition.ts";
import { tenantNames } from "../tenants.ts";
import { loadRecords } from "./load.ts";

export type RecoveryStep = OperationOf<"recovery-step">["step"];

/** The reply to `recovery-read`, which is sent as JSON. */
export interface RecoveryReport {
  readonly group: GroupId;
  /** The slots that the group owns, see `KeySlots.text`. */
  readonly slots: string;
  /** The id of the load in progress, or an empty string. */
  readonly loading: string;
  /** The id of the last finished load, or an empty string. */
  readonly finished: string;
  /** The remaining time of the hold. */
  readonly holdMs: Millis;
  /** True if the group has no keys, lock records or tenants. It may have users and scripts. */
  readonly isEmpty: boolean;
}

export function reportRecovery(keyspace: Keyspace): string {
  const { ownership, recovery, nowMs } = keyspace;
  const report: RecoveryReport = {
    group: ownership.group,
    slots: ownership.slots.text,
    loading: recovery.loading?.id ?? "",
    finished: recovery.finished?.id ?? "",
    holdMs: recovery.remainingMs(nowMs),
    isEmpty: isEmpty(keyspace),
  };
  return JSON.stringify(report);
}

export function executeRecoveryStep(
  keyspace: Keyspace,
  { id, step }: OperationOf<"recovery-step">,
  host: OperationHost,
): Reply {
  const { recovery } = keyspace;
  const { loading, finished } = recovery;
  if (step.name === "await") {
    if (recovery.restoreStage === "none" && isEmpty(keyspace)) recovery.awaitRestore();
    return OK;
  }
  if (loading !== null && loading.id !== id) return OTHER_RESTORE;
  const isFinished = loading === null && finished?.id === id;
  if (step.name === "begin") {
    if (loading === null && !isFinished) {
      if (!isEmpty(keyspace)) return GROUP_NOT_EMPTY;
      // This includes slots that arrive later, in a packet that is already in transit.
      recovery.beginLoad(id, KeySlots.ALL);
    }
    keyspace.raiseCounters(step.floor);
    return OK;
  }
  if (isFinished) {
    // An interrupted restore may be repeated with a longer hold, which must then apply to every group.
    if (step.name === "finish" && step.holdMs > finished.holdMs) {
      recovery.beginLoad(id, KeySlots.ALL);
      recovery.finishLoad(step.holdMs);
    }
    return OK;
  }
  if (loading === null) return RESTORE_NOT_BEGUN;
  const reply = loadRecords(keyspace, step.records, host);
  if (step.name === "finish" && !isError(reply)) {
    recovery.finishLoad(step.holdMs);
    if (keyspace.ownership.group === 0) keyspace.history.recordAction(`RESTORE ${id}`);
  }
  return reply;
}

function isEmpty(keyspace: Keyspace): boolean {
  for (let db = 0; db < STATE_DATABASES; db += 1) {
    if (!isRecordDatabase(db) && keyspace.hasKeysIn(db)) return false;
  }
  // Lock options and blocked pops exist without a key.
  return keyspace.locks.ledger.bytes === 0 && tenantNames(keyspace).length === 0;
}
