/**
 * Cleans up after unanswered requests on servers without numbered requests (feature level 8 and below).
 *
 * Such a server cannot tell which request created a hold, so the client compares the owner's hold count with its own.
 * When in doubt it releases nothing: a surplus hold expires, while a missing one would free a lock that is in use. Call
 * these functions only inside `OwnerLedger.cleanUp`.
 */
import { acquireCommand } from "./acquire-command.ts";
import type { Acquisition } from "./acquisition.ts";
import { pause } from "./clock.ts";
import type { LockRequest } from "./lock-request.ts";
import type { Tools } from "./tools.ts";
import { untilAnswered } from "./withdraw.ts";

/** The longest lease of a request that only replaces a queued one. */
const REPLACEMENT_TTL_MS = 1_000;

/** Pauses so that an unanswered release can commit. Counting the holds any earlier would lead to one release too many. */
export async function letReleaseCommit({ clock, settings, dialer }: Tools): Promise<void> {
  await pause(clock, settings.attemptTimeoutMs / 2, dialer.closed);
}

/** Cancels a failed request, and releases what it was granted. */
export async function withdrawUnnumbered(
  acquisition: Acquisition,
  { openAttempts, mayBeQueued }: LockRequest,
): Promise<void> {
  const { tools, keys, settings } = acquisition;
  if (openAttempts === 0) return;
  if (mayBeQueued && !keys.every((key) => tools.ledger.isShared(acquisition, key))) {
    // A request with a shorter wait replaces the queued one, and then times out.
    const ttlMs = Math.min(settings.ttlMs || Infinity, REPLACEMENT_TTL_MS);
    const brief = { ...settings, ttlMs, waitMs: 1, reentrant: false, bind: false };
    const command = acquireCommand(acquisition, brief);
    await tools.requester.send("acquiring", command, untilAnswered(tools, keys)).catch(() => null);
  }
  await Promise.all(keys.map(async (key) => releaseSurplus(acquisition, key, openAttempts)));
}

/**
 * Releases up to `max` holds of the owner that belong to no acquisition of this client. Without `retries`, an
 * unanswered release counts as done.
 */
export async function releaseSurplus(
  { tools, owner }: Acquisition,
  key: string,
  max: number,
  { retries = true } = {},
): Promise<void> {
  const { ledger, requester } = tools;
  const options = untilAnswered(tools, [key]);
  for (let released = 0; released < max;) {
    const tokens = ledger.users(owner, key).map((user) => user.knownToken(key));
    const info = await requester.info(key, options);
    const holder = info?.holders.find((each) => each.owner === owner);
    if (holder === undefined) return;
    const known = tokens.filter((token) => token === null || token === holder.token).length;
    if (holder.holds <= known) return;
    const args = ["LOCK.RELEASE", key, owner, "TOKEN", String(holder.token)];
    const { doubt } = await requester.send("releasing", args, { ...options, atMostOnce: true });
    if (doubt && retries) await letReleaseCommit(tools);
    else released += 1;
  }
}
