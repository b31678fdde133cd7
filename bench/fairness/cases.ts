/** The cases of the fairness benchmark, and the options that select some of them. */
export const CASES = {
  library: [
    "redlock4",
    "redlock5",
    "redis-semaphore",
    "redis-py",
    "redsync",
    "redlock-rb",
    "jedis",
  ],
  hold: ["20", "300"],
  /** A client for each worker, one client with its default pool, or one connection. */
  mode: ["separate", "pooled", "shared"],
} as const;

export type LibraryName = (typeof CASES.library)[number];
export type Mode = (typeof CASES.mode)[number];

/** An absent option selects all of its values. */
export type Selection = { readonly [Name in keyof typeof CASES]?: readonly string[] | undefined };

export function selected<Name extends keyof typeof CASES>(
  selection: Selection,
  name: Name,
): (typeof CASES)[Name][number][] {
  return CASES[name].filter((value) => selection[name]?.includes(value) ?? true);
}

/** Returns null if the options are valid. `isRun` is false if the benchmark was not named. */
export function selectionError(selection: Selection, isRun: boolean): string | null {
  for (const name of ["library", "hold", "mode"] as const) {
    const known: readonly string[] = CASES[name];
    for (const value of selection[name] ?? []) {
      if (!isRun) return `--${name} selects cases of the fairness benchmark`;
      if (!known.includes(value)) return `--${name} "${value}" is not one of ${known.join(", ")}`;
    }
  }
  return null;
}
