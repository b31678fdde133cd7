/** Recognises data that has valid checksums, but that no release has written. */
import { BugError } from "../assert.ts";

/** The frozen machine has a class of its own with the same name. */
function isBug(thrown: unknown): boolean {
  return thrown instanceof BugError || (thrown instanceof Error && thrown.name === "BugError");
}

/**
 * True for the exceptions of code that trusts its input, such as that which reads a stored JSON document. Catch them only
 * while a file is being loaded, and discard everything that was built from it.
 */
export function isMalformed(thrown: unknown): thrown is Error {
  return (
    isBug(thrown) || [SyntaxError, TypeError, RangeError].some((kind) => thrown instanceof kind)
  );
}

/** Describes such an exception in one printable line. Its message may quote the data. */
export function malformation(thrown: Error): string {
  const message = thrown.message.replace(/[^ -~]/g, "?");
  return isBug(thrown) ? `failed check: ${message}` : message;
}
