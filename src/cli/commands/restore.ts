/** Defines `paxlock restore`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const RESTORE_COMMAND = {
  name: "restore",
  summary: "Loads a backup, or a survivor's data directory, into a new cluster.",
  does: "loads a backup, or the data of surviving nodes, into a new cluster.",
  usage:
    "paxlock restore FILE [--hold time] [--dry-run] [--option value]...\n" +
    "       paxlock restore DIRECTORY... [--hold time] [--dry-run] [--option value]...\n" +
    "       paxlock restore --cancel",
  paragraphs: [
    "Stop all nodes of the old cluster. Then start a new cluster of any size with empty data directories, --bootstrap restore and a different --cluster-id, and run this command against it as an administrator. Use - as FILE to read standard input. The copy is verified before anything is changed, and a cluster that has served writes is rejected. The plan is printed to standard error first, and on a terminal you must confirm it.",
    "New fencing tokens are higher than any that the old cluster can have issued. All keys are unavailable during the write freeze, so that old leases end before a lock is granted again. Writes after the copy are lost, and counters kept with INCR go back.",
    "If the command is interrupted, the cluster serves no keys until you run it again or cancel it. Once it has completed, the restored users and passwords apply. To lengthen the write freeze, run it again with a longer --hold.",
    WHERE,
    "Exit codes: 0 the copy is restored; 1 the copy or the cluster was rejected; 2 invalid option; 69 no node replied or had a majority; 130 interrupted.",
  ],
  operands: ["backup file or data directory"],
  repeatsOperand: true,
  hasOptionalOperands: true,
  options: [
    {
      name: "hold",
      placeholder: "time",
      meaning:
        "How long all keys stay unavailable after the restore. Give the longest lease that any client uses, such as 60s.",
      default: "the longest LEASE limit, if all clients belong to tenants that have one",
    },
    {
      name: "tokens-above",
      placeholder: "token",
      meaning:
        "New fencing tokens will be higher than this one. Needed only if the clock cannot give a safe value.",
    },
    {
      name: "drill",
      meaning:
        "Rehearses a restore. The old cluster is neither contacted nor recorded as replaced, so the new one can never stop it.",
    },
    {
      name: "force",
      meaning: "Restores although the old cluster may be running. It overrides no other check.",
    },
    {
      name: "old-cluster-stopped",
      meaning: "Confirms that the old nodes are stopped, if the command cannot check that.",
    },
    {
      name: "force-hold",
      meaning: "Accepts a write freeze that is shorter than a lease in the copy.",
    },
    {
      name: "force-tokens",
      meaning: "Accepts a --tokens-above that is higher than the floor for today's date.",
    },
    { name: "cancel", meaning: "Discards an unfinished restore. It takes no copy." },
    { name: "dry-run", meaning: "Runs all checks and prints the plan, but changes nothing." },
    { name: "yes", meaning: "Does not ask for confirmation on a terminal." },
    ...NODE_OPTIONS,
  ],
} as const satisfies Command;
