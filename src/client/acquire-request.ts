/** Builds the command for a lock request, parses its reply, and describes the request for error messages. */
import type { RawReply } from "./connection.ts";
import { quoted } from "./errors.ts";
import type { AcquireSettings } from "./options.ts";
import { readGrant, readGrants, type GrantReply } from "./replies.ts";

/** A request for one lock, or for several at once. */
export interface AcquireRequest {
  readonly keys: readonly string[];
  /** True when they are asked for with LOCK.ACQUIREALL. */
  readonly together: boolean;
  readonly settings: AcquireSettings;
  /**
   * The cleanup after this request is given up and may have taken effect, in place of withdrawing it: for an owner
   * that already holds the key in another mode, and keeps it.
   */
  readonly settle?: () => Promise<void>;
}

/** The request for what is wanted. */
export function acquireCommand(
  { keys, together, settings }: AcquireRequest,
  waitMs: number,
): string[] {
  const { owner, ttlMs, mode, priority, reentrant, bind, delayMs, data } = settings;
  const head = together
    ? ["LOCK.ACQUIREALL", String(keys.length), ...keys]
    : ["LOCK.ACQUIRE", ...keys];
  const args = [...head, owner, String(ttlMs)];
  if (waitMs > 0) args.push("WAIT", String(waitMs));
  if (mode === "shared") args.push("SHARED");
  else if (mode !== "exclusive") {
    args.push("PERMITS", String(mode.permits), "OF", String(mode.limit));
  }
  if (priority > 0) args.push("PRIORITY", String(priority));
  if (reentrant) args.push("REENTRANT");
  if (bind) args.push("BIND");
  if (delayMs > 0) args.push("DELAY", String(delayMs));
  if (data !== "") args.push("DATA", data);
  return args;
}

export function readReply({ keys, together }: AcquireRequest, reply: RawReply): GrantReply | null {
  return together ? readGrants(reply, keys) : readGrant("LOCK.ACQUIRE", reply);
}

/** The request as errors name it. */
export function doing({ keys }: AcquireRequest): string {
  return `acquiring ${quoted(keys)}`;
}
