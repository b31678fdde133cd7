/** Sends LOCK.BREAK and LOCK.REVOKE in such a way that a retry cannot hit the lock's next holder. */
import { quoted, RefusedError, UnavailableError } from "./errors.ts";
import { readNumber } from "./replies.ts";
import type { Requester } from "./requester.ts";

/** The options of `Client.break` and `Client.revoke`. */
export interface InterveneOptions {
  /** A note for the holders and the history. */
  readonly reason?: string;
  /** Does nothing unless one of the holders has this token. Without it, a lost reply is not retried. */
  readonly token?: bigint;
}

const VERBS = { "LOCK.BREAK": "breaking", "LOCK.REVOKE": "revoking" } as const;

/** Returns the number of affected holders. After a lost reply, 1 means only that `token` no longer holds the lock. */
export async function intervene(
  requester: Requester,
  command: keyof typeof VERBS,
  key: string,
  { reason = "", token }: InterveneOptions,
): Promise<number> {
  const verb = VERBS[command];
  const args = [command, key, ...(reason === "" ? [] : ["REASON", reason])];
  if (token !== undefined) {
    try {
      const { reply, doubt } = await requester.send(verb, [...args, "TOKEN", String(token)]);
      // The unanswered attempt may be the one that removed the holder.
      return readNumber(command, reply) || Number(doubt && command === "LOCK.BREAK");
    } catch (thrown) {
      const isUnsupported =
        thrown instanceof RefusedError && thrown.message.includes("syntax error");
      if (!isUnsupported) throw thrown;
    }
    // A cluster before 0.6.0 cannot check the token itself.
    const holders = (await requester.info(key))?.holders ?? [];
    if (!holders.some((holder) => holder.token === token)) return 0;
  }
  const { reply } = await requester.send(verb, args, { atMostOnce: true });
  if (reply !== null) return readNumber(command, reply);
  const said =
    "the reply was lost and the request may have taken effect, so check the holder first";
  throw new UnavailableError(`${verb} ${quoted([key])}`, { said });
}
