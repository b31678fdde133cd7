/** Shows the plan of an irreversible command, and asks for confirmation on a terminal. */
import { complain, EXIT } from "./complain.ts";
import { confirm } from "./confirm.ts";

export type PlanRow = readonly [label: string, text: string];

/** The plan goes to standard error, because scripts read the progress and the result from standard output. */
export function showPlan(rows: readonly PlanRow[]): void {
  const width = Math.max(...rows.map(([label]) => label.length)) + 2;
  const lines = rows.map(([label, text]) => `  ${`${label}:`.padEnd(width)}${text}\n`);
  process.stderr.write(`Plan:\n${lines.join("")}`);
}

/** True if an operator can both see a question and answer it. */
export function canAsk(): boolean {
  return process.stdin.isTTY && process.stderr.isTTY;
}

/** Returns false if the operator declines, and sets the exit code. Without a terminal, nobody is asked. */
export async function mayProceed(question: string): Promise<boolean> {
  if (!canAsk() || (await confirm(question, process.stderr))) return true;
  complain("not confirmed; nothing was changed", EXIT.failed);
  return false;
}
