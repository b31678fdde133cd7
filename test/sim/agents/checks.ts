/** The checks that all workloads use. */
import { Violation } from "../checkers/checker.ts";
import type { Application, Steps } from "./application.ts";
import type { Result } from "./connection.ts";
import type { Counter } from "./ledger.ts";
import { isFailure } from "./ledger.ts";

/**
 * Covers the drift of the nodes' clocks.
 *
 * Allowed by guarantees.md: "Monotonic clocks run at the right rate, within 0.1%"
 */
export const LEASE_MARGIN_MS = 20;

export function expect(isTrue: boolean, { name }: Application, what: string, result: Result): void {
  if (!isTrue)
    throw new Violation(
      "every reply is true [S3]",
      `${name}: ${what} returned ${JSON.stringify(result ?? null).slice(0, 80)}`,
    );
}

export function* readAll(counters: readonly Counter[]): Steps<boolean> {
  const results = yield counters.map(({ key }) => ["GET", key]);
  for (const [index, counter] of counters.entries()) counter.read(results[index]);
  return !results.some(isFailure);
}
