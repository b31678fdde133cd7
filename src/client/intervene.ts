/** Sends LOCK.BREAK and LOCK.REVOKE in such a way that a retry cannot hit the lock's next holder. */
import { quoted, UnavailableError } from "./errors.ts";
import { readNumber } from "./requests/replies.ts";
import type { Tools } from "./tools.ts";

/** The options of `Client.break` and `Client.revoke`. */
export interface InterveneOptions {
  /** A note for the holders and the history. */
  readonly reason?: string;
  /** Affects only the holder with this token, if there is one. Without it, a lost reply is not retried. */
  readonly token?: bigint;
}

const VERBS = { "LOCK.BREAK": "breaking", "LOCK.REVOKE": "revoking" } as const;

/** Allows for the rounding of the server's timestamps. */
const ROUNDING_MS = 2;

/** Returns the number of affected holders. A successful break whose reply was lost counts as 1. */
export async function intervene(
  tools: Tools,
  command: keyof typeof VERBS,
  key: string,
  { reason = "", token }: InterveneOptions,
): Promise<number> {
  const { requester, clock } = tools;
  const startMs = clock.nowMs();
  const verb = VERBS[command];
  const args = [command, key, ...(reason === "" ? [] : ["REASON", reason])];
  if (token !== undefined) {
    const { reply, doubt } = await requester.send(verb, [...args, "TOKEN", String(token)]);
    const count = readNumber(command, reply);
    if (count > 0 || !doubt || command === "LOCK.REVOKE") return count;
    return Number(await wasBroken(tools, key, reason, startMs));
  }
  // The only attempt gets all of the time.
  const attemptMs = tools.settings.requestTimeoutMs;
  const { reply } = await requester.send(verb, args, { atMostOnce: true, attemptMs });
  if (reply !== null) return readNumber(command, reply);
  throw unknownOutcome(verb, key);
}

/** Uses the lock's last break to decide whether an unanswered attempt removed the holder, or the holder left. */
async function wasBroken(
  { requester, clock, settings }: Tools,
  key: string,
  reason: string,
  sinceMs: number,
): Promise<boolean> {
  const unknown = unknownOutcome(VERBS["LOCK.BREAK"], key);
  const info = await requester.info(key).catch(() => {
    throw unknown;
  });
  const last = info?.lastBreak ?? null;
  const elapsedMs = (clock.nowMs() - sinceMs) * (1 + settings.driftRatio) + ROUNDING_MS;
  if (last === null || last.agoMs > elapsedMs) return false;
  // Another client's break may have replaced the record of this one.
  if (last.reason !== reason) throw unknown;
  return true;
}

function unknownOutcome(verb: string, key: string): UnavailableError {
  const said =
    "the reply was lost and the request may have taken effect, so check the holder first";
  return new UnavailableError(`${verb} ${quoted([key])}`, { said });
}
