/** Waits for the callbacks of several concurrent requests. */

/**
 * Calls `start` for each item. Once every item has a result, `done` receives the results in the order of the items.
 * Each request must call its `resolve` exactly once, and may do so before `start` returns.
 */
export function gather<Item, Result = void>(
  items: readonly Item[],
  start: (item: Item, resolve: (result: Result) => void) => void,
  done: (results: Result[]) => void,
): void {
  const results = new Array<Result>(items.length);
  let pending = items.length;
  if (pending === 0) return done(results);
  // Iterate over a copy, because `start` may change the caller's list.
  for (const [index, item] of [...items].entries()) {
    start(item, (result) => {
      results[index] = result;
      pending -= 1;
      if (pending === 0) done(results);
    });
  }
}
