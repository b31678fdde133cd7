/** The types of lock operations, which `operations/locks.ts` and `operations/lock-reads.ts` define. */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { Operation, OperationOf } from "../operation.ts";

/** The mode decides which holders can share a lock. It is stored as its index, so add new modes at the end. */
export const LOCK_MODES = ["exclusive", "shared", "permits"] as const;

export type LockMode = (typeof LOCK_MODES)[number];

/** The order in which waiters are granted. It is stored as its index, so add new policies at the end. */
export const LOCK_POLICIES = ["fifo", "priority"] as const;

export type LockPolicy = (typeof LOCK_POLICIES)[number];

/** Identifies a client request across the cluster. */
export type Asker = Pick<LockAcquireOperation, "session" | "node" | "boot" | "request" | "address">;

/** The fields that LOCK.ACQUIRE and LOCK.ACQUIREALL have in common. */
export type Acquisition = Omit<
  LockAcquireAllOperation,
  "kind" | "keys" | "provisional" | "sequence"
>;

/** The SEQ option: the ID of an acquisition, and the number of this request within it. */
export interface Sequence {
  readonly id: string;
  readonly number: number;
}

export type LockOperation = Extract<Operation, { readonly kind: `lock-${string}` }>;
export type LockAcquireOperation = OperationOf<"lock-acquire">;
export type LockAcquireAllOperation = OperationOf<"lock-acquire-all">;
export type LockConfirmOperation = OperationOf<"lock-confirm">;
export type LockReleaseOperation = OperationOf<"lock-release">;
export type LockRenewOperation = OperationOf<"lock-renew">;
export type LockSetOptionsOperation = OperationOf<"lock-set-options">;
export type LockBreakOperation = OperationOf<"lock-revoke" | "lock-break">;
export type LockTicketOperation = OperationOf<"lock-ticket" | "lock-cancel">;
export type LockWithdrawOperation = OperationOf<"lock-withdraw">;
export type LockSessionEndOperation = OperationOf<"lock-session-end">;
export type LockSessionAttachOperation = OperationOf<"lock-session-attach">;
export type LockNodeLostOperation = OperationOf<"lock-node-lost">;
export type LockLookOperation = OperationOf<"lock-look">;
export type LockVictimOperation = OperationOf<"lock-victim">;
export type LockKeyOperation = OperationOf<"lock-info" | "lock-token" | "lock-get-options">;
export type LockCheckOperation = OperationOf<"lock-check">;
export type LockQueueOperation = OperationOf<"lock-queue">;
export type LockListOperation = OperationOf<"lock-list">;
export type LockStateOperation = OperationOf<"lock-state">;
export type LockEdgesOperation = OperationOf<"lock-edges">;
export type LockDeadlocksOperation = OperationOf<"lock-deadlocks">;

/** Returns the request with the identity of the running operation's client in place of its address, if it is known. */
export function askerIn({ client }: { readonly client: ClientIdentity }, asker: Asker): Asker {
  if (client === "") return asker;
  const { session, node, boot, request } = asker;
  return { session, node, boot, request, address: client };
}

/**
 * Builds a LOCK.ACQUIRE operation for the request `asker`. The fields are copied one by one: with this
 * many, a spread makes V8 use a dictionary, which takes about 7 µs and slows down every later access.
 */
export function acquireOperation(
  claim: Acquisition,
  own: Pick<LockAcquireOperation, "key" | "async" | "claimMs"> & {
    readonly sequence?: Sequence | undefined;
    readonly token?: string | undefined;
  },
  asker: Asker,
): LockAcquireOperation {
  const operation: LockAcquireOperation = {
    kind: "lock-acquire",
    session: asker.session,
    node: asker.node,
    boot: asker.boot,
    request: asker.request,
    address: asker.address,
    db: claim.db,
    owner: claim.owner,
    ttlMs: claim.ttlMs,
    waitMs: claim.waitMs,
    mode: claim.mode,
    permits: claim.permits,
    limit: claim.limit,
    priority: claim.priority,
    reentrant: claim.reentrant,
    bind: claim.bind,
    delayMs: claim.delayMs,
    data: claim.data,
    key: own.key,
    async: own.async,
    claimMs: own.claimMs,
  };
  const { sequence, token } = own;
  if (sequence === undefined) return operation;
  return Object.assign(operation, token === undefined ? { sequence } : { sequence, token });
}

/** Builds a LOCK.ACQUIREALL operation, in the same way as {@link acquireOperation}. */
export function acquireAllOperation(
  claim: Acquisition,
  own: Pick<LockAcquireAllOperation, "keys" | "provisional"> & {
    readonly sequence?: Sequence | undefined;
  },
  asker: Asker,
): LockAcquireAllOperation {
  const operation: LockAcquireAllOperation = {
    kind: "lock-acquire-all",
    session: asker.session,
    node: asker.node,
    boot: asker.boot,
    request: asker.request,
    address: asker.address,
    db: claim.db,
    owner: claim.owner,
    ttlMs: claim.ttlMs,
    waitMs: claim.waitMs,
    mode: claim.mode,
    permits: claim.permits,
    limit: claim.limit,
    priority: claim.priority,
    reentrant: claim.reentrant,
    bind: claim.bind,
    delayMs: claim.delayMs,
    data: claim.data,
    keys: own.keys,
    provisional: own.provisional,
  };
  const { sequence } = own;
  return sequence === undefined ? operation : Object.assign(operation, { sequence });
}
