/** The parts of the `agent` suite. */
export const AGENT_PARTS = [
  "pauses",
  "saturation",
  "resumption",
  "cpu",
  "overhead",
  "fleet",
  "migration",
] as const;
export type AgentPart = (typeof AGENT_PARTS)[number];
