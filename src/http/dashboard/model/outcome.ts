/** Determines whether a failed request may have taken effect. */

/**
 * True if a failed request may still have been executed. A response without a code comes from a proxy, and CLOSED means
 * that the node stopped waiting for the result.
 */
export function mayHaveTakenEffect(failure: {
  readonly status: number;
  readonly code: string;
}): boolean {
  const { status, code } = failure;
  return status === 0 || (status >= 500 && ["", "CLOSED", "UNKNOWN"].includes(code));
}
