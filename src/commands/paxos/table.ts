/** The table of administrative commands. The command table, the dispatcher and the audit trail are derived from it. */
import type { AdminSpec } from "./definition.ts";
import { abandonSpec } from "./paxos-abandon.ts";
import { backupSpec } from "./paxos-backup.ts";
import { balanceSpec } from "./paxos-balance.ts";
import { handoverSpec } from "./paxos-handover.ts";
import { memberSpecs } from "./paxos-members.ts";
import { moveSpecs } from "./paxos-moves.ts";
import { newIdSpec } from "./paxos-new-id.ts";
import { preferSpec } from "./paxos-prefer.ts";
import { replicasSpec } from "./paxos-replicas.ts";
import { restoreSpec } from "./paxos-restore.ts";
import { splitSpec } from "./paxos-split.ts";
import { statusSpecs } from "./paxos-status.ts";
import { stepLimitSpec } from "./paxos-step-limit.ts";
import { upgradeSpec } from "./paxos-upgrade.ts";
import { verifySpec } from "./paxos-verify.ts";

export const ADMIN_COMMANDS: readonly AdminSpec[] = [
  abandonSpec,
  backupSpec,
  balanceSpec,
  handoverSpec,
  ...memberSpecs,
  ...moveSpecs,
  newIdSpec,
  preferSpec,
  replicasSpec,
  restoreSpec,
  splitSpec,
  ...statusSpecs,
  stepLimitSpec,
  upgradeSpec,
  verifySpec,
];
