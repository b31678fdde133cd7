/** Hears what a command does, or what others do; names of keys are those of `machine/namespace.ts`. */
export interface KeyWitness {
  looked(keys: readonly string[]): void;
  changed(key: string): void;
  /** All keys of a database are gone; `none` is the empty name in it. */
  flushed(none: string): void;
}
