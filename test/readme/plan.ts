/**
 * Lists the tasks of a page. A page shows only what its reader types: `<!-- test: name -->` inserts the setup and checks
 * under the heading `## name` in the page's file in `hidden/`.
 */
import { readMarkdown } from "../tidy/markdown.ts";
import { taskOf, type Task } from "./blocks.ts";

export interface Plan {
  readonly path: string;
  readonly tasks: readonly Task[];
  /** Blocks that are neither run nor skipped for a reason, and markers without blocks. */
  readonly offences: readonly string[];
}

export function planOf(path: string, page: string, hidden: string): Plan {
  const sections = new Map(
    hidden
      .split(/^## /m)
      .slice(1)
      .map((section) => [section.split("\n", 1)[0], readMarkdown(section).blocks]),
  );
  const unused = new Set(sections.keys());
  const blocks = [...readMarkdown(page).blocks];
  const offences: string[] = [];
  for (const [index, text] of page.split("\n").entries()) {
    const name = /^<!-- test: (.*) -->$/.exec(text)?.[1];
    if (name === undefined) continue;
    const inserted = sections.get(name) ?? [];
    if (inserted.length === 0) offences.push(`there are no hidden steps "${name}"`);
    blocks.push(...inserted.map((block) => ({ ...block, line: index + 1 })));
    unused.delete(name);
  }
  for (const name of unused) offences.push(`the hidden steps "${name}" are never run`);
  const planned = blocks.sort((a, b) => a.line - b.line).map(taskOf);
  offences.push(...planned.filter((task) => typeof task === "string"));
  return {
    path,
    tasks: planned.filter((task) => typeof task !== "string"),
    offences: offences.map((offence) => `${path}: ${offence}`),
  };
}
