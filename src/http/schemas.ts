/** Schemas of the routes: requests are checked by these, and `/openapi.json` is made of them. */
import { LOCK_LIST_COUNT_MAX, LOCK_PRIORITY_MAX, LOCK_WAIT_MS_MAX } from "../base/limits.ts";
import * as answers from "./answers.ts";

/** Checked by {@link list}. */
export interface ListQuery {
  readonly match?: string;
  readonly owner?: string;
  readonly state?: "all" | "held" | "queued";
  readonly count?: number;
  readonly cursor?: string;
  readonly sort?: "waiters";
}

const text = { type: "string" } as const;
const milliseconds = { type: "integer", minimum: 1 } as const;
const wait = { type: "integer", minimum: 0, maximum: LOCK_WAIT_MS_MAX } as const;
const owner = {
  ...text,
  minLength: 1,
  description: "The name of one worker, such as a UUID",
} as const;
const token = { ...text, description: "The fencing token of the grant" } as const;

const keyParams = {
  type: "object",
  properties: { key: { ...text, description: "The lock's name" } },
  required: ["key"],
} as const;
/** Of routes that name one lock or ticket. */
const inTenant = {
  type: "object",
  properties: {
    tenant: { ...text, description: "For administrators: the tenant whose locks are meant" },
  },
} as const;
const { tenant } = inTenant.properties;
const ticketParams = {
  type: "object",
  properties: { ticket: text },
  required: ["ticket"],
} as const;

export const tenants = {
  summary: "Tenants and their limits",
  response: answers.tenants,
} as const;

export const tenantUsage = {
  summary: "What a tenant uses of its limits",
  params: { type: "object", properties: { tenant: text }, required: ["tenant"] },
  response: answers.tenantUsage,
} as const;

export const hottest = {
  summary: "The locks that are granted most often in the next second",
  querystring: inTenant,
  response: answers.hottest,
} as const;

export const list = {
  summary: "Locks that are held or waited for, some at a time: go on with the cursor until it is 0",
  querystring: {
    type: "object",
    additionalProperties: false,
    properties: {
      match: { ...text, description: "A pattern as in KEYS" },
      owner: text,
      state: { ...text, enum: ["all", "held", "queued"] },
      count: { type: "integer", minimum: 1, maximum: LOCK_LIST_COUNT_MAX },
      cursor: text,
      tenant,
      sort: {
        ...text,
        enum: ["waiters"],
        description:
          "The longest queues of all first, `count` locks in one answer without a cursor",
      },
    },
  },
  response: answers.locks,
} as const;

export const look = {
  summary: "Who holds a lock, and who waits",
  params: keyParams,
  querystring: inTenant,
  response: answers.oneLock,
} as const;

export const acquire = {
  summary: "Takes a lock, or waits for it; with `Prefer: respond-async` a wait is a ticket",
  params: keyParams,
  headers: {
    type: "object",
    properties: {
      prefer: {
        ...text,
        description:
          "`respond-async`: a lock that is not free is answered 202 at once, with a ticket",
      },
    },
  },
  querystring: inTenant,
  body: {
    type: "object",
    additionalProperties: false,
    required: ["owner", "ttlMs"],
    properties: {
      owner,
      ttlMs: { ...milliseconds, description: "The lease: the lock is free after it" },
      waitMs: wait,
      mode: { ...text, enum: ["exclusive", "shared", "permits"] },
      permits: { type: "integer", minimum: 1 },
      limit: { type: "integer", minimum: 1, description: "How many permits the lock has" },
      priority: { type: "integer", minimum: 0, maximum: LOCK_PRIORITY_MAX },
      delayMs: { type: "integer", minimum: 0 },
      data: { ...text, description: "A note for those who look at the lock" },
    },
  },
  response: answers.acquired,
} as const;

export const renew = {
  summary: "Gives a lock that the owner holds a new lease",
  params: keyParams,
  querystring: inTenant,
  body: {
    type: "object",
    additionalProperties: false,
    required: ["owner", "ttlMs"],
    properties: { owner, ttlMs: milliseconds, token },
  },
  response: answers.renewed,
} as const;

export const release = {
  summary: "Releases a lock; the next who waits gets it",
  params: keyParams,
  querystring: {
    type: "object",
    additionalProperties: false,
    required: ["owner"],
    properties: { owner, token, all: { type: "boolean" }, tenant },
  },
  response: answers.released,
} as const;

export const intervene = (verb: "break" | "revoke") =>
  ({
    summary:
      verb === "break"
        ? "Takes a lock away from its holders"
        : "Asks the holders of a lock to let go",
    params: keyParams,
    querystring: inTenant,
    body: { type: "object", additionalProperties: false, properties: { reason: text } },
    response: answers.intervened,
  }) as const;

export const options = {
  summary: "What a lock does otherwise than others",
  params: keyParams,
  querystring: inTenant,
  response: answers.options,
} as const;

/** Checked by {@link setOptions}; the names are those of the answers. */
export interface OptionsBody {
  readonly limit?: number;
  readonly policy?: "fifo" | "priority";
  readonly maxttl?: number;
  readonly delay?: number;
  readonly maxwaiters?: number;
}

const setting = { type: "integer", minimum: 0 } as const;

export const setOptions = {
  summary: "Sets options of a lock, effective at once; 0 takes one away",
  params: keyParams,
  querystring: inTenant,
  body: {
    type: "object",
    additionalProperties: false,
    minProperties: 1,
    properties: {
      limit: { ...setting, description: "How many permits it has, whatever requests say" },
      policy: { ...text, enum: ["fifo", "priority"] },
      maxttl: { ...setting, description: "Milliseconds that a lease may have" },
      delay: { ...setting, description: "Milliseconds between two holders" },
      maxwaiters: setting,
    },
  },
  response: answers.optionsSet,
} as const;

export const ticket = {
  summary: "What has become of a wait; claims what was granted",
  params: ticketParams,
  querystring: {
    type: "object",
    additionalProperties: false,
    properties: { waitMs: wait, tenant },
  },
  response: answers.ticket,
} as const;

export const cancel = {
  summary: "Ends a wait, or gives back what was granted and not claimed",
  params: ticketParams,
  querystring: inTenant,
  response: answers.ticket,
} as const;
