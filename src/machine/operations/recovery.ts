/** The operations of a restore, see `machine/recovery/`. */
import { FEATURES } from "../feature-level.ts";
import { counterFloor, isValidFloor, loadedRecord, TTL_MS_MAX } from "../recovery/fields.ts";
import { executeRecoveryStep, reportRecovery } from "../recovery/steps.ts";
import { defineOperation } from "./definition.ts";
import { listOf, text, varint } from "./fields.ts";
import { unionOf } from "./record.ts";

const level = FEATURES.recovery;

const records = listOf(loadedRecord);

/** One step of a restore in one group. `id` identifies the copy. Returns OK or an error. */
export const RECOVERY_STEP = defineOperation({
  kind: "recovery-step",
  code: 116,
  fields: {
    id: text,
    step: unionOf("name", {
      begin: { floor: counterFloor },
      load: { records },
      finish: { holdMs: varint, records },
      await: {},
    }),
  },
}).implement({
  level,
  isWrite: true,
  isValid: ({ step }) =>
    step.name === "begin"
      ? isValidFloor(step.floor)
      : step.name !== "finish" || step.holdMs <= TTL_MS_MAX,
  apply: (keyspace, operation, host) => executeRecoveryStep(keyspace, operation, host),
});

/** Returns a `RecoveryReport`. */
export const RECOVERY_READ = defineOperation({
  kind: "recovery-read",
  code: 117,
  fields: {},
}).implement({ level, isWrite: false, apply: (keyspace) => reportRecovery(keyspace) });
