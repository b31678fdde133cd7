/** How far a request has come, for a trace that its client asks for. */

/**
 * `forwarded`: sent to the node that leads. `proposed`: in an entry of the log. `chosen`: by a majority.
 * `waited`: its time in the queue of a lock is over.
 */
export type RequestStep = "forwarded" | "proposed" | "chosen" | "waited";

/** A request that is sent again goes through a step once more. */
export interface RequestTrace {
  reached(step: RequestStep, about: Readonly<Record<string, number>>): void;
}

/** Tells each trace among those who wait for a batch. */
export function tellTraces(
  sinks: readonly { readonly context?: { readonly trace?: RequestTrace | null } | undefined }[],
  step: RequestStep,
  about: Readonly<Record<string, number>>,
): void {
  for (const { context } of sinks) context?.trace?.reached(step, about);
}
