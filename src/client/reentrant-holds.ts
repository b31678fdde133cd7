/**
 * Keeps the hold count of a re-entrant lock correct when replies are lost: a retried request must not add or
 * remove a hold twice.
 */
import { pause } from "./clock.ts";
import { readNumber, type LockHolder } from "./replies.ts";
import type { RequestOptions } from "./requester.ts";
import type { Tools } from "./tools.ts";

/** One hold that is to be released. */
interface Released {
  readonly owner: string;
  readonly key: string;
  readonly token: bigint;
  readonly reentrant: boolean;
}

/** How long others that are on their way are left alone before looking again, in ms. */
const PAUSE_MS = 20;

/**
 * The grant of an owner that holds a key once more than this client knows of: a request without an
 * answer was counted. Null when it was not, or when others of that owner were on their way all the
 * time: a hold too many ends with its lease, one too few would be somebody's lock. The caller must have
 * called `ledger.ask` first. `options` are for each time that the cluster is asked.
 */
export async function unknownHold(
  { clock, ledger, requester, settings }: Tools,
  { owner, key }: Pick<Released, "owner" | "key">,
  options: RequestOptions,
): Promise<LockHolder | null> {
  const endMs = clock.nowMs() + settings.requestTimeoutMs;
  const known = ledger.doubt(owner, key);
  try {
    while (clock.nowMs() < endMs) {
      const isClear = ledger.look(owner, key);
      const info = await requester.info(key, options);
      const holder = info?.holders.find((each) => each.owner === owner);
      if (holder === undefined) return null;
      if (isClear()) return holder.holds > ledger.count(owner, key, holder.token) ? holder : null;
      // The owner has the key, so they are answered at once.
      await pause(PAUSE_MS, options.signal);
    }
    return null;
  } finally {
    known();
  }
}

/**
 * Releases one hold, which the ledger does not count any more. The caller must have called `ledger.ask` first.
 *
 * @returns whether the cluster had it, and whether an attempt without an answer may have released it.
 */
export async function releaseHold(
  tools: Tools,
  { owner, key, token, reentrant }: Released,
  options: RequestOptions,
): Promise<{ readonly released: boolean; readonly doubt: boolean }> {
  const { clock, requester, settings } = tools;
  const isReleased = async () => {
    const left = await unknownHold(tools, { owner, key }, { timeoutMs: settings.requestTimeoutMs });
    return left?.token === token ? null : { reply: 1, sentMs: clock.nowMs(), doubt: true };
  };
  const args = ["LOCK.RELEASE", key, owner, "TOKEN", String(token)];
  const beforeRepeat = reentrant ? isReleased : undefined;
  const { reply, doubt } = await requester.send("releasing", args, { ...options, beforeRepeat });
  return { released: readNumber("LOCK.RELEASE", reply) > 0, doubt };
}
