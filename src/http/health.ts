/**
 * Readiness checks. A node that cannot serve the required groups reports the reason, so that
 * clients are routed elsewhere.
 */
import { readinessProblem } from "../commands/readiness.ts";
import type { ServerPort } from "../commands/server-port.ts";

export type Phase = "starting" | "serving" | "stopping";

export interface Readiness {
  readonly isReady: boolean;
  /** One line. */
  readonly text: string;
}

/** `node` is null during startup. */
export function readiness(phase: Phase, node: ServerPort | null): Readiness {
  if (phase !== "serving" || node === null) {
    return { isReady: false, text: phase === "stopping" ? "stopping" : "starting" };
  }
  const problem = readinessProblem(node);
  return { isReady: problem === null, text: problem?.text ?? "ready" };
}

export const READINESS_QUERY = {
  type: "object",
  properties: {
    voting: {
      type: "boolean",
      description: "Also requires that the node has caught up and votes in its groups",
    },
  },
} as const;

/** The stricter readiness for orchestrators, which stop the next node as soon as this one is ready. */
export function voting(
  serving: Readiness,
  node: Pick<ServerPort, "votingProblem"> | null,
): Readiness {
  const problem = serving.isReady ? (node?.votingProblem() ?? null) : null;
  return problem === null ? serving : { isReady: false, text: problem };
}
