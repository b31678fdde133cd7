/** Defines `paxlock backup`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const BACKUP_COMMAND = {
  name: "backup",
  summary: "Backs up a running cluster to a file, or verifies a backup.",
  does: "backs up a running cluster to a file, or verifies a backup.",
  usage:
    "paxlock backup [--address host:port] [--partial] FILE\n       paxlock backup --verify FILE",
  paragraphs: [
    "The backup has all keys, locks, users, tenants and cached scripts, and every write that was acknowledged before the command started. The cluster keeps serving. The user needs permission for PAXOS.BACKUP, which is in @admin, and must not belong to a tenant.",
    "FILE must not exist. It appears only when it is complete, and only its owner can read it, because it contains password hashes. With - as FILE, the backup goes to standard output; check the exit code, because a failure leaves the output incomplete. Messages go to standard error. After a leader failure, a backup to a file starts again.",
    "With --partial, a group that stays without a leader for five seconds is left out, except for group 0. A backup that lacks something says so, and is not recorded as the last backup.",
    "--verify contacts no node. It also accepts - for standard input, a file compressed with gzip, and the data directory of a stopped node.",
    WHERE,
    "Exit codes: 0 the backup is written, or valid; 1 the file cannot be written or is invalid, or the server returned an error; 2 invalid option; 69 a node or a group is unavailable; 130 interrupted.",
  ],
  operands: ["FILE"],
  options: [
    {
      name: "verify",
      meaning: "Checks an existing backup and prints a summary of its contents.",
    },
    {
      name: "partial",
      meaning: "Leaves out groups that have lost their majority, instead of failing.",
    },
    ...NODE_OPTIONS,
  ],
} as const satisfies Command;
