/** Generates the output of `paxlock --help` and `paxlock help <command>` from the command and option tables. */
import type { Option, OptionName } from "../config/options.ts";
import { environmentName, OPTIONS, SECTIONS } from "../config/options.ts";
import { describeBounds, describeDefault, describeUnit } from "../config/values.ts";
import { COMMANDS } from "./command-table.ts";
import type { Command } from "./commands/definition.ts";

const WIDTH = 92;

/** The options that `paxlock help serve` shows without `--all`: those of a production node, and a few for a trial. */
const COMMON_OPTIONS: ReadonlySet<string> = new Set<OptionName>([
  ...(["port", "bind", "sentinel-port", "cluster-port", "http-port", "https-port"] as const),
  ...([
    "tls-port",
    "tls-cert-file",
    "tls-key-file",
    "tls-ca-cert-file",
    "tls-auth-clients",
  ] as const),
  ...(["dir", "node-id", "cluster-id", "peers", "join", "bootstrap"] as const),
  ...(["peer-tls-cert", "peer-tls-key", "peer-tls-ca"] as const),
  ...(["requirepass-file", "log-level", "history", "config"] as const),
]);

/** The summary of every command, including `help`. */
export const SUMMARIES: ReadonlyMap<string, string> = new Map([
  ...Array.from(COMMANDS, ([name, { definition }]) => [name, definition.summary] as const),
  ["help", "Explains a command and its options: paxlock help serve."],
]);

/** The text of `paxlock --help`. */
export function generalHelp(): string {
  const width = Math.max(...[...SUMMARIES.keys()].map((name) => name.length)) + 2;
  const lines = (isAdvanced: boolean): string[] =>
    [...SUMMARIES]
      .filter(([name]) => (COMMANDS.get(name)?.definition.isAdvanced ?? false) === isAdvanced)
      .map(([name, meaning]) => `  ${name.padEnd(width)}${meaning}`);
  return [
    "paxlock: a distributed lock server that speaks the Redis protocol.",
    "",
    "Usage: paxlock <command> [options]",
    "",
    "Everyday commands:",
    ...lines(false),
    "",
    "Advanced commands:",
    ...lines(true),
    "",
    "Options:",
    "  -h, --help     Prints this help, or the help of the given command.",
    "  -v, --version  Prints the version.",
    "",
    "Start a new node and try it from another terminal (omit --bootstrap at later starts):",
    "  paxlock serve --bootstrap yes --port 6379 --dir ./paxlock-data",
    "  redis-cli -p 6379 SET my-lock me NX PX 30000",
    "",
    "Or start three nodes on this machine, in a separate directory:",
    "  paxlock local --dir ./paxlock-cluster",
    "  paxlock status",
    "",
  ].join("\n");
}

/** Returns the help page of a command, or null for an unknown command. `showsAll` includes the rare options of serve. */
export function commandHelp(name: string, showsAll = false): string | null {
  if (name === "help") return generalHelp();
  const command = COMMANDS.get(name)?.definition;
  if (command === undefined) return null;
  return "options" in command ? pageText(command) : serveHelp(showsAll);
}

function pageText(command: Command): string {
  const { does, usage, paragraphs } = command;
  const lines = [`paxlock ${command.name}: ${does}`, "", `Usage: ${usage}`];
  for (const paragraph of paragraphs) lines.push("", ...wrap(paragraph, ""));
  lines.push("", "Options:");
  for (const { name, placeholder, meaning, default: value } of command.options) {
    lines.push("", `  --${name}${placeholder === undefined ? "" : ` <${placeholder}>`}`);
    lines.push(...wrap(meaning, "      "));
    if (value !== undefined) lines.push(...wrap(`Default: ${value}.`, "      "));
  }
  if (!command.rejectsServeOptions) {
    lines.push(
      "",
      ...wrap('The options of serve are also accepted: see "paxlock help serve".', "  "),
    );
  }
  return `${lines.join("\n")}\n`;
}

/** The text of `paxlock help serve`: the options with their units, defaults, ranges and risks. */
export function serveHelp(showsAll = false): string {
  const lines = [
    "paxlock serve: starts a node.",
    "",
    "Usage: paxlock serve [--option value]...",
    "",
    ...wrap(
      "Set an option on the command line (--port 7000), in the environment (PAXLOCK_PORT=7000) or in the --config file (port 7000), in that order of precedence.",
      "",
    ),
    "",
    ...wrap(
      "Sizes accept the suffixes b, k, kb, m, mb, g and gb, and Ki, Mi and Gi. As in Redis, 1k is 1000 bytes and 1kb is 1024. Times accept us, ms, s, m, h, d, w, mo (31 days) and y (366 days), as in 1.5s or 1m30s. A number without a suffix is in the unit shown for the option.",
      "",
    ),
    "",
    ...wrap(
      "SIGTERM, SIGINT and SIGHUP (sent when the terminal closes) stop the node gracefully. A second SIGTERM or SIGINT stops it immediately, without losing acknowledged writes. Under nohup, the node keeps running without the terminal. A node that was started with an IPC channel stops gracefully when the channel closes. Exit codes: 0 graceful stop; 1 the node could not start or continue; 2 invalid option; 70 internal error; 78 the node must not serve with its data directory, so do not restart it.",
      "",
    ),
  ];
  const shown = OPTIONS.filter(({ name }) => showsAll || COMMON_OPTIONS.has(name));
  for (const section of SECTIONS) {
    const options = shown.filter((option) => option.section === section);
    if (options.length > 0) lines.push("", `${section}:`);
    for (const option of options) lines.push("", ...optionHelp(option));
  }
  const hidden = OPTIONS.length - shown.length;
  if (hidden > 0) lines.push("", `To see ${hidden} more options, run "paxlock help serve --all".`);
  return `${lines.join("\n")}\n`;
}

function optionHelp(option: Option): string[] {
  const unit = describeUnit(option);
  const value = [
    `Default: ${describeDefault(option) ?? "empty"}.`,
    `Value: ${describeBounds(option)}${unit === null ? "" : ` (${unit})`}.`,
  ];
  if (option.zero !== undefined) {
    value.push(
      option.zero.startsWith("empty: ") ? `Empty: ${option.zero.slice(7)}.` : `0: ${option.zero}.`,
    );
  }
  if (option.kind === "duration" && option.minusOne !== undefined) {
    value.push(`-1: ${option.minusOne}.`);
  }
  return [
    `  --${option.name} <${option.placeholder}>  ${environmentName(option)}`,
    ...wrap(option.meaning, "      "),
    ...wrap(value.join(" "), "      "),
    ...wrap(`Caution: ${option.danger}`, "      "),
  ];
}

/** Wraps text at word boundaries to the page width. */
function wrap(text: string, indent: string): string[] {
  const lines: string[] = [];
  let line = indent;
  for (const word of text.split(" ")) {
    if (line !== indent && line.length + 1 + word.length > WIDTH) {
      lines.push(line);
      line = indent;
    }
    line += line === indent ? word : ` ${word}`;
  }
  lines.push(line);
  return lines;
}
