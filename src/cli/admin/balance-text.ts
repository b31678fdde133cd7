/** The balancer's section of `paxlock status`. */
import { formatDuration } from "../../base/format-duration.ts";
import type { Balance } from "./layout.ts";

const ACTIONS_SHOWN = 5;

/** Returns lines with the balancer's state and its latest actions, followed by an empty line. */
export function balanceLines({ state, desiredNodes, actions }: Balance): string[] {
  const desired = desiredNodes === null ? "" : `; the load needs ${desiredNodes} nodes`;
  const recent = actions
    .slice(-ACTIONS_SHOWN)
    .map(
      ({ ageMs, action, reason }) =>
        `    ${formatDuration(ageMs, "coarse")} ago: ${action} (${reason})`,
    );
  return [`  balancer: ${state}${desired}`, ...recent, ""];
}
