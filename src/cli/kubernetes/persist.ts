/** The retry loop of the commands that nobody could run again by hand. */
import type { Millis } from "../../base/ids.ts";
import { PENDING, repeat, type Pending } from "../connection/retry.ts";
import { CommandFailed, UsageError } from "../output/complain.ts";

const PAUSE_MS: Millis = 1_000;

/**
 * Repeats an idempotent step until it returns null instead of an obstacle. A failure counts as an obstacle, unless it is
 * a `UsageError`.
 */
export async function persist(
  step: () => Promise<string | null>,
  log: (text: string) => void,
): Promise<void> {
  let shown = "";
  const attempt = async (): Promise<Pending | null> => {
    const obstacle = await step().catch((thrown: unknown) => {
      if (thrown instanceof CommandFailed && !(thrown instanceof UsageError)) return thrown.message;
      throw thrown;
    });
    if (obstacle === null) return null;
    if (obstacle !== shown) log(`waiting: ${obstacle}`);
    shown = obstacle;
    return PENDING;
  };
  // The random pause separates pods that ask to stop at the same instant.
  await repeat(attempt, { pauseMs: () => PAUSE_MS * (0.5 + Math.random()) });
}
