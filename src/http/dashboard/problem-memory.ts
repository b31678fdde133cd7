/** Remembers recent problems across refreshes and page reloads, separately for each user. */
import { useMemo } from "preact/hooks";
import type { Problem } from "./model/problems.ts";
import { withRecent, type SeenProblem } from "./model/recurring.ts";

export function useRecentProblems(
  user: string | undefined,
  current: readonly Problem[],
): readonly Problem[] {
  const key = `problems ${user ?? ""}`;
  const memory = useMemo(
    () => ({
      seen:
        ifPermitted(() => JSON.parse(sessionStorage.getItem(key) ?? "[]") as SeenProblem[]) ?? [],
    }),
    [key],
  );
  memory.seen = withRecent(memory.seen, current, Date.now());
  ifPermitted(() => sessionStorage.setItem(key, JSON.stringify(memory.seen)));
  return memory.seen;
}

/** A browser that blocks cookies also blocks storage. Problems are then forgotten on a reload. */
function ifPermitted<T>(useStorage: () => T): T | null {
  try {
    return useStorage();
  } catch {
    return null;
  }
}
