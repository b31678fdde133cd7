/** Remembers recent problems across refreshes and page reloads, separately for each user and source. */
import { useMemo } from "preact/hooks";
import type { Problem } from "./model/problems.ts";
import { storable, withRecent, type SeenProblem } from "./model/recurring.ts";
import { ifPermitted } from "./storage.ts";

export function useRecentProblems(
  user: string | undefined,
  source: string,
  current: readonly Problem[] | undefined,
): readonly Problem[] {
  const key = `problems of ${source} for ${user ?? ""}`;
  const memory = useMemo(
    () => ({
      seen:
        ifPermitted(() => JSON.parse(sessionStorage.getItem(key) ?? "[]") as SeenProblem[]) ?? [],
    }),
    [key],
  );
  memory.seen = withRecent(memory.seen, current, Date.now());
  ifPermitted(() => sessionStorage.setItem(key, JSON.stringify(storable(memory.seen))));
  return memory.seen;
}
