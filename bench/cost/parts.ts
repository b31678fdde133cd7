/** The parts of the `cost` suite. */
export const COST_PARTS = ["direct", "deployed", "held"] as const;
export type CostPart = (typeof COST_PARTS)[number];
