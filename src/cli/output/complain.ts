/** How commands report failure: one line on standard error, and an exit code. */
import { isJournal, withPriority } from "../../node/journal.ts";

/** The codes from 64 to 78 follow sysexits.h, and those from 126 follow the shell. */
export const EXIT = {
  failed: 1,
  usage: 2,
  /** No node replied, or no node could reach a majority. */
  unavailable: 69,
  bug: 70,
  /** Another client held the lock for the whole wait time. */
  notAcquired: 73,
  /** The lock was lost while the command ran. */
  lost: 75,
  /** The command stopped waiting, but the work continues in the cluster. timeout(1) uses the same code. */
  timedOut: 124,
  notExecutable: 126,
  notFound: 127,
  interrupted: 130,
} as const;

/** Ends a command. `dispatch.ts` prints the message and sets the exit code. */
export class CommandFailed extends Error {
  readonly exitCode: number;

  constructor(message: string, exitCode: number = EXIT.failed) {
    super(message);
    this.exitCode = exitCode;
  }
}

/** An invalid command line or configuration. */
export class UsageError extends CommandFailed {
  constructor(message: string) {
    super(message, EXIT.usage);
  }
}

/** A transient failure: no node replied, or the node cannot serve now. The request may have taken effect. */
export class Unavailable extends CommandFailed {
  constructor(message: string) {
    super(message, EXIT.unavailable);
  }
}

/** Prints the message and sets the exit code. The process keeps running until it has nothing left to do. */
export function complain(message: string, exitCode: number): void {
  warn(message);
  process.exitCode = exitCode;
}

export function warn(message: string): void {
  const line = `paxlock: ${message}\n`;
  const level = message.startsWith("warning") ? "warn" : "error";
  process.stderr.write(isJournal(process.stderr) ? withPriority(level, line) : line);
}
