/** The headline numbers that `README.md` repeats, each with the text that it is taken from. */

export interface QuotedFigure {
  /** Text in `README.md`. */
  readonly quoted: string;
  readonly file: string;
  /** Text in `file`. Line breaks and comment markers count as spaces. */
  readonly source: string;
}

const LIMITS = "src/base/limits.ts";

export const QUOTED_FIGURES: readonly QuotedFigure[] = [
  { quoted: "three million locks", file: LIMITS, source: "three million locks" },
  { quoted: "up to 1 GB", file: LIMITS, source: "NODE_STATE_BYTES_MAX = 1024 * 1024 * 1024;" },
  { quoted: "Node.js 20.12 or later", file: "package.json", source: '"node": ">=20.12"' },
];

/**
 * Returns the numbers and commits of the README's comparison that the manual does not have. `npm run bench:publish`
 * writes both, so a difference means that one was edited by hand.
 */
export function unsupportedResults(readme: string, benchmarks: string): string[] {
  const figuresOf = (text: string): string[] => text.match(/\b[\da-f]{8}\b|\d+(?:[.,]\d+)*/g) ?? [];
  const block = /<!-- bench: comparison -->[^]*<!-- \/bench -->/.exec(readme)?.[0];
  if (block === undefined) throw new Error("the README has no comparison");
  const published = new Set(figuresOf(benchmarks));
  return figuresOf(block).filter((figure) => !published.has(figure));
}

/** Replaces each run of spaces, line breaks and comment markers with one space. */
export function unbroken(text: string): string {
  return text.replace(/\s*\n\s*(\*|\/\/)(?!\/)\s?/g, " ").replace(/\s+/g, " ");
}
