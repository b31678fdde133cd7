/** Runs a callback while a lock is held, and returns its result only if the lock was held until the end. */
import { LockLostError } from "../errors.ts";

/** A lock, several locks or a leadership. */
export interface Releasable {
  readonly keys: readonly string[];
  /** True if a loss may leave something to release: a reentrant hold, or the other keys of a set. */
  readonly isLeftAfterLoss: boolean;
  throwIfLost(): void;
  /** Returns false if the lock was no longer held. */
  release(): Promise<boolean>;
}

/** True if the loss was the client's own decision, so that the cluster still has the hold. */
export function isStillTaken(loss: unknown): boolean {
  return loss instanceof LockLostError && ["max-hold", "client-closed"].includes(loss.reason);
}

/**
 * Runs `work`, releases the lock and returns the work's result, even if the release fails.
 *
 * @throws The work's error, or LockLostError if the lock was not held until the work ended.
 */
export async function runWhileHeld<T>(lock: Releasable, work: () => Promise<T>): Promise<T> {
  // A failed release does not invalidate finished work, and must not hide the error of failed work.
  const release = async (): Promise<boolean> => lock.release().catch(() => true);
  let result: T;
  try {
    result = await work();
  } catch (thrown) {
    await release();
    throw thrown;
  }
  try {
    lock.throwIfLost();
  } catch (lost) {
    if (lock.isLeftAfterLoss || isStillTaken(lost)) await release();
    throw lost;
  }
  if (!(await release())) throw new LockLostError(lock.keys, "not-holder");
  return result;
}
