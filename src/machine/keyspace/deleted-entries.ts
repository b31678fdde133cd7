/**
 * Limits the deleted entries in the `Map` or `Set` of a value. V8 keeps them in their hash chains until the table is
 * full, so removing and adding one name repeatedly would make each lookup as slow as a scan of the whole value.
 */

/** This many removals slow a lookup by a few microseconds, and share the cost of one rebuild. */
export const REMOVALS_MAX = 256;

/**
 * Rebuilds the table, in the same order, if it has had too many removals. Returns the new count of removals. Call it
 * only when adding an element, because a removal may be part of an iteration.
 */
export function purgeDeleted<V>(table: Map<string, V> | Set<string>, removals: number): number {
  if (removals < REMOVALS_MAX) return removals;
  const names = [...table.keys()];
  if (table instanceof Set) {
    table.clear();
    for (const name of names) table.add(name);
  } else {
    const values = [...table.values()];
    table.clear();
    names.forEach((name, index) => table.set(name, values[index] as V));
  }
  return 0;
}
