/** Lists the commands of `paxlock` in the order of the help, each with its implementation. */
import { ABANDON_COMMAND } from "./commands/abandon.ts";
import { AGENT_COMMAND } from "./commands/agent.ts";
import { AGENTS_COMMAND } from "./commands/agents.ts";
import { APP_COMMAND } from "./commands/app.ts";
import { ASSESS_COMMAND } from "./commands/assess.ts";
import { BACKUP_COMMAND } from "./commands/backup.ts";
import { BREAK_COMMAND } from "./commands/break.ts";
import { CALL_COMMAND } from "./commands/call.ts";
import { CHECK_COMMAND } from "./commands/check.ts";
import type { Command, CommandSummary } from "./commands/definition.ts";
import { EXEC_COMMAND } from "./commands/exec.ts";
import { HISTORY_COMMAND } from "./commands/history.ts";
import { IMPORT_COMMAND } from "./commands/import.ts";
import { INFO_COMMAND } from "./commands/info.ts";
import { INIT_COMMAND } from "./commands/init.ts";
import { KUBERNETES_COMMAND } from "./commands/kubernetes.ts";
import { LOCAL_COMMAND } from "./commands/local.ts";
import { LOCKS_COMMAND } from "./commands/locks.ts";
import { LOG_DUMP_COMMAND } from "./commands/log.ts";
import { MEMBER_COMMAND } from "./commands/member.ts";
import { MIGRATE_COMMAND } from "./commands/migrate.ts";
import { MOVE_COMMAND } from "./commands/move.ts";
import { PASSWORD_COMMAND } from "./commands/password.ts";
import { RESTART_COMMAND } from "./commands/restart.ts";
import { RESTORE_COMMAND } from "./commands/restore.ts";
import { SERVE_COMMAND } from "./commands/serve.ts";
import { SPLIT_COMMAND } from "./commands/split.ts";
import { STATUS_COMMAND } from "./commands/status.ts";
import { TENANTS_COMMAND } from "./commands/tenants.ts";
import { TOP_COMMAND } from "./commands/top.ts";
import { VERIFY_COMMAND } from "./commands/verify.ts";

interface Row {
  readonly definition: Command | CommandSummary;
  /** Commands are loaded on demand, so that help and version do not pay for the logger and the storage engine. */
  readonly load: () => Promise<(argv: readonly string[]) => Promise<void>>;
}

// prettier-ignore
const ROWS: readonly Row[] = [
  { definition: SERVE_COMMAND, load: async () => (await import("./serve.ts")).serve },
  { definition: AGENT_COMMAND, load: async () => (await import("./agent/agent.ts")).agent },
  { definition: CHECK_COMMAND, load: async () => (await import("./check.ts")).check },
  { definition: LOCAL_COMMAND, load: async () => (await import("./local/local.ts")).local },
  { definition: ASSESS_COMMAND, load: async () => (await import("./assess/assess.ts")).assess },
  { definition: INIT_COMMAND, load: async () => (await import("./init/init.ts")).init },
  { definition: APP_COMMAND, load: async () => (await import("./init/app.ts")).app },
  { definition: MIGRATE_COMMAND, load: async () => (await import("./migrate/migrate.ts")).migrate },
  { definition: PASSWORD_COMMAND, load: async () => (await import("./init/password.ts")).password },
  { definition: RESTART_COMMAND, load: async () => (await import("./admin/restart.ts")).restart },
  { definition: STATUS_COMMAND, load: async () => (await import("./admin/status.ts")).status },
  { definition: CALL_COMMAND, load: async () => (await import("./admin/call.ts")).call },
  { definition: MEMBER_COMMAND, load: async () => (await import("./admin/member.ts")).member },
  { definition: LOG_DUMP_COMMAND, load: async () => (await import("./log-dump.ts")).log },
  { definition: EXEC_COMMAND, load: async () => (await import("./exec/exec.ts")).exec },
  { definition: LOCKS_COMMAND, load: async () => (await import("./locks/locks.ts")).locks },
  { definition: TOP_COMMAND, load: async () => (await import("./locks/top.ts")).top },
  { definition: INFO_COMMAND, load: async () => (await import("./locks/lock-info.ts")).info },
  { definition: BREAK_COMMAND, load: async () => (await import("./locks/lock-break.ts")).breakLock },
  { definition: HISTORY_COMMAND, load: async () => (await import("./locks/history.ts")).history },
  { definition: AGENTS_COMMAND, load: async () => (await import("./admin/agents.ts")).agents },
  { definition: TENANTS_COMMAND, load: async () => (await import("./admin/tenants.ts")).tenants },
  { definition: MOVE_COMMAND, load: async () => (await import("./admin/move.ts")).move },
  { definition: BACKUP_COMMAND, load: async () => (await import("./backup/backup.ts")).backup },
  { definition: IMPORT_COMMAND, load: async () => (await import("./import/import.ts")).importLocks },
  { definition: KUBERNETES_COMMAND, load: async () => (await import("./kubernetes/kubernetes.ts")).kubernetes },
  { definition: SPLIT_COMMAND, load: async () => (await import("./admin/split.ts")).split },
  { definition: RESTORE_COMMAND, load: async () => (await import("./restore/restore.ts")).restore },
  { definition: ABANDON_COMMAND, load: async () => (await import("./admin/abandon.ts")).abandon },
  { definition: VERIFY_COMMAND, load: async () => (await import("./admin/verify.ts")).verify },
];

/** By the first word of the name. */
export const COMMANDS: ReadonlyMap<string, Row> = new Map(
  ROWS.map((row) => [row.definition.name.replace(/ .*/, ""), row]),
);
