/** How much of the machine a test run uses. */
import { availableParallelism } from "node:os";

/** The runner multiplies its lanes by this number. `ports.ts` has ports for the lanes of eight cores. */
export const CORE_PAIRS = Math.max(1, Math.min(4, Math.floor(availableParallelism() / 2)));
