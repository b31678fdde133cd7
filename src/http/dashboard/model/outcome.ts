/** Determines whether a failed request may have taken effect. */

/** A response without a code is a proxy's, and CLOSED means that the node stopped waiting for the result. */
export function mayHaveTakenEffect(failure: {
  readonly status: number;
  readonly code: string;
}): boolean {
  const { status, code } = failure;
  return status === 0 || (status >= 500 && ["", "CLOSED", "UNKNOWN"].includes(code));
}
