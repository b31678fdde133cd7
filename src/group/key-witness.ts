/** Receives the keys that a command reads and changes, for client-side caching. Keys include their namespace. */
export interface KeyWitness {
  looked(keys: readonly string[]): void;
  changed(key: string): void;
  /** Reports that a database was flushed. `none` is the empty key in its namespace. */
  flushed(none: string): void;
}
