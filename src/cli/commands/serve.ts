/** Defines `paxlock serve`. */
import type { CommandSummary } from "./definition.ts";

/** Its help page is generated from the server's options. */
export const SERVE_COMMAND = {
  name: "serve",
  summary: "Starts a node.",
  needsPosix: true,
} as const satisfies CommandSummary;
