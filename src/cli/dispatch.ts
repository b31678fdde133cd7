/**
 * Selects the subcommand of `paxlock` and runs it.
 *
 * Results go to standard output. An error is printed as one line on standard error.
 */
import { closest } from "../config/closest.ts";
import { platformProblem } from "../config/platform.ts";
import { quote } from "../config/values.ts";
import { VERSION } from "../config/version.ts";
import { commandHelp, COMMANDS, generalHelp } from "./help.ts";
import { CommandFailed, complain, EXIT, UsageError } from "./output/complain.ts";

type Run = (argv: readonly string[]) => Promise<void>;

/** Commands are loaded on demand, so that help and version do not pay for the logger and the storage engine. */
const LOADERS = new Map<string, () => Promise<Run>>([
  ["serve", async () => (await import("./serve.ts")).serve],
  ["local", async () => (await import("./local/local.ts")).local],
  ["status", async () => (await import("./admin/status.ts")).status],
  ["member", async () => (await import("./admin/member.ts")).member],
  ["log", async () => (await import("./log-dump.ts")).log],
  ["exec", async () => (await import("./exec/exec.ts")).exec],
  ["locks", async () => (await import("./locks/locks.ts")).locks],
  ["info", async () => (await import("./locks/lock-info.ts")).info],
  ["break", async () => (await import("./locks/lock-break.ts")).breakLock],
  ["history", async () => (await import("./locks/history.ts")).history],
  ["tenants", async () => (await import("./admin/tenants.ts")).tenants],
  ["split", async () => (await import("./admin/split.ts")).split],
  ["abandon", async () => (await import("./admin/abandon.ts")).abandon],
  ["backup", async () => (await import("./backup/backup.ts")).backup],
  ["restore", async () => (await import("./restore/restore.ts")).restore],
  ["verify", async () => (await import("./admin/verify.ts")).verify],
  ["move", async () => (await import("./admin/move.ts")).move],
  ["import", async () => (await import("./import/import.ts")).importLocks],
]);

const POSIX_ONLY: ReadonlySet<string> = new Set(["serve", "local", "exec"]);

export async function dispatch(argv: readonly string[]): Promise<void> {
  try {
    await run(argv);
  } catch (thrown) {
    if (!(thrown instanceof CommandFailed)) throw thrown;
    complain(thrown.message, thrown.exitCode);
  }
}

async function run(argv: readonly string[]): Promise<void> {
  const [command, ...rest] = argv;
  switch (command) {
    case "help":
      help(rest);
      return;
    case "-h":
    case "--help":
      process.stdout.write(generalHelp());
      return;
    case "-v":
    case "--version":
      process.stdout.write(`${VERSION}\n`);
      return;
    case undefined:
      process.stderr.write(generalHelp());
      process.exitCode = EXIT.usage;
      return;
    default: {
      const load = LOADERS.get(command);
      if (load === undefined) throw new UsageError(unknownCommand(command));
      const problem = POSIX_ONLY.has(command) ? platformProblem(`paxlock ${command}`) : null;
      if (asksForHelp(rest)) help([command]);
      else if (problem !== null) throw new CommandFailed(problem);
      else await (await load())(rest);
    }
  }
}

function help(topics: readonly string[]): void {
  const [topic = "help"] = topics;
  const text = commandHelp(topic);
  if (text === null) throw new UsageError(unknownCommand(topic));
  process.stdout.write(text);
}

function unknownCommand(name: string): string {
  if (name.startsWith("-")) {
    // The value may be a password.
    const option = name.replace(/=.*/s, "=…");
    return `the command comes first: paxlock serve ${quote(option).slice(1, -1)}; see "paxlock --help"`;
  }
  const guess = closest(name, COMMANDS.keys());
  return `unknown command ${quote(name)}${guess === null ? "" : ` (did you mean ${guess}?)`}; see "paxlock --help"`;
}

/**
 * Checks for a help flag. Arguments after `--` are ignored, because they belong to the command that `paxlock
 * exec` runs.
 */
function asksForHelp(argv: readonly string[]): boolean {
  const dashes = argv.indexOf("--");
  const own = dashes < 0 ? argv : argv.slice(0, dashes);
  return own.includes("--help") || own.includes("-h");
}
