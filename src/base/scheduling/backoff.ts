/**
 * The rule for repeating work that may be slow rather than lost. With a fixed timer, work that outlasts the timer is
 * restarted for ever, and each repetition slows it further.
 */

/** Returns the wait after `failures` consecutive timeouts. It doubles with each one, up to `factorMax` times `base`. */
export function backOff(base: number, failures: number, factorMax: number): number {
  return base * Math.min(2 ** failures, factorMax);
}
