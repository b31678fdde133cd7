/** Detects whether the process runs on a terminal, and when that terminal closes. */
import { closeSync, constants, openSync, readFileSync } from "node:fs";
import { basename } from "node:path";

/** True when a standard stream leads to a terminal; Node leaves `isTTY` undefined elsewhere. */
export function hasTerminalStream(): boolean {
  return process.stdin.isTTY || process.stdout.isTTY || process.stderr.isTTY || false;
}

/**
 * Calls `hear` at SIGHUP, which comes once or twice when the terminal is closed; with `nohup` never.
 * After that no standard stream leads to the terminal, but a person may have seen to that, too.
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

/** Node aborts when it cannot set back a terminal at its exit. So one that is gone ends it by its signal. */
function endWithTerminal(): void {
  if (hasTerminal()) return;
  process.removeAllListeners("SIGHUP");
  process.kill(process.pid, "SIGHUP");
}

/**
 * Node forgets at its start that SIGHUP was to be ignored, and `nohup` is no process any more. Traces of it
 * are left:
 *
 * - its name in `_`, where bash, zsh and ksh put the program that they start;
 * - a standard input that can only be written, in place of the terminal, by the one of GNU;
 * - a script that it runs and that runs us: the shell ignores SIGHUP still.
 */
function hasTraceOfNohup(): boolean {
  if (basename(process.env["_"] ?? "") === "nohup") return true;
  const access = /^flags:.*([0-7])$/m.exec(readProc("self/fdinfo/0"))?.[1];
  const ignored = /^SigIgn:.*([0-9a-f])$/m.exec(readProc(`${process.ppid}/status`))?.[1];
  return (Number(access) & 3) === constants.O_WRONLY || parseInt(ignored ?? "0", 16) % 2 === 1;
}

/** Empty where there is no /proc. */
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
