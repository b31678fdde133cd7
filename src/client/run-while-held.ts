/** Runs a callback while a lock is held, and returns its result only if the lock was held until the end. */
import { LockLostError } from "./errors.ts";

/** A lock, several locks or a leadership, and how to release it. */
export interface Kept {
  /** The keys that the error of a loss names. */
  readonly keys: readonly string[];
  /** True when something of it may still be held after a loss: another hold of its owner, another key. */
  readonly isLeftAfterLoss: boolean;
  /** Throws a `LockLostError` if it is lost. */
  throwIfLost(): void;
  /** False when it was held no more. */
  release(): Promise<boolean>;
}

/**
 * Does `work` and releases; the answer is that of the work, also when the release fails.
 *
 * @throws LockLostError when it was not held until the end of the work; what the work throws.
 */
export async function runWhileHeld<T>(kept: Kept, work: () => Promise<T>): Promise<T> {
  let result: T;
  try {
    result = await work();
  } catch (thrown) {
    await released(kept);
    throw thrown;
  }
  try {
    kept.throwIfLost();
  } catch (lost) {
    // Only now has whoever worked under it stopped.
    if (kept.isLeftAfterLoss) await released(kept);
    throw lost;
  }
  if (!(await released(kept))) throw new LockLostError(kept.keys, "not-holder");
  return result;
}

/**
 * True when it was held until now. That it could not be released is no harm to work that is done, and says
 * less than the error of work that failed: it ends with its lease.
 */
async function released(kept: Kept): Promise<boolean> {
  return kept.release().catch(() => true);
}
