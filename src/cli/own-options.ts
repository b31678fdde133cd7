/**
 * Separates a subcommand's own options from server options.
 *
 * Some subcommands also accept server options, so that the configuration that starts a node can be used to
 * connect to it.
 */
import { readFileSync } from "node:fs";
import { parseArgs, type ParseArgsConfig } from "node:util";
import type { Configuration } from "../config/configuration.ts";
import { loadConfiguration } from "../config/load.ts";
import { findOption, OPTIONS } from "../config/options.ts";
import { strayArgument } from "../config/stray-argument.ts";
import { ambiguityOf, parseDuration, showDuration } from "../config/quantities.ts";
import { unknownName } from "../config/unknown-name.ts";
import { quote } from "../config/values.ts";
import { UsageError } from "./output/complain.ts";
import type { Command, CommandOption } from "./commands/definition.ts";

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
export function splitOptions(argv: readonly string[], command: Command): SplitOptions {
  const { operands: names = [], takesCommand = false } = command;
  const dashes = takesCommand ? argv.indexOf("--") : -1;
  const args = dashes < 0 ? argv : argv.slice(0, dashes);
  const operandsMax = command.repeatsOperand ? Infinity : names.length;
  const wordsMax = takesCommand && dashes < 0 ? Infinity : operandsMax;
  const own = new Map<string, string>();
  const serve: string[] = [];
  const words: string[] = [];
  for (const token of tokenize(args, command)) {
    if (token.kind === "option-terminator") {
      // `--` is only for operands that begin with a dash.
      if (names.length === 0) throw new UsageError(unknownOption("", command));
    } else if (token.kind === "positional" && words.length < wordsMax) {
      words.push(token.value);
    } else if (words.length > operandsMax) {
      throw new UsageError(needsDashes(args[token.index] ?? ""));
    } else if (token.kind === "positional" || !token.rawName.startsWith("--")) {
      throw new UsageError(
        `${strayArgument(args, token.index)}: options are written --name value; ${seeHelp(command)}`,
      );
    } else {
      const option = command.options.find(({ name, alias }) => [name, alias].includes(token.name));
      const value = valueOf(token, option ?? serveOption(token.name, command));
      if (option === undefined) serve.push(token.rawName, value);
      else own.set(option.name, joined(own.get(option.name), option, value));
    }
  }
  const operands = words.slice(0, operandsMax);
  const run = dashes < 0 ? words.slice(operandsMax) : argv.slice(dashes + 1);
  const missing = names[operands.length] ?? (takesCommand && run.length === 0 ? "command" : null);
  if (missing !== null && !command.hasOptionalOperands) {
    throw new UsageError(`the ${missing} is missing; ${seeHelp(command)}`);
  }
  return { own, serve, operands, command: run };
}

type Token = NonNullable<ReturnType<typeof parseArgs>["tokens"]>[number];

/**
 * Splits the arguments into tokens. Strict mode is off, because it rejects values such as `-1`, and its errors may
 * quote a password.
 */
const NEGATIVE_NUMBER = /^-(\d+(\.\d+)?|inf)$/;

function tokenize(args: readonly string[], command: Command): readonly Token[] {
  const options: ParseArgsConfig["options"] = {};
  for (const { name } of OPTIONS) options[name] = { type: "string" };
  for (const { name, alias = name, placeholder } of command.options) {
    options[name] = options[alias] = { type: placeholder === undefined ? "boolean" : "string" };
  }
  const { tokens } = parseArgs({ args: [...args], options, strict: false, tokens: true });
  // `parseArgs` splits a negative number into short options, one for each character.
  return tokens.flatMap((token, at): Token[] => {
    const { kind, index } = token;
    const value = args[index] ?? "";
    if (kind !== "option" || !NEGATIVE_NUMBER.test(value)) return [token];
    return tokens[at - 1]?.index === index ? [] : [{ kind: "positional", index, value }];
  });
}

function serveOption(name: string, command: Command): { readonly placeholder: string } {
  const option = command.rejectsServeOptions ? undefined : findOption(name);
  if (option !== undefined) return option;
  // `parseArgs` takes the value in `--=value` for a name, and that value may be a password.
  throw new UsageError(unknownOption(name.startsWith("=") ? "" : name, command));
}

/** Returns the empty string for a flag. */
function valueOf(
  { rawName, value, inlineValue }: Extract<Token, { kind: "option" }>,
  { placeholder }: Pick<CommandOption, "placeholder">,
): string {
  if (placeholder === undefined) {
    if (value !== undefined) throw new UsageError(`${rawName} takes no value`);
    return "";
  }
  // "--dir --json" is a missing value, not a directory named "--json".
  if (value === undefined || (!inlineValue && value.startsWith("--"))) {
    throw new UsageError(`${rawName} needs a value: ${rawName} <${placeholder}>`);
  }
  return value;
}

function joined(before: string | undefined, { repeats }: CommandOption, value: string): string {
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

function unknownOption(name: string, command: Command): string {
  const names = command.options.map((each) => `--${each.name}`);
  if (!command.rejectsServeOptions) names.push(...OPTIONS.map((each) => `--${each.name}`));
  return `unknown option ${unknownName(`--${name}`, names)}; ${seeHelp(command)}`;
}

function seeHelp({ name }: Command): string {
  return `see "paxlock help ${name.split(" ")[0] ?? name}"`;
}

/** Loads the configuration from `argv`, the environment and the configuration file. Throws a `UsageError` if invalid. */
export function loadProcessConfiguration(
  argv: readonly string[],
  readFile = (path: string): Uint8Array => readFileSync(path),
): Configuration {
  const loaded = loadConfiguration({
    argv,
    env: process.env,
    workingDirectory: process.cwd(),
    readFile,
  });
  if (!loaded.ok) throw new UsageError(loaded.message);
  return loaded.configuration;
}
