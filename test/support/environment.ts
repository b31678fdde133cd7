/** Hides the environment from code that loads a configuration inside the test's process. */

/** The test runner's PAXLOCK_TEST_ variables would be rejected as unknown options. */
export function withoutEnvironment<Result>(parse: () => Result): Result {
  const { env } = process;
  process.env = {};
  try {
    return parse();
  } finally {
    process.env = env;
  }
}
