/** Route schemas, used to validate requests and to generate `/openapi.json`. */
import {
  DATABASES,
  EXPIRE_MS_MAX,
  LOCK_LIST_COUNT_MAX,
  LOCK_PERMITS_MAX,
  LOCK_PRIORITY_MAX,
  LOCK_WAIT_MS_MAX,
  LOCK_WAITERS_MAX,
  SEQUENCE_ID_BYTES_MAX,
} from "../base/limits.ts";
import * as answers from "./answers.ts";

/** Validated by {@link list}. */
export interface ListQuery {
  readonly match?: string;
  readonly owner?: string;
  readonly state?: "all" | "held" | "queued";
  readonly count?: number;
  readonly cursor?: string;
  readonly sort?: "waiters";
  readonly scan?: number;
  readonly db?: number;
  readonly allTenants?: boolean;
}

/** The most keys that one request for a full page examines. That takes a few tenths of a second, in short steps. */
const SCAN_MAX = 100_000;

const text = { type: "string" } as const;
const lease = {
  type: "integer",
  minimum: 1,
  maximum: EXPIRE_MS_MAX,
  description: "The lease in milliseconds. The lock is released when the lease expires.",
} as const;
const wait = {
  type: "integer",
  minimum: 0,
  maximum: LOCK_WAIT_MS_MAX,
  description: "How long to wait for the lock, in milliseconds",
} as const;
const permits = { type: "integer", minimum: 1, maximum: LOCK_PERMITS_MAX } as const;
const owner = {
  ...text,
  minLength: 1,
  description: "A value that is unique to one worker, such as a UUID",
} as const;
const token = {
  ...text,
  description: "If given, the request succeeds only if the hold has this fencing token",
} as const;

const sequence = {
  sequenceId: {
    ...text,
    minLength: 1,
    maxLength: SEQUENCE_ID_BYTES_MAX,
    description:
      "A random ID that all requests of one acquisition share, including its renewals and its release",
  },
  sequenceNumber: {
    type: "integer",
    minimum: 1,
    maximum: Number.MAX_SAFE_INTEGER,
    description:
      "1 for the first request with this `sequenceId`, and one more for each further request or retry. A request that a newer one has overtaken returns 409 `STALE`.",
  },
} as const;

const keyParams = {
  type: "object",
  properties: { key: { ...text, description: "The name of the lock, as percent-encoded UTF-8" } },
  required: ["key"],
} as const;
/** The query of routes that name one lock or ticket. */
const inTenant = {
  type: "object",
  properties: {
    tenant: { ...text, description: "The tenant whose locks to use; for administrators" },
    db: {
      type: "integer",
      minimum: 0,
      maximum: DATABASES - 1,
      description: "The lock's database; 0 by default",
    },
  },
} as const;
const { tenant, db } = inTenant.properties;
const anyDb = { ...db, description: "Only this database; by default, all databases" } as const;
const escaped = {
  type: "boolean",
  description:
    "Keys and owners in the request and the response are written as in the lock history, with `\\xNN` for a byte",
} as const;
const allTenants = {
  type: "boolean",
  description:
    "Also covers the tenants that the user may see, unless `tenant` or `db` selects one namespace",
} as const;
const anyKey = { type: "object", properties: { tenant, db, escaped } } as const;
const ticketParams = {
  type: "object",
  properties: { ticket: text },
  required: ["ticket"],
} as const;

export const tenants = {
  operationId: "listTenants",
  summary: "List tenants and their limits",
  querystring: {
    type: "object",
    properties: {
      usage: { type: "boolean", description: "Also returns the usage of every tenant" },
    },
  },
  response: answers.tenants,
} as const;

export const tenantUsage = {
  operationId: "getTenantUsage",
  summary: "Get a tenant's current usage",
  params: { type: "object", properties: { tenant: text }, required: ["tenant"] },
  response: answers.tenantUsage,
} as const;

export const lockStats = {
  operationId: "getLockStatistics",
  summary: "Get the cluster's lock statistics by name pattern",
  querystring: {
    type: "object",
    additionalProperties: false,
    properties: {
      hour: { type: "boolean", description: "Covers the last hour instead of five minutes" },
      tenant,
      allTenants: {
        type: "boolean",
        description:
          "Covers all databases and tenants that the user may see, unless `tenant` or `db` selects one",
      },
      db,
      escaped,
    },
  },
  response: answers.lockStats,
} as const;

export const hottest = {
  operationId: "listHottestLocks",
  summary: "List the most frequently granted locks, sampled for one second",
  querystring: { type: "object", properties: { tenant, allTenants, db: anyDb, escaped } },
  response: answers.hottest,
} as const;

export const list = {
  operationId: "listLocks",
  summary: "List locks that are held or have waiters, one page at a time",
  querystring: {
    type: "object",
    additionalProperties: false,
    properties: {
      match: { ...text, description: "A glob pattern for lock names, as in KEYS" },
      owner: text,
      state: { ...text, enum: ["all", "held", "queued"] },
      count: { type: "integer", minimum: 1, maximum: LOCK_LIST_COUNT_MAX },
      cursor: { ...text, description: "The cursor from the previous page" },
      tenant,
      allTenants,
      db: anyDb,
      escaped,
      scan: {
        type: "integer",
        minimum: 1,
        maximum: SCAN_MAX,
        description:
          "Fills the page: continues until it has at least `count` locks, or has examined about this many keys. Not used with `sort`.",
      },
      sort: {
        ...text,
        enum: ["waiters"],
        description:
          "Returns the `count` locks with the longest queues in one response. May scan all locks.",
      },
    },
  },
  response: answers.locks,
} as const;

export const look = {
  operationId: "getLock",
  summary: "Get a lock's holders and waiters, in one database or tenant",
  params: keyParams,
  querystring: anyKey,
  response: answers.oneLock,
} as const;

export const contention = {
  operationId: "getLockContention",
  summary: "Get a lock's contention, and whether it is stuck or its holder has disconnected",
  params: keyParams,
  querystring: anyKey,
  response: answers.contention,
} as const;

export const matches = {
  operationId: "findLock",
  summary: "Find a lock by name in all databases and tenants that the user may see",
  params: keyParams,
  querystring: { type: "object", additionalProperties: false, properties: { escaped } },
  response: answers.matches,
} as const;

export const acquire = {
  operationId: "acquireLock",
  summary: "Acquire a lock, optionally waiting for it",
  params: keyParams,
  headers: {
    type: "object",
    properties: {
      prefer: {
        ...text,
        description:
          "With `respond-async`, a request that has to wait returns 202 and a ticket immediately. It stays queued for `waitMs`, by default until it is granted or cancelled.",
      },
    },
  },
  querystring: inTenant,
  body: {
    title: "AcquireRequest",
    type: "object",
    additionalProperties: false,
    required: ["owner", "ttlMs"],
    properties: {
      owner,
      ttlMs: lease,
      waitMs: wait,
      mode: { ...text, enum: ["exclusive", "shared", "permits"] },
      permits: { ...permits, description: "The number of permits to acquire" },
      limit: { ...permits, description: "The total number of permits" },
      priority: { type: "integer", minimum: 0, maximum: LOCK_PRIORITY_MAX },
      delayMs: {
        ...wait,
        description: "Milliseconds for which the lock stays unavailable if this lease expires",
      },
      data: { ...text, description: "A note that is shown with the holder or waiter" },
      token: {
        ...text,
        description: "For a numbered change of mode: the fencing token that the owner must have",
      },
      ...sequence,
    },
  },
  response: answers.acquired,
} as const;

export const renew = {
  operationId: "renewLock",
  summary: "Renew the lease of a held lock",
  params: keyParams,
  querystring: inTenant,
  body: {
    title: "RenewRequest",
    type: "object",
    additionalProperties: false,
    required: ["owner", "ttlMs"],
    properties: { owner, ttlMs: lease, token, ...sequence },
  },
  response: answers.renewed,
} as const;

export const release = {
  operationId: "releaseLock",
  summary: "Release a lock",
  params: keyParams,
  querystring: {
    type: "object",
    additionalProperties: false,
    required: ["owner"],
    properties: {
      owner,
      token,
      all: { type: "boolean" },
      ...sequence,
      withdraw: {
        type: "boolean",
        description: "Gives up a numbered acquisition whose outcome is unknown",
      },
      keep: { ...text, description: "With `withdraw`, the token of the shared hold that stays" },
      tenant,
      db,
    },
  },
  response: answers.released,
} as const;

export const intervene = (verb: "break" | "revoke") =>
  ({
    operationId: `${verb}Lock`,
    summary:
      verb === "break"
        ? "Break a lock: remove its holders immediately"
        : "Revoke a lock: ask its holders to release it",
    params: keyParams,
    querystring: anyKey,
    body: {
      title: "InterventionRequest",
      type: "object",
      additionalProperties: false,
      properties: {
        reason: text,
        token: {
          ...text,
          description:
            "Affects only the holder with this fencing token, and fails if there is none",
        },
      },
    },
    response: answers.intervened,
  }) as const;

export const options = {
  operationId: "getLockOptions",
  summary: "Get a lock's options",
  params: keyParams,
  querystring: inTenant,
  response: answers.options,
} as const;

/** Validated by {@link setOptions}. Responses use the same names. */
export interface OptionsBody {
  readonly limit?: number;
  readonly policy?: "fifo" | "priority";
  readonly maxttl?: number;
  readonly delay?: number;
  readonly maxwaiters?: number;
}

const setting = { type: "integer", minimum: 0 } as const;

export const setOptions = {
  operationId: "setLockOptions",
  summary: "Set a lock's options; 0 clears an option",
  params: keyParams,
  querystring: inTenant,
  body: {
    title: "OptionsRequest",
    type: "object",
    additionalProperties: false,
    minProperties: 1,
    properties: {
      limit: {
        ...setting,
        maximum: LOCK_PERMITS_MAX,
        description: "The total number of permits; overrides the limit in requests",
      },
      policy: { ...text, enum: ["fifo", "priority"] },
      maxttl: {
        ...setting,
        maximum: EXPIRE_MS_MAX,
        description: "The maximum lease, in milliseconds",
      },
      delay: {
        ...wait,
        description:
          "Milliseconds for which the lock stays unavailable after a lease expires or a session is lost",
      },
      maxwaiters: {
        ...setting,
        maximum: LOCK_WAITERS_MAX,
        description: "The maximum length of the queue",
      },
    },
  },
  response: answers.optionsSet,
} as const;

export const ticket = {
  operationId: "getTicket",
  summary: "Get a ticket's state, and claim the lock if it was granted",
  params: ticketParams,
  querystring: {
    type: "object",
    additionalProperties: false,
    properties: { waitMs: wait, tenant, db },
  },
  response: answers.ticket,
} as const;

export const cancel = {
  operationId: "cancelTicket",
  summary: "Cancel a ticket, and release the lock if it was granted but not claimed",
  params: ticketParams,
  querystring: inTenant,
  response: answers.ticket,
} as const;
