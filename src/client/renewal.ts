/** Sends LOCK.RENEW for one or more keys, and finds the longest lease that the server allows. */
import { readGrant, readOptions } from "./replies.ts";
import type { LeaseSpan } from "./lease.ts";
import type { RequestOptions } from "./requester.ts";
import type { Tools } from "./tools.ts";

interface Renewal {
  readonly keys: readonly string[];
  /** Null for whichever the owner has. */
  readonly tokens: readonly bigint[] | null;
  readonly owner: string;
  readonly ttlMs: number;
}

/** The longest lease, in ms, that all of the keys can have at present; `Infinity` without a bound. */
export async function longestLease(
  tools: Tools,
  keys: readonly string[],
  withinMs: number,
): Promise<number> {
  const times = hurried(tools, withinMs);
  const bounds = keys.map(async (key) => {
    const { reply } = await tools.requester.send("inspecting", ["LOCK.GETOPTIONS", key], times);
    return readOptions("LOCK.GETOPTIONS", reply).maxTtlMs || Infinity;
  });
  return Math.min(...(await Promise.all(bounds)));
}

/** Renews every key; null when one of them is held no more. */
export async function renewAll(
  tools: Tools,
  { keys, tokens, owner, ttlMs }: Renewal,
  withinMs: number,
): Promise<LeaseSpan | null> {
  const times = hurried(tools, withinMs);
  const spans = await Promise.all(
    keys.map(async (key, index) => {
      const args = ["LOCK.RENEW", key, owner, String(ttlMs)];
      if (tokens !== null) args.push("TOKEN", String(tokens[index] ?? ""));
      const { reply, sentMs } = await tools.requester.send("renewing", args, times);
      const renewed = readGrant("LOCK.RENEW", reply);
      return renewed === null ? null : { sentMs, remainingMs: renewed.remainingMs };
    }),
  );
  if (!spans.every((span) => span !== null)) return null;
  return {
    sentMs: Math.min(...spans.map((span) => span.sentMs)),
    remainingMs: Math.min(...spans.map((span) => span.remainingMs)),
  };
}

/** Three nodes can be asked before the time is over, whatever the first two do. */
function hurried({ settings }: Tools, timeoutMs: number): RequestOptions {
  return { timeoutMs, attemptMs: Math.min(settings.attemptTimeoutMs, Math.max(10, timeoutMs / 3)) };
}
