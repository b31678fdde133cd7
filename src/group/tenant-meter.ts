/** The port through which all parts of a node charge the time of their work to the tenant that caused it. */
import type { Millis } from "../base/ids.ts";

/** Work for subscribers or watchers that can stop and continue later. */
export interface Delivery {
  /** Does a small part of the work. Returns true when it is finished. */
  step(): boolean;
  /** The memory that the delivery keeps while it waits. */
  readonly bytes: number;
  /** Ends the delivery, because too many are waiting. Its clients must learn that they have missed something. */
  abandon(): void;
}

/** In all methods, `db` is the database of a tenant, or 0 for the clients without one. */
export interface TenantMeter {
  /** Starts a measurement, and returns the mark for {@link stop}. */
  start(): Millis;
  /** Charges the time since `mark`, except for `freeMs` and for the measurements nested in it. `sha` names a script. */
  stop(db: number, mark: Millis, freeMs?: Millis, sha?: string, isAtLimit?: boolean): void;
  /** Runs a delivery after the tenant's earlier ones. Usually it is finished when this returns. */
  deliver(db: number, delivery: Delivery): void;
}

/** Measures nothing, and finishes each delivery at once. */
export const UNMETERED: TenantMeter = {
  start: () => 0,
  stop: () => undefined,
  deliver(_db, delivery) {
    while (!delivery.step());
  },
};
