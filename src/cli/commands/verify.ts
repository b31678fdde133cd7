/** Defines `paxlock verify`. */
import type { Command } from "./definition.ts";
import { NODE_OPTIONS, WHERE } from "./shared-options.ts";

export const VERIFY_COMMAND = {
  name: "verify",
  summary: "Compares the whole state of all replicas while the cluster keeps serving.",
  isAdvanced: true,
  does: "compares the whole state of all replicas.",
  usage: "paxlock verify [--address host:port]",
  paragraphs: [
    "The replicas hash their state in short steps, while the cluster keeps serving. A replica that differs from the majority is quarantined, as after any other mismatch.",
    WHERE,
    "Exit codes: 0 all replicas are equal; 1 a replica differs or could not be compared, or the server returned an error; 2 invalid option; 69 no reply; 130 interrupted.",
  ],
  options: NODE_OPTIONS,
} as const satisfies Command;
