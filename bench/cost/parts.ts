/** The parts of the `cost` suite. */
export const COST_PARTS = ["direct", "deployed", "held", "listing"] as const;
export type CostPart = (typeof COST_PARTS)[number];
