/** Reads and writes the recovery times in `docs/failover.md`. */
import { readFileSync, writeFileSync } from "node:fs";
import type { Fault, Recovery } from "./node-faults.ts";

const PAGE = new URL("../../docs/failover.md", import.meta.url);
const LABELS = new Map([
  ["redlock5", "redlock 5"],
  ["redlock4", "redlock 4"],
  ["redlock5-cluster", "redlock 5, Cluster port"],
  ["redsync-cluster", "redsync, Cluster port"],
  ["Spring", "Spring Integration"],
  ["HAProxy", "redlock 5 through HAProxy"],
]);

type Column = Fault | `${Fault}, TLS`;
export type Result = Recovery & { readonly fault: Column };

/** Finds a result's place in the first table of the page. */
function locate(page: string, { recipe, fault }: Result): { row: string[]; column: number } {
  const name = recipe.replace(/#\d$/, "");
  const rows = page
    .split("\n")
    .filter((line) => line.startsWith("|"))
    .map((line) => line.split("|"));
  const row = rows.find(([, label]) => label === ` ${LABELS.get(name) ?? name} `);
  const column = rows[0]?.indexOf(` ${fault} `) ?? -1;
  if (row === undefined || column < 0) throw new Error(`the table lacks ${recipe}, ${fault}`);
  return { row, column };
}

/** Prints the table with the slowest result for each cell. `REWRITE=1` also stores it. */
export function report(results: readonly Result[]): void {
  let page = readFileSync(PAGE, "utf8");
  for (const result of results.toSorted((a, b) => a.waitMs - b.waitMs)) {
    const { row, column } = locate(page, result);
    const cell = ` ${(result.waitMs / 1_000).toFixed(1)} s `;
    page = page.replace(row.join("|"), row.with(column, cell).join("|"));
  }
  console.log(/(\n\|.*)+/.exec(page)?.[0]);
  if (process.env["REWRITE"] === "1") writeFileSync(PAGE, page);
}
