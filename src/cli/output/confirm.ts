/** Asks the user a yes-or-no question on the terminal. */
import { createInterface } from "node:readline/promises";

/** Returns true if the user answers yes. Ctrl-C and Ctrl-D count as no. */
export async function confirm(
  question: string,
  output: NodeJS.WriteStream = process.stdout,
): Promise<boolean> {
  const terminal = createInterface({ input: process.stdin, output });
  try {
    const closed = new Promise<string>((resolve) => {
      terminal.once("close", () => {
        resolve("");
      });
    });
    const answer = await Promise.race([terminal.question(`${question} [y/N] `), closed]);
    return /^y(es)?$/i.test(answer.trim());
  } finally {
    terminal.close();
  }
}
