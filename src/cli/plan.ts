/** Shows what a command is about to do for good, and asks for confirmation on a terminal. */
import { complain, EXIT } from "./complain.ts";
import { confirm } from "./confirm.ts";

export type PlanRow = readonly [label: string, text: string];

/** The plan goes to standard error, because scripts read the progress and the result from standard output. */
export function showPlan(rows: readonly PlanRow[]): void {
  const width = Math.max(...rows.map(([label]) => label.length)) + 2;
  const lines = rows.map(([label, text]) => `  ${`${label}:`.padEnd(width)}${text}\n`);
  process.stderr.write(`Plan:\n${lines.join("")}`);
}

/** Returns false if the operator declines, and sets the exit code. Without a terminal, nobody is asked. */
export async function mayProceed(question: string): Promise<boolean> {
  const { stdin, stderr } = process;
  if (!stdin.isTTY || !stderr.isTTY || (await confirm(question, stderr))) return true;
  complain("not confirmed; nothing was changed", EXIT.failed);
  return false;
}
