/**
 * Assertions.
 *
 * A broken invariant is a bug. It throws {@link BugError}, which stops the process, because the replicated
 * state can no longer be trusted. Expected failures, such as bad input or a full disk, are returned as
 * values. `server/connections/request-failure.ts` describes the only places where unexpected exceptions do not stop the
 * process.
 */

/** A broken invariant. Never thrown for bad input, and never caught around code that uses shared state. */
export class BugError extends Error {
  override readonly name = "BugError";
}

/** Throws a {@link BugError} unless `condition` is true. Assertions are also enabled in production. */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new BugError(message);
}

/** Throws a {@link BugError}. Marks a case that types or invariants rule out. */
export function unreachable(value: never): never {
  throw new BugError(`unreachable: ${String(value)}`);
}

/** Returns `value`, or throws a {@link BugError} if it is null or undefined. */
export function present<T>(value: T | undefined | null, message: string): T {
  if (value === undefined || value === null) throw new BugError(message);
  return value;
}

/** Throws a subclass of {@link BugError} that has details for the operator. */
export function fail(bug: BugError): never {
  throw bug;
}
