/** Receives the keys that a command reads and changes, for client-side caching. Keys include their namespace. */
export interface KeyWitness {
  keysRead(keys: readonly string[]): void;
  changed(key: string): void;
  /** Reports that a database was flushed. `namespace` is the prefix of its key names. */
  flushed(namespace: string): void;
}
