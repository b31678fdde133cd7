/** Lets a test compare the result of parsing a command line with either a value or an error message. */
import { UsageError } from "../../src/cli/output/complain.ts";

export function valueOrUsageError<T>(parse: () => T): T | string {
  try {
    return parse();
  } catch (thrown) {
    if (!(thrown instanceof UsageError)) throw thrown;
    return thrown.message;
  }
}
