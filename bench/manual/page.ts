/** Fills the blocks between `<!-- bench: NAME -->` and `<!-- /bench -->` with results. */
import type { Report } from "../results.ts";
import { CAPACITY } from "./capacity.ts";
import { COMPARISONS } from "./comparisons.ts";
import { readmeComparison } from "./readme.ts";
import { hardwareOf, markdown } from "./table.ts";

const BLOCK = /^<!-- bench: (\S+) -->\n[^]*?^<!-- \/bench -->$/gm;

/** A block without new results stays as it is. */
export function withResults(page: string, reports: readonly Report[]): string {
  for (const { short, command, versions, peers, deployments } of reports) {
    if (short) throw new Error(`${command} was a short run`);
    if (!versions.commit) throw new Error(`${command} did not run on a committed version of src`);
    if ([...(peers?.failures ?? []), ...(deployments?.failures ?? [])].length > 0)
      throw new Error(`${command} has failed measurements`);
    if ((deployments?.stillRising.length ?? 0) > 0)
      throw new Error(`${command} measured a throughput that was still rising`);
  }
  return page.replace(BLOCK, (block, name: string) => {
    const body = resultsOf(name, reports);
    return body === null ? block : `<!-- bench: ${name} -->\n\n${body}\n\n<!-- /bench -->`;
  });
}

/** True if the reports have results for any table of the page. */
export function hasResults(page: string, reports: readonly Report[]): boolean {
  return [...page.matchAll(BLOCK)].some(([, name = ""]) => resultsOf(name, reports) !== null);
}

/** Uses the last report that has the table. */
function resultsOf(name: string, reports: readonly Report[]): string | null {
  if (name === "comparison") return readmeComparison(reports);
  const tableOf = COMPARISONS[name] ?? CAPACITY[name];
  if (tableOf === undefined) throw new Error(`there is no table "${name}"`);
  for (const report of [...reports].reverse()) {
    const table = tableOf(report);
    if (table.rows.length === 0) continue;
    const command = report.command.replace(/ --(json|svg|dir)[ =]\S+/g, "");
    const { paxlock, commit, node } = report.versions;
    const versions = `Paxlock ${paxlock} (commit ${commit ?? ""}) on Node.js ${node.slice(1)}`;
    return `${markdown(table)}\n\n\`${command}\`, ${versions}, ${report.date.slice(0, 10)}, ${hardwareOf(report)}`;
  }
  return null;
}
