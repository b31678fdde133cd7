/**
 * Separates a subcommand's own options from server options.
 *
 * Some subcommands also accept server options, so that the configuration that starts a node can be used to
 * connect to it.
 */
import { readFileSync } from "node:fs";
import { closest } from "../config/closest.ts";
import type { Configuration } from "../config/configuration.ts";
import { loadConfiguration } from "../config/load.ts";
import { OPTIONS } from "../config/options.ts";
import { strayArgument } from "../config/stray-argument.ts";
import { ambiguityOf, parseDuration, showDuration } from "../config/quantities.ts";
import { quote } from "../config/values.ts";
import { UsageError } from "./output/complain.ts";
import type { OwnCommand, OwnOption } from "./own-commands.ts";

export interface SplitOptions {
  /** The command's own options by name. A flag without a value maps to the empty string. */
  readonly own: ReadonlyMap<string, string>;
  /** The options of `serve` and their values, unparsed. */
  readonly serve: readonly string[];
  /** The positional arguments. All required ones are present. */
  readonly operands: readonly string[];
  /** The command line that `paxlock exec` runs. Empty for other commands. */
  readonly command: readonly string[];
}

/** Splits the arguments that follow the command name. Throws a `UsageError` if they are invalid. */
export function splitOptions(argv: readonly string[], command: OwnCommand): SplitOptions {
  const own = new Map<string, string>();
  const serve: string[] = [];
  const { operands: names = [], takesCommand = false } = command;
  const dashes = takesCommand ? argv.indexOf("--") : -1;
  const before = dashes < 0 ? argv : argv.slice(0, dashes);
  const words: string[] = [];
  const operandsMax = command.repeatsOperand ? Infinity : names.length;
  // A key that begins with dashes can be given after `--`.
  const wordsFrom = takesCommand || names.length === 0 ? -1 : argv.indexOf("--");
  for (let index = 0; index < before.length; index += 1) {
    const argument = before[index] ?? "";
    if (index === wordsFrom) continue;
    const isWord = wordsFrom >= 0 && index > wordsFrom;
    if (isWord || !argument.startsWith("-") || argument === "-") {
      if (words.length < operandsMax || (takesCommand && dashes < 0)) {
        words.push(argument);
        continue;
      }
    }
    if (words.length > operandsMax) throw new UsageError(needsDashes(argument));
    if (isWord || !argument.startsWith("--")) {
      throw new UsageError(
        `${strayArgument(before, index)}: options are written --name value; ${seeHelp(command)}`,
      );
    }
    const equals = argument.indexOf("=");
    const name = argument.slice(2, equals < 0 ? undefined : equals);
    const option = command.options.find((each) => each.name === name || each.alias === name);
    const known = OPTIONS.find((each) => each.name === name);
    if (option === undefined && (known === undefined || command.rejectsServeOptions)) {
      throw new UsageError(unknownOption(name, command));
    }
    if (option !== undefined && option.placeholder === undefined) {
      if (equals >= 0) throw new UsageError(`--${name} takes no value`);
      own.set(name, "");
      continue;
    }
    const value = equals >= 0 ? argument.slice(equals + 1) : before[index + 1];
    // "--dir --json" is a missing value, not a directory named "--json".
    if (value === undefined || (equals < 0 && value.startsWith("--"))) {
      const placeholder = option?.placeholder ?? known?.placeholder ?? "value";
      throw new UsageError(`--${name} needs a value: --${name} <${placeholder}>`);
    }
    if (option === undefined) serve.push(`--${name}`, value);
    else own.set(option.name, joined(own.get(option.name), option, value));
    if (equals < 0) index += 1;
  }
  const operands = words.slice(0, operandsMax);
  const run = dashes < 0 ? words.slice(operandsMax) : argv.slice(dashes + 1);
  const missing = names[operands.length] ?? (takesCommand && run.length === 0 ? "command" : null);
  if (missing !== null && !command.hasOptionalOperands) {
    throw new UsageError(`the ${missing} is missing; ${seeHelp(command)}`);
  }
  return { own, serve, operands, command: run };
}

function joined(before: string | undefined, { repeats }: OwnOption, value: string): string {
  return before === undefined || repeats !== true ? value : `${before},${value}`;
}

/** Without `--`, an option could belong either to paxlock or to the command that it runs. */
function needsDashes(argument: string): string {
  return `put -- before a command that has options of its own, such as ${quote(argument)}`;
}

interface NumberOption {
  readonly name: string;
  readonly min: number;
  readonly max: number;
  /** The value if the option is omitted. */
  readonly otherwise: number;
}

/** Reads an integer option. Throws a `UsageError` if it is invalid or out of range. */
export function ownNumber(
  own: ReadonlyMap<string, string>,
  { name, min, max, otherwise }: NumberOption,
): number {
  const text = own.get(name);
  if (text === undefined) return otherwise;
  const value = /^[0-9]{1,15}$/.test(text) ? Number(text) : Number.NaN;
  if (value >= min && value <= max) return value;
  throw new UsageError(`--${name}: ${quote(text)} is not a whole number from ${min} to ${max}`);
}

/** Reads a duration option in milliseconds. Throws a `UsageError` if it is invalid or out of range. */
export function ownDuration(
  own: ReadonlyMap<string, string>,
  { name, min, max, otherwise }: NumberOption,
): number {
  const text = own.get(name);
  if (text === undefined) return otherwise;
  const value = parseDuration(text, "milliseconds");
  if (value !== null && Number.isInteger(value) && value >= min && value <= max) return value;
  const bounds = `${showDuration(min, "milliseconds")} to ${showDuration(max, "milliseconds")}`;
  throw new UsageError(
    `--${name}: ${quote(text)} is not a time from ${bounds}, such as 500ms or 30s${ambiguityOf(text)}`,
  );
}

function unknownOption(name: string, command: OwnCommand): string {
  const names = command.options.map((each) => `--${each.name}`);
  if (!command.rejectsServeOptions) names.push(...OPTIONS.map((each) => `--${each.name}`));
  const guess = closest(`--${name}`, names);
  const shown = quote(`--${name}`).slice(1, -1);
  return `unknown option ${shown}${guess === null ? "" : ` (did you mean ${guess}?)`}; ${seeHelp(command)}`;
}

function seeHelp({ name }: OwnCommand): string {
  return `see "paxlock help ${name.split(" ")[0] ?? name}"`;
}

/** Loads the configuration from `argv`, the environment and the configuration file. Throws a `UsageError` if invalid. */
export function loadProcessConfiguration(argv: readonly string[]): Configuration {
  const loaded = loadConfiguration({
    argv,
    env: process.env,
    workingDirectory: process.cwd(),
    readFile: (path) => readFileSync(path),
  });
  if (!loaded.ok) throw new UsageError(loaded.message);
  return loaded.configuration;
}
