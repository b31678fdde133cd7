/** Defines `paxlock exec`. */
import type { Command } from "./definition.ts";
import { ADDRESS_OPTIONS, WHERE } from "./shared-options.ts";

/** The defaults and limits of the time options of `paxlock exec`. */
export const EXEC_MS = {
  ttl: { default: 30_000, min: 300, max: 86_400_000 },
  wait: { max: 2 ** 31 - 1 },
  hold: { min: 100, max: 366 * 86_400_000 },
  killAfter: { default: 5_000, min: 0, max: 3_600_000 },
} as const;

export const EXEC_COMMAND = {
  name: "exec",
  summary: "Runs a command while holding a lock: paxlock exec nightly -- make report.",
  needsPosix: true,
  does: "runs a command while holding a lock.",
  usage: "paxlock exec [--option value]... KEY [--] command [argument]...",
  paragraphs: [
    "Waits in the lock's queue, runs the command once the lock is granted, renews the lease while the command runs, and releases the lock when it exits. Put -- before a command that has options of its own. The command receives the key in PAXLOCK_KEY, the fencing token in PAXLOCK_TOKEN and the owner in PAXLOCK_OWNER.",
    'Deadlocks are detected between owners, and each paxlock exec has its own owner. If the command acquires another lock, pass the owner on so that a cycle can be detected: paxlock exec --owner "$PAXLOCK_OWNER" OTHER-KEY. Only one command at a time may use that owner. Do not use it for the same lock again, because an owner is immediately granted a lock that it already holds.',
    "If the lock cannot be renewed or is broken, the command and its child processes receive SIGTERM, then SIGKILL after --kill-after, and paxlock waits until they have all exited. This covers every process in the command's session. On systems without /proc it covers the process group, and on a terminal only the command itself.",
    "Signals are forwarded to the command, except SIGINT and SIGQUIT on a terminal, which already sends them to both processes. After SIGTERM or a forwarded SIGINT, the command is stopped as if the lock were lost, and only then is the lock released. Raise --kill-after for a command that stops slowly. If the command exits by itself, its background processes keep running without the lock.",
    "If paxlock itself is killed, the command is stopped in the same way, and the lock expires with its lease. Ctrl-Z suspends both processes, and the lock is lost if they stay suspended for longer than the lease. Never send SIGSTOP to paxlock alone, because the command would keep running while nothing renews the lock.",
    "If the lock is revoked with LOCK.REVOKE, paxlock prints a message to standard error, and the command keeps running.",
    WHERE,
    "Exit codes: the command's exit code, or 128 plus the number of the signal that killed it; 1 the server returned an error; 2 invalid option; 69 no node replied or had a majority; 73 the lock was not acquired within --wait; 75 the lock was lost; 126 the command is not executable; 127 the command was not found. If paxlock itself exits with 1, 2, 69 or 73, the command never started, and the reason is printed to standard error.",
  ],
  operands: ["KEY"],
  takesCommand: true,
  options: [
    ...ADDRESS_OPTIONS,
    {
      name: "shared",
      meaning: "Acquires the lock in shared mode, which excludes only exclusive holders.",
    },
    {
      name: "permits",
      placeholder: "n/m",
      meaning:
        "Acquires n of m permits. For example, 1/3 lets three commands run at once. All users of the key must give the same m.",
    },
    {
      name: "wait",
      placeholder: "time",
      meaning:
        "How long to wait in the lock's queue, such as 30s, 5m or a number of milliseconds. With 0, the command does not wait.",
      default: "no limit, or 0 with --min-hold",
    },
    {
      name: "skip-if-held",
      meaning:
        "If the lock is taken, exits at once with code 0 and prints nothing. Other failures are still reported.",
    },
    {
      name: "min-hold",
      placeholder: "time",
      meaning:
        "Keeps the lock for at least this long after the grant, so that a cron job runs on only one host. paxlock still exits with the command, and the lock expires later.",
      default: "none",
    },
    {
      name: "max-hold",
      placeholder: "time",
      meaning:
        "Stops renewing the lock this long after the grant. The command is stopped as if the lock could not be renewed, and the exit code is 75.",
      default: "no limit",
    },
    {
      name: "ttl",
      placeholder: "time",
      meaning:
        "Length of the lease, at least 300ms. It is renewed while the command runs. If this machine fails, other clients wait up to this long.",
      default: "30s",
    },
    {
      name: "kill-after",
      placeholder: "time",
      meaning:
        "Time between SIGTERM and SIGKILL when the lock is lost or paxlock receives SIGTERM. A lock that cannot be renewed counts as lost this long before its lease ends, so that the command has stopped by then. In that case, the time is capped at less than a third of --ttl.",
      default: "5s",
    },
    {
      name: "priority",
      placeholder: "number",
      meaning:
        "Priority from 0 to 9. If the lock's policy is PRIORITY, higher values are served first.",
      default: "0",
    },
    {
      name: "owner",
      placeholder: "text",
      meaning:
        "Owner of the lock. Processes with the same owner do not exclude each other, so share it only with a nested command, as described above.",
      default: "128 random bits",
    },
    {
      name: "data",
      placeholder: "text",
      meaning: "Description of the holder, shown by paxlock locks and paxlock info.",
      default: "host, process id and program name",
    },
  ],
} as const satisfies Command;
