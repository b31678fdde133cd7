/** Builds LOCK.ACQUIRE and LOCK.ACQUIREALL commands. */
import type { Acquisition } from "./acquisition.ts";
import type { AcquireSettings } from "../options.ts";
import type { Command } from "../requests/attempts.ts";

/** Requests the acquisition's keys with `settings`. If they are already held, the command changes their mode. */
export function acquireCommand(
  acquisition: Acquisition,
  { ttlMs, waitMs, mode, priority, reentrant, bind, delayMs, data }: AcquireSettings,
): Command {
  const { keys, owner, together, tokens } = acquisition;
  const head = together ? ["LOCK.ACQUIREALL", String(keys.length)] : ["LOCK.ACQUIRE"];
  const args = [...head, ...keys, owner, String(ttlMs)];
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
  const precondition = tokens.length === 0 ? [] : ["TOKEN", String(tokens[0])];
  return acquisition.command(keys, [...args, ...precondition]);
}
