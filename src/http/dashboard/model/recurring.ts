/** Keeps a problem listed for a while after it ends, so that one that recurs does not come and go between refreshes. */
import { ranked, type Problem } from "./problems.ts";

const LINGER_MS = 60_000;

export interface SeenProblem extends Problem {
  readonly seenMs: number;
  /** The last time at which the problem was critical, or 0. */
  readonly criticalMs: number;
}

/** Returns a stable ID for a problem. Measurements in its text are ignored, but node and group numbers are kept. */
function identity({ id, text }: Problem): string {
  return id ?? text.replace(/\b((?:node|group)s? \d+(?:, \d+)*)|\d+/gi, "$1");
}

/** Returns the problems that may be stored. Browsers write their storage to disk, so it gets no lock's name or holder. */
export function storable(problems: readonly SeenProblem[]): SeenProblem[] {
  return problems.filter(({ lock }) => lock === undefined);
}

/**
 * Merges the current problems into the previous result. Problems keep their order and their recent worst severity.
 * `current` is undefined while it is unknown, which resolves nothing.
 */
export function withRecent(
  previous: readonly SeenProblem[],
  current: readonly Problem[] | undefined,
  nowMs: number,
): SeenProblem[] {
  const isRecent = (ms: number): boolean => Math.abs(nowMs - ms) < LINGER_MS;
  const recent = previous.filter(
    ({ severity, seenMs }) => severity !== "notice" && isRecent(seenMs),
  );
  if (current === undefined) return recent;
  const all = recent.map((problem): SeenProblem => ({ ...problem, endedMs: problem.seenMs }));
  for (const problem of current) {
    const index = all.findIndex(
      (one) => one.endedMs !== undefined && identity(one) === identity(problem),
    );
    const criticalMs = problem.severity === "critical" ? nowMs : (all[index]?.criticalMs ?? 0);
    const severity = isRecent(criticalMs) ? "critical" : problem.severity;
    all[index < 0 ? all.length : index] = { ...problem, severity, criticalMs, seenMs: nowMs };
  }
  return ranked(all);
}
