/**
 * Calculates the extra cost that a large command counts against its tenant's RATE.
 *
 * This covers only costs that are known before the command runs. `machine/tenant-work.ts` charges for work
 * that depends on the data, such as a script's steps.
 */
import { REPLY_BYTES_MAX, TENANT_REQUEST_BYTES } from "../../base/limits.ts";
import { replyBytes } from "../../machine/reply-content.ts";
import type { Plan } from "../plan.ts";
import type { TenantPort } from "../server-port.ts";

/** An argument costs as much as this many bytes, even if it is empty. */
const ARGUMENT_BYTES = 64;

/** Describing this many locks or waiters costs as much as one request. */
const LOCKS_PER_REQUEST = 4;
const WAITERS_PER_REQUEST = 16;

export function argumentsCost(args: readonly string[]): number {
  let bytes = 0;
  for (const { length } of args) bytes += ARGUMENT_BYTES + length;
  return Math.floor(bytes / TENANT_REQUEST_BYTES);
}

/**
 * Returns the cost of a listing or a locally generated reply. Listings are charged here because the
 * state machine cannot distinguish a tenant's requests from an administrator's.
 */
export function replyCost(plan: Plan, db: number, tenants: TenantPort): number {
  if (plan.kind === "reply") {
    return Math.floor(replyBytes(plan.reply, REPLY_BYTES_MAX) / TENANT_REQUEST_BYTES);
  }
  if (!("operation" in plan)) return 0;
  const { operation } = plan;
  if (operation.kind === "lock-list") {
    return Math.floor(Math.min(operation.count, tenants.usage(db).locks) / LOCKS_PER_REQUEST);
  }
  if (operation.kind !== "lock-queue") return 0;
  return Math.floor(Math.min(operation.count, tenants.usage(db).waiters) / WAITERS_PER_REQUEST);
}
