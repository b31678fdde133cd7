/** Asks the user a question on the terminal. */
import { createInterface } from "node:readline/promises";

/** Returns true if the user answers yes. Ctrl-C and Ctrl-D count as no. */
export async function confirm(
  question: string,
  output: NodeJS.WriteStream = process.stdout,
): Promise<boolean> {
  return /^y(es)?$/i.test(await answerTo(`${question} [y/N]`, output));
}

/** Returns the line that the user types, or an empty string after Ctrl-C or Ctrl-D. */
export async function answerTo(
  question: string,
  output: NodeJS.WriteStream = process.stdout,
): Promise<string> {
  const terminal = createInterface({ input: process.stdin, output });
  try {
    const closed = new Promise<string>((resolve) => {
      terminal.once("close", () => {
        resolve("");
      });
    });
    return (await Promise.race([terminal.question(`${question} `), closed])).trim();
  } finally {
    terminal.close();
  }
}
