/**
 * Generates documentation sections from the code's declarations: commands, differences, errors, options,
 * metrics, layers, dependencies and limits. `npm run docs` writes them, and `docs.test.ts` checks them.
 *
 * Each section appears in one page, between `<!-- generated: name -->` and `<!-- /generated: name -->`. To
 * add one, add a row to {@link SECTIONS} and the two markers to a page.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { groupBy } from "../../src/base/collections/group-by.ts";
import * as limits from "../../src/base/limits.ts";
import { ERROR_CODES, type ErrorCode } from "../../src/commands/error-codes.ts";
import type { CommandSpec } from "../../src/commands/spec.ts";
import { ALL } from "../../src/commands/table.ts";
import { OPTIONS, SECTIONS as OPTION_SECTIONS } from "../../src/config/options.ts";
import type { Option } from "../../src/config/options.ts";
import { describeBounds, describeDefault } from "../../src/config/values.ts";
import { METRICS } from "../../src/http/metrics.ts";
import { corpusExceptions, corpusResults } from "../corpus/summary.ts";
import { isRepeatedThroughAgent, kindOf, readResults, type Result } from "../libraries/results.ts";
import { MEANT_DIFFERENCES } from "../differential/meant-differences.ts";
import { auditSection } from "./audit.ts";
import { COMMAND_GROUPS, COMMAND_NOTES, OWN_GROUPS } from "./command-notes.ts";
import { commandSyntax } from "./command-syntax.ts";
import { DEPENDENCY_REASONS, DEV_DEPENDENCY_REASONS } from "./dependency-reasons.ts";
import { definitionsIn, invariantRows, readSources } from "./invariants.ts";
import { layers, mermaid } from "./layers.cjs";
import { MISSING_COMMANDS } from "./missing-commands.ts";
import { readPages, type Pages } from "./pages.ts";
import { USER_LIMITS, type LimitRow } from "./user-limits.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));

/** The generators of the parts, by name. Each returns Markdown. */
export const SECTIONS: ReadonlyMap<string, () => string> = new Map([
  ["commands", () => commandTables(ALL)],
  ["missing-commands", missingTable],
  ["differences", differenceTable],
  ["errors", () => errorTable(ERROR_CODES)],
  ["options", () => optionTables(OPTIONS)],
  ["metrics", metricTable],
  ["layers-drawing", () => fenced("mermaid", mermaid())],
  ["layers", layerTable],
  ["invariants", invariantTable],
  ["audit", auditList],
  ["dependencies", dependencyTable],
  ["limits", limitTables],
  ["libraries", () => librarySentence(readResults())],
  ["library-results", () => libraryTable(readResults())],
  ["corpus", () => corpusExceptions(markdownTable)],
  ["corpus-results", () => corpusResults(markdownTable)],
]);

/** Returns the pages with all sections regenerated, and any problems with their markers. */
export function withSections(before: Pages): {
  readonly pages: Pages;
  readonly problems: string[];
} {
  const problems: string[] = [];
  const seen: string[] = [];
  const pattern = /^<!-- generated: (\S+) -->\n([^]*?)^<!-- \/generated: (\S+) -->$/gm;
  const pages = new Map<string, string>();
  for (const [path, text] of before) {
    const written = text.replace(pattern, (whole, name: string, _: string, end: string) => {
      const make = SECTIONS.get(name);
      seen.push(name);
      if (end !== name) problems.push(`${path}: the part ${name} ends as ${end}`);
      if (make !== undefined && end === name) return section(name, make());
      if (make === undefined) problems.push(`${path}: nothing makes the part ${name}`);
      return whole;
    });
    pages.set(path, written);
  }
  for (const name of SECTIONS.keys()) {
    const count = seen.filter((other) => other === name).length;
    if (count !== 1) problems.push(`the part ${name} is there ${count} times, not once`);
  }
  return { pages, problems };
}

/** Prettier would pad the tables to their longest cell, so that one new row changes every line. */
function section(name: string, body: string): string {
  return [
    `<!-- generated: ${name} -->`,
    "<!-- prettier-ignore-start -->",
    body.trimEnd(),
    "<!-- prettier-ignore-end -->",
    `<!-- /generated: ${name} -->`,
  ].join("\n\n");
}

// --- tables ---------------------------------------------------------------------------------------

/** Formats a Markdown table. Only characters that would end a cell are escaped. */
export function markdownTable(
  head: readonly string[],
  rows: readonly (readonly string[])[],
): string {
  const line = (cells: readonly string[]): string =>
    `| ${cells.map((cell) => cell.replace(/\n/g, " ").replaceAll("|", "\\|")).join(" | ")} |\n`;
  return `${line(head)}|${"---|".repeat(head.length)}\n${rows.map(line).join("")}`;
}

/** These sections read every source file, so they are made once. */
let invariantIndex: string | undefined;
let auditText: string | undefined;

function auditList(): string {
  return (auditText ??= auditSection(readSources()));
}

function invariantTable(): string {
  return (invariantIndex ??= markdownTable(
    ["letter", "subject", "defined in"],
    invariantRows(definitionsIn(readSources(), readPages())),
  ));
}

function fenced(language: string, text: string): string {
  return `\`\`\`${language}\n${text}\`\`\`\n`;
}

function missingTable(): string {
  const rows = MISSING_COMMANDS.map(({ what, names, instead }) => {
    return [what, names.map(commandName).join(" "), instead];
  });
  return markdownTable(["category", "commands", "alternative"], rows);
}

/** Paxlock's own commands with their syntax, then the names of the Redis commands, then notes on those. */
export function commandTables(specs: readonly CommandSpec[]): string {
  const groups = [...COMMAND_GROUPS].map(([group, title]) => ({
    title,
    isOwn: OWN_GROUPS.has(group),
    members: specs.filter((spec) => spec.group === group),
  }));
  const own = groups
    .filter(({ isOwn }) => isOwn)
    .map(({ title, members }) => {
      const rows = members.flatMap((spec) => spec.subcommands ?? [spec]).map(commandRow);
      return `## ${title}\n\n${markdownTable(["command", "description"], rows)}`;
    });
  const supported = groups
    .filter(({ isOwn }) => !isOwn)
    .map(({ title, members }) => [
      title,
      [...members]
        .sort((one, other) => (one.name < other.name ? -1 : 1))
        .map(nameWithSubcommands)
        .join(" "),
    ]);
  const notes = COMMAND_NOTES.map(({ commands, note }) => [
    commands.map(commandName).join(" "),
    note,
  ]);
  return [
    ...own,
    `## Redis commands\n\n${markdownTable(["category", "supported commands"], supported)}`,
    `## Notes on Redis commands\n\n${markdownTable(["command", "difference from Redis 7.2"], notes)}`,
  ].join("\n");
}

/** Users never send an internal command, so its row says only which program does. */
function commandRow(spec: CommandSpec): string[] {
  const internal = /^Internal: [^.]*/.exec(spec.summary)?.[0];
  return internal === undefined
    ? [`\`${commandSyntax(spec)}\``, `${spec.summary}.`]
    : [commandName(spec.name), `${internal}.`];
}

function commandName(name: string): string {
  return `\`${name.replace("|", " ").toUpperCase()}\``;
}

function nameWithSubcommands({ name, subcommands }: CommandSpec): string {
  if (subcommands === undefined) return commandName(name);
  const words = subcommands.map((sub) => sub.name.slice(name.length + 1).toUpperCase());
  return `${commandName(name)} (${words.join(", ")})`;
}

/** Counts the libraries of which every run passed. */
export function librarySentence(results: readonly Result[]): string {
  const failed = new Set(results.filter(({ passed }) => passed === null).map(keyOfLibrary));
  const passed = results.filter((result) => !failed.has(keyOfLibrary(result)));
  const libraries = new Set(passed.map(keyOfLibrary)).size;
  const languages = [...new Set(passed.map(({ language }) => language))].sort();
  const last = languages.pop() ?? "";
  return `Paxlock is tested with ${libraries} unmodified Redis libraries for ${languages.join(", ")} and ${last} ([list](docs/reference/libraries.md)).\n`;
}

function keyOfLibrary({ language, library }: Result): string {
  return `${language} ${library}`;
}

/** One row for each library version. A kind of test is marked as failed if any of its runs failed. */
export function libraryTable(results: readonly Result[]): string {
  const versions = groupBy(results, (result) => `${keyOfLibrary(result)} ${result.version}`);
  const rows = [...versions.values()].map((runs) => {
    const [{ library, version, language }] = runs as [Result];
    const direct = runs.filter((run) => !isRepeatedThroughAgent(run));
    const byPort = [...groupBy(direct, ({ mode }) => PORTS[mode])];
    const others = [...groupBy(byPort, ([, ofPort]) => kindsOf(ofPort))].map(
      ([kinds, ports]) => `${ports.map(([port]) => port).join(", ")}: ${kinds}`,
    );
    const throughAgent = kindsOf(runs.filter(isRepeatedThroughAgent));
    return [`${library} ${version}`, language, throughAgent, others.join("; ")];
  });
  const head = ["library", "language", "tests through an agent", "further tests, by port"];
  return markdownTable(head, rows);
}

function kindsOf(runs: readonly Result[]): string {
  const kinds = [...new Set(runs.map(kindOf))].sort().map((kind) => {
    const hasFailed = runs.some((run) => kindOf(run) === kind && run.passed === null);
    return hasFailed ? `**${kind} failed**` : kind;
  });
  return kinds.join(", ");
}

const PORTS: Readonly<Record<Result["mode"], string>> = {
  "one address": "main",
  Redlock: "Redlock",
  Sentinel: "Sentinel",
  cluster: "Cluster",
};

/** How the titles begin of the differences that the manual describes outside their table. */
const DESCRIBED_ELSEWHERE = [
  "Stream commands",
  "Keys are limited",
  "Expiry times above",
  "A script that exceeds a limit",
];

/** The tests compare with Redis 7.0 and the manual with 7.2, so the changes between the two are left out. */
function differenceTable(): string {
  const listed = MEANT_DIFFERENCES.filter(
    ({ title, reason }) =>
      reason !== "As in Redis 7.2." &&
      !DESCRIBED_ELSEWHERE.some((start) => title.startsWith(start)),
  );
  return markdownTable(
    ["difference", "reason"],
    listed.map(({ title, reason }) => [title, reason]),
  );
}

const RETRY: Readonly<Record<ErrorCode["retry"], string>> = {
  never: "no",
  "after-change": "after a change",
  safe: "yes",
};

/** Every error code with what a client should do about it. */
export function errorTable(codes: readonly ErrorCode[]): string {
  return markdownTable(
    ["code", "meaning", "retry", "what to do"],
    codes.map(({ code, meaning, retry, advice }) => [`\`${code}\``, meaning, RETRY[retry], advice]),
  );
}

/** One table for each section of the options. */
export function optionTables(options: readonly Option[]): string {
  return OPTION_SECTIONS.map((title) => {
    const rows = options.filter(({ section: of }) => of === title).map(optionRow);
    return `## ${title}\n\n${markdownTable(["option", "default", "description"], rows)}`;
  }).join("\n");
}

/** Sentences that many options repeat, and that the introduction of the page states once. */
const STATED_ONCE =
  /^(If empty: (none|no [\w ]+)|The advertised port must reach this node|0: the listening port)\.$/;

function optionRow(option: Option): string[] {
  const minusOne = option.kind === "duration" ? option.minusOne : undefined;
  const sentences = [
    option.meaning,
    option.danger,
    allowedValues(option),
    option.zero === undefined ? null : `${specialValue(option.zero)}.`,
    minusOne === undefined ? null : `-1: ${minusOne}.`,
  ];
  const unit = option.kind === "duration" ? ` (${option.unit})` : "";
  return [
    `\`--${option.name}\`${unit}`,
    describeDefault(option) ?? "",
    sentences.filter((sentence) => sentence !== null && !STATED_ONCE.test(sentence)).join(" "),
  ].map((cell) => cell.replace(/[*$]/g, "\\$&"));
}

/**
 * Describes an option's allowed values. Returns null if they are obvious, as for a port or a path, or practically
 * unlimited.
 */
function allowedValues(option: Option): string | null {
  if (option.kind === "choice") return `Values: ${option.choices.join(", ")}.`;
  if (!("min" in option) || option.placeholder === "port") return null;
  if (option.kind === "duration" && option.max >= 2 ** 31 - 1) return null;
  return `Range: ${describeBounds(option).replace(/^.*? from |, or -1$/g, "")}.`;
}

function specialValue(zero: string): string {
  return zero.startsWith("empty: ") ? zero.replace("empty", "If empty") : `0: ${zero}`;
}

function metricTable(): string {
  const rows = METRICS.map(({ name, help }) => [`\`${name}\``, `${help}.`]);
  return markdownTable(["metric", "meaning"], rows);
}

function layerTable(): string {
  const ranks = [...layers].sort((one, other) => one.rank - other.rank);
  const absent = ranks.filter(({ folder }) => !existsSync(join(root, "src", folder)));
  const table = markdownTable(
    ["directory", "contents", "pure", "packages"],
    ranks
      .filter((layer) => !absent.includes(layer))
      .map(({ folder, holds, pure, ports, packages = [] }) => [
        `[\`${folder}\`](${folder})`,
        holds,
        pure ? "yes" : ports === true ? "ports only" : "no",
        packages.map((name) => `\`${name}\``).join(", "),
      ]),
  );
  if (absent.length === 0) return table;
  const names = absent.map(({ folder }) => `\`${folder}\``).join(", ");
  return `${table}\nThe diagram also shows planned directories that have no code yet: ${names}.\n`;
}

function dependencyTable(): string {
  const rows = (reasons: ReadonlyMap<string, string>): string[][] =>
    [...reasons].map(([name, reason]) => [`\`${name}\``, reason]);
  return [
    markdownTable(["runtime package", "purpose"], rows(DEPENDENCY_REASONS)),
    markdownTable(["development package", "purpose"], rows(DEV_DEPENDENCY_REASONS)),
  ].join("\n");
}

// --- limits ---------------------------------------------------------------------------------------

/** A constant with the first paragraph of its comment, split after the first sentence. */
interface Limit {
  readonly name: string;
  readonly subject: string;
  readonly reason: string;
}

/** The documented constants of a file, in order. */
export function documentedLimits(source: string): Limit[] {
  const pattern = /\/\*\*((?:(?!\*\/)[^])*)\*\/\nexport const ([A-Z][A-Z0-9_]*)\b/g;
  return [...source.matchAll(pattern)].map(([, comment = "", name = ""]) => {
    const [paragraph = ""] = comment.split("\n *\n");
    const [subject = "", ...rest] = paragraph
      .replace(/^\s*\* ?/gm, "")
      .replace(/\s+/g, " ")
      .trim()
      .split(". ");
    return { name, subject, reason: rest.join(". ") };
  });
}

function limitTables(): string {
  const source = readFileSync(join(root, "src/base/limits.ts"), "utf8");
  const documented = new Map(documentedLimits(source).map((limit) => [limit.name, limit]));
  const undocumented = Object.keys(limits).filter((name) => !documented.has(name));
  if (undocumented.length > 0) throw new Error(`no comment above ${undocumented.join(", ")}`);
  const values = new Map(Object.entries(limits));
  const cells = (row: LimitRow): string[] => {
    const names = typeof row === "string" ? ([row] as const) : row;
    const { subject = "", reason = "" } = documented.get(names[0]) ?? {};
    if (reason === "") throw new Error(`the comment above ${names[0]} gives no reason`);
    const shown = names.map((name) => limitValue(name, values.get(name) ?? NaN));
    return [subject, shown.join(", and in total "), reason];
  };
  return [...USER_LIMITS]
    .map(
      ([title, rows]) =>
        `## ${title}\n\n${markdownTable(["limit", "value", "reason"], rows.map(cells))}`,
    )
    .join("\n");
}

const KILOBYTE = 1024;

/** Formats a value in the unit that the constant's name implies. */
export function limitValue(name: string, value: number): string {
  if (/(^|_)MS(_|$)/.test(name)) return `${withPowers(value)} ms`;
  if (!/(^|_)BYTES(_|$)/.test(name)) return withPowers(value);
  if (value % KILOBYTE ** 3 === 0) return `${value / KILOBYTE ** 3} GB`;
  if (value % KILOBYTE ** 2 === 0) return `${value / KILOBYTE ** 2} MB`;
  if (value % KILOBYTE === 0) return `${value / KILOBYTE} KB`;
  return `${withPowers(value)} bytes`;
}

function withPowers(value: number): string {
  const exponent = Math.log2(value);
  return Number.isInteger(exponent) && exponent >= 30
    ? `2^${exponent}`
    : value.toString().replace(/\B(?=(\d{3})+$)/g, ",");
}
