/** Formats the audit list for `src/README.md`. */
import { CORE_PARTS, FEATURE_PARTS, type FileNames, type Part } from "./audit-list.ts";
import type { Files } from "./invariants.ts";

/** The counts are this coarse so that an ordinary commit does not change them. */
const FILES_STEP = 25;
const LINES_STEP = 5000;

/** Returns the paths from the project's root. */
export function pathsOf(files: FileNames): string[] {
  return Object.entries(files).flatMap(([directory, names]) =>
    names.split(" ").map((name) => `src/${directory}/${name === "*" ? "" : `${name}.ts`}`),
  );
}

function sizeOf(parts: readonly Part[], sources: Files): string {
  const texts = parts.flatMap(({ files }) => pathsOf(files)).map((path) => sources.get(path) ?? "");
  const lines = texts.join("").split("\n").length;
  const rounded = (count: number, step: number): string =>
    (Math.round(count / step) * step).toLocaleString("en-US");
  return `about ${rounded(texts.length, FILES_STEP)} files and ${rounded(lines, LINES_STEP)} lines`;
}

function itemOf({ title, claim, labels, files, test, bug }: Part, number: number): string {
  const directories = Object.entries(files).map(([directory, names]) => {
    const links = names.split(" ").map((name) => `[${name}](${directory}/${name}.ts)`);
    return `\`${directory}\`: ${links.join(", ")}`;
  });
  const marker = `${number}. `;
  return [
    `${marker}**${title}.** ${claim} [${labels}]`,
    `- ${directories.join("; ")}.`,
    `- [\`${test}\`](../test/${test}) catches "${bug.replace(/ \[\w+\]$/, "")}".`,
  ].join(`\n${" ".repeat(marker.length)}`);
}

export function auditSection(sources: Files): string {
  return [
    `Every lock depends on these parts, which have ${sizeOf(CORE_PARTS, sources)}:`,
    CORE_PARTS.map((part, index) => itemOf(part, index + 1)).join("\n"),
    `The other parts matter only if you use their feature. They have ${sizeOf(FEATURE_PARTS, sources)}:`,
    FEATURE_PARTS.map((part, index) => itemOf(part, CORE_PARTS.length + index + 1)).join("\n"),
  ].join("\n\n");
}
