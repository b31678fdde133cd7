/** Reports the progress of a request to its trace. */

/**
 * `forwarded`: sent to the leader. `proposed`: added to a log entry. `chosen`: committed. `waited`: left the queue of a
 * lock.
 */
export type RequestStep = "forwarded" | "proposed" | "chosen" | "waited";

/** A request that is retried reports the same step again. */
export interface RequestTrace {
  reached(step: RequestStep, about: Readonly<Record<string, number>>): void;
}

/** Reports a step for all traced requests of a batch. */
export function reportStep(
  sinks: readonly { readonly context?: { readonly trace?: RequestTrace | null } | undefined }[],
  step: RequestStep,
  about: Readonly<Record<string, number>>,
): void {
  for (const { context } of sinks) context?.trace?.reached(step, about);
}
