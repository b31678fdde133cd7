/** Sends LOCK.RENEW for the keys of an acquisition, and finds the longest lease that the server allows. */
import type { Acquisition } from "../acquiring/acquisition.ts";
import type { LeaseSpan } from "./lease.ts";
import { readGrant, readOptions } from "../requests/replies.ts";
import type { RequestOptions } from "../requests/requester.ts";
import type { Tools } from "../tools.ts";

interface Renewal {
  /** The fencing tokens of the holds to renew. With null, the owner's hold is renewed whatever its token is. */
  readonly tokens: readonly bigint[] | null;
  readonly ttlMs: number;
  readonly withinMs: number;
  readonly signal: AbortSignal;
  /** Replaces the holder's data. */
  readonly data?: string | undefined;
}

/** Returns the lowest MAXTTL of the keys, or `Infinity` if they have none. */
export async function longestLease(
  { tools, keys }: Acquisition,
  withinMs: number,
): Promise<number> {
  const times = hurried(tools, withinMs);
  const limits = keys.map(async (key) => {
    const { reply } = await tools.requester.send("inspecting", ["LOCK.GETOPTIONS", key], times);
    return readOptions("LOCK.GETOPTIONS", reply).maxTtlMs || Infinity;
  });
  return Math.min(...(await Promise.all(limits)));
}

/** Renews every key. Returns null if one of them is no longer held. */
export async function renewAll(
  acquisition: Acquisition,
  { tokens, ttlMs, withinMs, signal, data }: Renewal,
): Promise<LeaseSpan | null> {
  const { tools, keys, owner } = acquisition;
  const renewals = keys.map(async (key, index) => {
    const args = ["LOCK.RENEW", key, owner, String(ttlMs)];
    if (tokens !== null) args.push("TOKEN", String(tokens[index] ?? ""));
    if (data !== undefined) args.push("DATA", data);
    const options = { ...hurried(tools, withinMs), keys: [key], signal };
    const command = acquisition.command([key], args);
    const { reply, sentMs, doubt } = await tools.requester.send("renewing", command, options);
    const renewed = readGrant("LOCK.RENEW", reply);
    if (renewed === null) return null;
    // A re-entered lock reports its longest lease. Once the other holds are released, a late attempt shortens it.
    const limitMs = doubt && ttlMs > 0 ? ttlMs : Infinity;
    return { sentMs, remainingMs: Math.min(renewed.remainingMs, limitMs) };
  });
  // If one key fails, the retries for another must not continue into the next renewal.
  await Promise.allSettled(renewals);
  const spans = await Promise.all(renewals);
  if (!spans.every((span) => span !== null)) return null;
  return {
    sentMs: Math.min(...spans.map((span) => span.sentMs)),
    remainingMs: Math.min(...spans.map((span) => span.remainingMs)),
  };
}

/** Shortens the attempts so that three nodes can be tried within `timeoutMs`. */
function hurried({ settings }: Tools, timeoutMs: number): RequestOptions {
  return { timeoutMs, attemptMs: Math.min(settings.attemptTimeoutMs, Math.max(10, timeoutMs / 3)) };
}
