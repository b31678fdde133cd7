/** The parts of the `agent` suite. */
export const AGENT_PARTS = [
  "pauses",
  "saturation",
  "resumption",
  "cpu",
  "overhead",
  "fleet",
] as const;
export type AgentPart = (typeof AGENT_PARTS)[number];
