/** Finds the closest match for a misspelled name, for "did you mean" suggestions. */

/** The distance between a name and a prefix of it: worse than one typo, but better than two. */
const BEGINNING = 1.5;

/**
 * Returns the most similar of `names`, or null if none is close. A candidate is close if `name` is a prefix of it, or
 * if the edit distance is at most two or a third of the length.
 */
export function closest(name: string, names: Iterable<string>): string | null {
  const wanted = name.toLowerCase();
  let best: string | null = null;
  let bestDistance = Number.POSITIVE_INFINITY;
  for (const candidate of names) {
    const known = candidate.toLowerCase();
    const begins = wanted.length >= 3 && known.startsWith(wanted);
    const slips = slipsBetween(wanted, known);
    const distance = begins ? Math.min(BEGINNING, slips) : slips;
    if (distance < bestDistance) {
      best = candidate;
      bestDistance = distance;
    }
  }
  return bestDistance <= Math.max(2, Math.floor(wanted.length / 3)) ? best : null;
}

/**
 * Returns the optimal string alignment distance: the number of insertions, deletions, substitutions and swaps of
 * adjacent letters that turn one word into the other.
 */
function slipsBetween(from: string, to: string): number {
  let twoAbove: number[] = [];
  let above = Array.from({ length: to.length + 1 }, (_, column) => column);
  for (let row = 1; row <= from.length; row += 1) {
    const current = [row];
    for (let column = 1; column <= to.length; column += 1) {
      const same = from[row - 1] === to[column - 1];
      const swapped = from[row - 1] === to[column - 2] && from[row - 2] === to[column - 1];
      const choices = [
        (above[column - 1] ?? 0) + (same ? 0 : 1),
        (above[column] ?? 0) + 1,
        (current[column - 1] ?? 0) + 1,
      ];
      if (swapped && column >= 2) choices.push((twoAbove[column - 2] ?? 0) + 1);
      current.push(Math.min(...choices));
    }
    twoAbove = above;
    above = current;
  }
  return above[to.length] ?? 0;
}
