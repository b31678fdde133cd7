/** Listeners that wait for news of a lock or a ticket, by its name. */
export class Watchers<Name> {
  readonly #byName = new Map<Name, Set<() => void>>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  has(name: Name): boolean {
    return this.#byName.has(name);
  }

  names(): readonly Name[] {
    return [...this.#byName.keys()];
  }

  /** The answer removes the listener, and may be called again. One function may listen twice. */
  add(name: Name, listener: () => void): () => void {
    const listeners = this.#byName.get(name) ?? new Set();
    const own = (): void => listener();
    this.#byName.set(name, listeners.add(own));
    this.#size += 1;
    return () => {
      if (!listeners.delete(own)) return;
      this.#size -= 1;
      if (listeners.size === 0) this.#byName.delete(name);
    };
  }

  /** A listener that is added meanwhile waits for the next call. */
  call(name: Name): void {
    const listeners = this.#byName.get(name);
    if (listeners !== undefined) for (const listener of [...listeners]) listener();
  }
}
