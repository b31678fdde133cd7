/**
 * Restricts the clients of a restarted node until it has confirmed its copy of the users with a majority.
 *
 * While the node is catching up, nobody can log in. Without a majority that would lock administrators out, so the
 * stored users may then log in, but only to inspect and stop this node.
 *
 * A node whose replica of group 0 is quarantined learns of no further change to the users, so it only reports its status.
 * A node that lacks the password of its peers runs nothing.
 */
import type { Described } from "../traits.ts";
import { isAllowed } from "../traits.ts";

export type UsersState =
  | "confirmed"
  | "catching-up"
  | "no-majority"
  | "quarantined"
  | "no-password";

export function mayRun(state: UsersState, spec: Described & { readonly name: string }): boolean {
  if (state === "confirmed") return true;
  if (state === "no-password") return false;
  if (state !== "quarantined") return isAllowed(spec, state);
  const isHarmless = isAllowed(spec, "tenant") || spec.name === "paxos.status";
  return isHarmless && isAllowed(spec, "no-majority");
}
