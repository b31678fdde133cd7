/**
 * Selects the subcommand of `paxlock` and runs it.
 *
 * Results go to standard output. An error is printed as one line on standard error.
 */
import { closest } from "../config/closest.ts";
import { platformProblem } from "../config/platform.ts";
import { quote } from "../config/values.ts";
import { VERSION } from "../config/version.ts";
import { COMMANDS } from "./command-table.ts";
import { commandHelp, generalHelp, SUMMARIES } from "./help.ts";
import { CommandFailed, complain, EXIT, UsageError } from "./output/complain.ts";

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
      const found = COMMANDS.get(command);
      if (found === undefined) throw new UsageError(unknownCommand(command));
      const problem = found.definition.needsPosix ? platformProblem(`paxlock ${command}`) : null;
      if (asksForHelp(rest)) help([command, ...rest]);
      else if (problem !== null) throw new CommandFailed(problem);
      else await (await found.load())(rest);
    }
  }
}

function help(words: readonly string[]): void {
  const topic = words.find((word) => word !== "--all") ?? "help";
  const text = commandHelp(topic, words.includes("--all"));
  if (text === null) throw new UsageError(unknownCommand(topic));
  process.stdout.write(text);
}

function unknownCommand(name: string): string {
  if (name.startsWith("-")) {
    // The value may be a password.
    const option = name.replace(/=.*/s, "=…");
    return `the command comes first: paxlock serve ${quote(option).slice(1, -1)}; see "paxlock --help"`;
  }
  const guess = closest(name, SUMMARIES.keys());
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
