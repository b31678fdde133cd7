/** Withdraws the numbered requests of an acquisition. */
import type { Acquisition } from "./acquisition.ts";
import type { RequestOptions } from "../requests/requester.ts";
import type { Tools } from "../tools.ts";

/** The options of a cleanup. `close()` waits for one `attemptTimeoutMs`, in which two nodes should be tried. */
function untilAnswered({ settings }: Tools, keys: readonly string[]): RequestOptions {
  return { keys, timeoutMs: Infinity, attemptMs: settings.attemptTimeoutMs / 2 };
}

/**
 * Invalidates all attempts so far, cancels a queued one, and releases any grant whose token the acquisition does not
 * have. Does nothing if the server does not support request numbers (SEQ). Without `limits`, it waits for the replies.
 */
export async function withdraw(acquisition: Acquisition, limits?: RequestOptions): Promise<void> {
  const { tools, keys, owner, tokens } = acquisition;
  const withdrawals = keys.map(async (key) => {
    const keep = tokens.length === 0 ? [] : ["KEEP", String(acquisition.token(key))];
    const args = ["LOCK.RELEASE", key, owner, "WITHDRAW", ...keep];
    const command = acquisition.command([key], args);
    await tools.requester.send("releasing", command, { ...untilAnswered(tools, [key]), ...limits });
  });
  // If one key fails, a retry for another must not release the acquisition's next grant.
  await Promise.allSettled(withdrawals);
  await Promise.all(withdrawals);
}
