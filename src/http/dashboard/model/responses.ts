/**
 * The responses of the HTTP API, as far as the dashboard reads them. Keys, owners and client names are requested in
 * escaped form, so they are printable and identify their bytes exactly.
 */
import type { HistoryStatus } from "../../../base/history-sink.ts";

export interface Client {
  readonly address: string;
  readonly clientName?: string;
  readonly user?: string;
}

export interface Holder extends Client {
  readonly owner: string;
  readonly token: string;
  readonly holds: number;
  readonly permits: number;
  /** -1 if the lease never expires. */
  readonly remainingMs: number;
  readonly sinceMs: number;
  readonly data: string;
}

export interface Waiter extends Client {
  readonly owner: string;
  readonly mode: string;
  readonly priority: number;
  readonly position: number;
  readonly waitedMs: number;
  /** The phase of a client that polls with `SET … NX`. */
  readonly polling?: string;
  readonly remainingMs: number;
  readonly data: string;
}

export interface Intervention {
  readonly reason: string;
  readonly by: string;
  readonly byClientName?: string;
  readonly byUser?: string;
  readonly agoMs: number;
  /** Present if only the holds with these tokens are revoked. */
  readonly tokens?: readonly string[];
}

export interface LockName {
  /** Empty for a lock without a tenant. */
  readonly tenant: string;
  readonly db: number;
  readonly key: string;
}

export interface LockState {
  readonly key: string;
  readonly mode: string;
  readonly limit: number;
  readonly holders: readonly Holder[];
  readonly waiters: number;
  readonly delayMs: number;
  readonly revoke: Intervention | null;
  readonly lastBreak: Intervention | null;
}

export interface ListedLock extends LockState {
  readonly db: number;
  /** Set for a tenant's lock in a list that covers several tenants. */
  readonly tenant?: string;
}

export interface LockDetails extends LockState {
  readonly queue: readonly Waiter[];
}

export interface LockPage {
  readonly cursor: string;
  readonly locks: readonly ListedLock[];
  readonly examined: number;
}

export interface Resources {
  readonly name: string;
  readonly rate: number;
  readonly locks: number;
  readonly waiters: number;
  readonly bytes: number;
}

/** The times cover the last second. */
export interface Usage extends Resources {
  readonly workMs: number;
  readonly queued: number;
  readonly waitedMs: number;
}

/** 0 means no limit. */
export interface Limits extends Resources {
  readonly lease: number;
}

export interface Tenant {
  readonly limits: Limits;
  readonly usage: Usage;
}

export interface Me extends Partial<Tenant> {
  readonly user: string;
  readonly tenant: string | null;
  readonly seesAllTenants: boolean;
  /** A node of version 0.15 behind the same load balancer omits these three. */
  readonly changesAllTenants?: boolean;
  readonly readableKeys?: readonly string[];
  readonly changeableKeys?: readonly string[];
  readonly interventions: readonly ("break" | "revoke")[];
}

export interface Activity {
  readonly node: number;
  readonly commands: number;
  readonly errors: number;
  readonly keys: number;
  readonly waiters: number;
  readonly connections: number;
  readonly groups: readonly {
    readonly group: number;
    readonly keys: number;
    readonly leaderless: boolean;
  }[];
  readonly stateBytes: number;
  readonly stateBytesMax: number;
  readonly history: HistoryStatus;
}

export interface Move {
  readonly id: number;
  readonly subject: string;
  readonly from: readonly number[];
  readonly to: number | null;
  readonly state: "moving" | "done" | "cancelled" | "failed";
  readonly slots: number;
  readonly arrived: number;
  readonly elapsedMs: number;
  readonly longestPauseMs: number;
  readonly reason: string;
}

export interface Balancer {
  readonly state: string;
  readonly detail: string;
  readonly warnings: readonly string[];
  readonly desiredNodes: number | null;
  readonly nodes: readonly {
    readonly node: number;
    readonly draining: number;
    readonly requestsPerSecond: number;
    readonly bytes: number;
  }[];
  readonly actions: readonly {
    readonly ageMs: number;
    readonly action: string;
    readonly reason: string;
  }[];
}

export interface Layout {
  readonly groups: readonly {
    readonly group: number;
    readonly state: string;
    readonly slots: number;
  }[];
  readonly moves: readonly Move[];
  readonly balancer: Balancer | null;
}
