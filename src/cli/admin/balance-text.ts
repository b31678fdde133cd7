/** The balancer's section of `paxlock status`. */
import type { Balance } from "./layout.ts";

const ACTIONS_SHOWN = 5;

/** Returns lines with the balancer's state and its latest actions, followed by an empty line. */
export function balanceLines({ state, desiredNodes, actions }: Balance): string[] {
  const desired = desiredNodes === null ? "" : `; the load needs ${desiredNodes} nodes`;
  const recent = actions
    .slice(-ACTIONS_SHOWN)
    .map(({ ageMs, action, reason }) => `    ${ageText(ageMs)} ago: ${action} (${reason})`);
  return [`  balancer: ${state}${desired}`, ...recent, ""];
}

function ageText(ms: number): string {
  const seconds = Math.floor(ms / 1_000);
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7_200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3_600)} h`;
}
