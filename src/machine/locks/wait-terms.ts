/**
 * Interns the terms of waiters to save memory, because the clients of one application usually send identical terms.
 * Only the most recently added terms are cached.
 */
import type { SharedWaitTerms, WaitTerms } from "./lock-records.ts";

const CACHED_TERMS_MAX = 8;

export class SharedTerms {
  readonly #cache: SharedWaitTerms[] = [];
  #oldest = 0;

  /** Returns an object with equal terms, which other waiters may share. */
  of(wanted: WaitTerms, upgrade: boolean): SharedWaitTerms {
    for (const cached of this.#cache) {
      if (cached.upgrade === upgrade && isSame(cached, wanted)) return cached;
    }
    const { mode, permits, ttlMs, reentrant, bind, provisional, all, delayMs } = wanted;
    const { data, node, boot, priority, async, claimMs } = wanted;
    const common = { mode, permits, ttlMs, reentrant, bind, provisional, all, delayMs };
    const more = { data, node, boot, priority, async, claimMs, upgrade };
    const terms: SharedWaitTerms = { ...common, ...more };
    this.#cache[this.#oldest] = terms;
    this.#oldest = (this.#oldest + 1) % CACHED_TERMS_MAX;
    return terms;
  }
}

function isSame(a: WaitTerms, b: WaitTerms): boolean {
  return (
    a.mode === b.mode &&
    a.permits === b.permits &&
    a.ttlMs === b.ttlMs &&
    a.node === b.node &&
    a.boot === b.boot &&
    a.priority === b.priority &&
    a.reentrant === b.reentrant &&
    a.bind === b.bind &&
    a.provisional === b.provisional &&
    a.all === b.all &&
    a.async === b.async &&
    a.claimMs === b.claimMs &&
    a.delayMs === b.delayMs &&
    a.data === b.data
  );
}
