/**
 * Releases locks and withdraws requests. Both are retried until the cluster replies or the client is closed, even if
 * the caller has stopped waiting.
 */
import type { Acquisition } from "../acquiring/acquisition.ts";
import type { LockRequest } from "../acquiring/lock-request.ts";
import { readNumber } from "../requests/replies.ts";
import { withdraw } from "../acquiring/withdraw.ts";

/**
 * Releases the keys. Returns false if one was no longer held. `isLost` is true if the loss has been reported. Call it
 * only inside `OwnerLedger.cleanUp`.
 */
export async function release(acquisition: Acquisition, isLost: boolean): Promise<boolean> {
  const { tools, keys, owner, settings } = acquisition;
  const { suspendedToken, unanswered } = acquisition;
  const send = (key: string, token: bigint) => {
    const args = ["LOCK.RELEASE", key, owner, "TOKEN", String(token)];
    const options = { keys: [key], timeoutMs: Infinity };
    return tools.requester.send("releasing", acquisition.command([key], args), options);
  };
  const missingKeys = new Set<string>();
  const releaseKey = async (key: string): Promise<boolean> => {
    // The owner's newer acquisition may have received the same grant.
    if (isLost && !settings.reentrant && tools.ledger.isShared(acquisition, key)) {
      // A shared hold that is suspended under that grant would return when the grant expires.
      const oldest = suspendedToken ?? acquisition.token(key);
      if (tools.ledger.isSuperseded(owner, key, oldest)) await send(key, oldest);
      return false;
    }
    const { reply, isRepeat } = await send(key, acquisition.token(key));
    const isReleased = readNumber("LOCK.RELEASE", reply) > 0;
    if (!isReleased) missingKeys.add(key);
    // When an upgraded hold expires, the owner falls back to its shared hold if that has a longer lease.
    if (!isReleased && suspendedToken !== null) await send(key, suspendedToken);
    // An earlier attempt may have released the lock. A later one would have made this attempt stale.
    return isReleased || (isRepeat && !isLost);
  };
  tools.ledger.leave(acquisition);
  const wasHeld = (await Promise.all(keys.map(releaseKey))).every(Boolean);
  // After an unnoticed loss, a late attempt to acquire the lock may have received a new grant.
  if (missingKeys.size > 0 && !isLost && unanswered > 0) {
    void tools.ledger.cleanUp(acquisition, async () => withdraw(acquisition));
  }
  return wasHeld;
}

/** Removes whatever a failed request has left behind, in the background. */
export function abandon(acquisition: Acquisition, request: LockRequest): void {
  const { ledger, withdrawals } = acquisition.tools;
  if (request.openAttempts === 0) {
    ledger.leave(acquisition);
    return;
  }
  withdrawals.pending += 1;
  const withdrawn = ledger.cleanUp(acquisition, async () => {
    await request.lastAttempt;
    ledger.leave(acquisition);
    if (request.openAttempts > 0) await withdraw(acquisition);
  });
  withdrawn.finally(() => (withdrawals.pending -= 1)).catch(() => undefined);
}
