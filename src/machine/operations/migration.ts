/** The operation behind `paxlock migrate`, see `machine/migration/`. */
import { KEY_COMMANDS, MIGRATION_PHASES } from "../../base/migration.ts";
import { FEATURES } from "../feature-level.ts";
import { executeMigration } from "../migration/operation.ts";
import { defineOperation } from "./definition.ts";
import { db, flag, listOf, nullable, oneOf, text, texts, varint } from "./fields.ts";
import { recordOf, unionOf } from "./record.ts";

const phase = oneOf(...MIGRATION_PHASES);
const step = varint;

const migration = recordOf({
  ...{ step, phase, owner: text, login: text },
  ...{ deadlineMs: varint, floorMs: varint, isTimedOut: flag },
});

const keyRecord = recordOf({
  ...{ key: text, ttl: text, command: oneOf(...KEY_COMMANDS) },
  ...{ args: texts, fieldTtls: texts },
});

/** One action for the tenant with the name `tenant`. Group 0 runs the first three, and every group the others. */
export const MIGRATION = defineOperation({
  kind: "migration",
  code: 240,
  fields: {
    tenant: text,
    action: unionOf("name", {
      show: { withPlan: flag },
      set: {
        ...{ expected: step, phase, owner: text, login: text, plan: text },
        ...{ patienceMs: varint, floorMs: varint },
        /** True if every group has passed `check`. */
        isChecked: flag,
      },
      expire: { step },
      check: { step },
      adopt: { id: text, migration },
      clear: { db, step },
      load: { db, step, records: listOf(keyRecord) },
      dump: { db, step, after: nullable(text) },
    }),
  },
}).implement({
  level: FEATURES.migrations,
  isWrite: ({ action: { name } }) => name !== "show" && name !== "check" && name !== "dump",
  needsGuard: ({ action: { name } }) => name !== "show" && name !== "set" && name !== "expire",
  apply: (keyspace, operation, host) => executeMigration(keyspace, operation, host),
});
