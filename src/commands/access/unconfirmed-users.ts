/**
 * Restricts the clients of a restarted node until it has confirmed its copy of the users with a majority.
 *
 * While the node is catching up, nobody can log in. Without a majority that would lock administrators out, so the
 * stored users may then log in, but only to inspect and stop this node.
 */
import type { Described } from "../traits.ts";
import { isAllowed } from "../traits.ts";

export type UsersState = "confirmed" | "catching-up" | "no-majority";

export function mayRun(state: UsersState, spec: Described): boolean {
  return state === "confirmed" || isAllowed(spec, state);
}
