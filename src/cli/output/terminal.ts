/** Detects whether the process runs on a terminal, and when that terminal closes. */
import { closeSync, constants, openSync, readFileSync } from "node:fs";
import { basename } from "node:path";

/** True if a standard stream is a terminal. Node leaves `isTTY` undefined for other streams. */
export function hasTerminalStream(): boolean {
  return process.stdin.isTTY || process.stdout.isTTY || process.stderr.isTTY || false;
}

/**
 * Calls `hear` on SIGHUP, which arrives once or twice when the terminal closes. Under `nohup`, the signal is ignored.
 * Redirected streams alone do not prove that `nohup` was used, because the user may have redirected them.
 */
export function onHangup(hear: () => void): void {
  const outlivesTerminal = !hasTerminalStream() && hasTerminal() && hasTraceOfNohup();
  process.on("SIGHUP", () => {
    if (!outlivesTerminal) hear();
  });
  process.once("SIGHUP", () => {
    if (hasTerminalStream()) process.once("exit", endWithTerminal);
  });
}

/** Exits by SIGHUP if the terminal has closed, because Node aborts if it cannot reset the terminal at exit. */
function endWithTerminal(): void {
  if (hasTerminal()) return;
  process.removeAllListeners("SIGHUP");
  process.kill(process.pid, "SIGHUP");
}

/**
 * Detects `nohup`. Node resets an ignored SIGHUP at startup, and the `nohup` process no longer exists, so this checks
 * for indirect signs:
 *
 * - `_` names `nohup`. Bash, zsh and ksh set that variable to the program that they start.
 * - Standard input is write-only, which is how GNU `nohup` replaces a terminal.
 * - `nohup` has started a script that runs this process, and the script's shell still ignores SIGHUP.
 */
function hasTraceOfNohup(): boolean {
  if (basename(process.env["_"] ?? "") === "nohup") return true;
  const access = /^flags:.*([0-7])$/m.exec(readProc("self/fdinfo/0"))?.[1];
  const ignored = /^SigIgn:.*([0-9a-f])$/m.exec(readProc(`${process.ppid}/status`))?.[1];
  return (Number(access) & 3) === constants.O_WRONLY || parseInt(ignored ?? "0", 16) % 2 === 1;
}

/** Returns an empty string on systems without /proc. */
function readProc(name: string): string {
  try {
    return readFileSync(`/proc/${name}`, "latin1");
  } catch {
    return "";
  }
}

function hasTerminal(): boolean {
  try {
    closeSync(openSync("/dev/tty", constants.O_RDONLY | constants.O_NOCTTY));
    return true;
  } catch {
    return false;
  }
}
