/** The port through which the parts of a node report the work of commands, and hand over deliveries, to the fair queue. */
import type { Millis } from "../base/ids.ts";
import type { Operation } from "../machine/operation.ts";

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
  /** Reports an operation that has run on this node. `steps` is 0 unless it is a script or transaction. */
  measured(db: number, kind: string, steps: number, ms: Millis): void;
  /** Runs a delivery after the tenant's earlier ones. Usually it is finished when this returns. */
  deliver(db: number, delivery: Delivery): void;
}

/** Operations of one kind are expected to take similar work. Each script is a kind. */
export function workKind(operation: Operation | { readonly kind: "element" }): string {
  if (operation.kind === "eval") return operation.sha;
  if (operation.kind === "guard") return workKind(operation.operation);
  return operation.kind === "command" ? (operation.args[0] ?? "").toLowerCase() : operation.kind;
}

/** Measures nothing, and finishes each delivery at once. */
export const UNMETERED: TenantMeter = {
  measured: () => undefined,
  deliver(_db, delivery) {
    while (!delivery.step());
  },
};
