/** A reference model of one exclusive lock with a DELAY. It has no ports, because all of them share the name. */
export class PortDelaysTwin {
  #hold: { readonly owner: string; readonly endMs: number; readonly delayMs: number } | null = null;

  /** Returns true if the lock is granted. */
  acquire(nowMs: number, owner: string, leaseMs: number, delayMs: number): boolean {
    const hold = this.#hold;
    if (hold !== null && nowMs <= hold.endMs) return false;
    // The DELAY begins with the first entry after the lease. Callers apply one in every millisecond.
    if (hold !== null && hold.delayMs > 0 && nowMs <= hold.endMs + 1 + hold.delayMs) return false;
    this.#hold = { owner, endMs: nowMs + leaseMs, delayMs };
    return true;
  }

  release(nowMs: number, owner: string): void {
    if (this.#hold?.owner === owner && nowMs <= this.#hold.endMs) this.#hold = null;
  }
}
