/** Runs a command in a pseudo-terminal, using `script` from Debian's bsdutils. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { ManagedProcess, type SpawnOptions } from "./managed-process.ts";
import { paxlockCommand } from "./paxlock-process.ts";
import { findProgram } from "./programs.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";

/**
 * Starts a command as the first process of a terminal. The returned process has the screen as its output and
 * the command's exit code, and SIGKILL closes the terminal. `streams` may hold shell redirections.
 */
export function startOnTerminal(
  { command, args, ...rest }: SpawnOptions,
  streams = "",
): ManagedProcess {
  const line = [command, ...args].map((word) => `'${word.replaceAll("'", "'\\''")}'`).join(" ");
  const program = findProgram("script") ?? "script";
  const terminal = ["-qefc", `exec ${line} ${streams}`, "/dev/null"];
  return new ManagedProcess({ command: program, args: terminal, ...rest });
}

/** Runs a command in a terminal. `person` is a shell command whose output is typed into it. */
export async function onTerminal(
  args: readonly string[],
  { person, cwd }: { readonly person: string; readonly cwd: string },
): Promise<string> {
  const command = paxlockCommand(args, {}, cwd);
  const line = [command.command, ...command.args].map((word) => `'${word}'`).join(" ");
  const until = "until grep -q COMMAND_EXIT_CODE screen; do sleep 0.05; done";
  const program = findProgram("script") ?? "script";
  const shell = `touch screen; (${person}; ${until}) | ${program} -qefc "stty cols 160; exec ${line}" screen`;
  const child = new ManagedProcess({
    command: "/bin/sh",
    args: ["-c", shell],
    cwd,
    ...(command.env && { env: command.env }),
  });
  await child.waitForExit(30_000);
  return readFileSync(join(cwd, "screen"), "utf8");
}

/** Runs a command on a terminal and answers its yes-or-no question. Returns the screen, which ends with the exit code. */
export function answerOnTerminal(args: readonly string[], answer: "y" | "n"): Promise<string> {
  const person = `until grep -q 'y/N\\|COMMAND_EXIT_CODE' screen; do sleep 0.05; done; echo ${answer}`;
  return withTemporaryDirectory((cwd) => onTerminal(args, { cwd, person }));
}
