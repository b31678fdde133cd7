/** Runs tests that mostly wait at the same time, and reports each result under its own title. */
import type { Test } from "../support/suite.ts";

export type OverlappingTest<Fixture> = (
  title: string,
  body: (fixture: Fixture) => Promise<unknown>,
) => void;

/**
 * Returns a function that declares the tests of one group. The first test to run starts all of them inside one call of
 * `withFixture`, so `ONLY` selects whole groups.
 */
export function overlapping<Fixture>(
  test: Test,
  withFixture: (use: (fixture: Fixture) => Promise<void>) => Promise<unknown>,
): OverlappingTest<Fixture> {
  const bodies: ((fixture: Fixture) => Promise<unknown>)[] = [];
  let results: Promise<unknown>[] = [];
  let group: Promise<unknown> | undefined;
  const failure = new Error("a test of the group has failed");
  const runAll = async (fixture: Fixture): Promise<void> => {
    results = bodies.map(async (body) => body(fixture));
    // A fixture prints the output of its processes when it sees an error.
    if ((await Promise.allSettled(results)).some(({ status }) => status === "rejected"))
      throw failure;
  };
  return (title, body) => {
    const index = bodies.push(body) - 1;
    test(title, async () => {
      await (group ??= withFixture(runAll)).catch((thrown: unknown) => {
        if (thrown !== failure) throw thrown;
      });
      await results[index];
    });
  };
}
