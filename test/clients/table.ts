/** The table of libraries in `docs/reference/libraries.md`. Each run writes one row. */
import { readFileSync, writeFileSync } from "node:fs";

const page = new URL("../../docs/reference/libraries.md", import.meta.url);
const HEAD = "| library | language | version | mode | what was run | result |";

export interface Row {
  readonly library: string;
  readonly language: string;
  readonly version: string;
  readonly mode: string;
  readonly what: string;
  readonly result: string;
}

/** Puts the row in the place of the one for the same run and major version: `redlock` is run in two. */
export function writeRow(row: Row): void {
  const text = readFileSync(page, "utf8");
  const from = text.indexOf(HEAD);
  if (from < 0) throw new Error(`${page.pathname} has no table`);
  const [head = "", rule = "", ...lines] = text.slice(from).trimEnd().split("\n");
  const others = lines.map(cellsOf).filter((cells) => keyOf(cells) !== keyOf(toCells(row)));
  const sorted = [...others, toCells(row)].sort((left, right) =>
    keyOf(left) < keyOf(right) ? -1 : 1,
  );
  const rows = sorted.map((cells) => `| ${cells.join(" | ")} |`);
  writeFileSync(page, `${text.slice(0, from)}${[head, rule, ...rows].join("\n")}\n`);
}

function toCells({ library, language, version, mode, what, result }: Row): string[] {
  return [library, language, version, mode, what, result];
}

function cellsOf(line: string): string[] {
  return line
    .split("|")
    .slice(1, -1)
    .map((cell) => cell.trim());
}

function keyOf([
  library = "",
  language = "",
  version = "",
  mode = "",
  what = "",
]: readonly string[]): string {
  return [language, library, version.split(".")[0], mode, what].join("\0").toLowerCase();
}
