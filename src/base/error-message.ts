/**
 * Returns the message of a thrown value.
 *
 * A failed connection to a host with several addresses throws an `AggregateError` with an empty message, so
 * the messages of its nested errors are joined instead.
 */
export function errorMessage(error: Error): string {
  if (!(error instanceof AggregateError) || error.message !== "") return error.message;
  const messages = error.errors.map((each) =>
    each instanceof Error ? each.message : String(each),
  );
  return [...new Set(messages)].join(", ");
}

/** Describes an unexpected exception for the log. */
export function stackOf(thrown: unknown): string {
  return thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown);
}
