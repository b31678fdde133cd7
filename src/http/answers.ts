/** The answers of routes as `/openapi.json` describes them; a test holds real ones against it. */
import { TICKET_STATES } from "../machine/locks/lock-records.ts";

type Schema = Readonly<Record<string, unknown>>;
type Answers = Readonly<Record<number, Schema>>;

const text = { type: "string" } as const;
const number = { type: "integer" } as const;
const flag = { type: "boolean" } as const;

function orNull({ type, ...more }: Schema): Schema {
  return { type: [type, "null"], ...more };
}

function list(items: Schema): Schema {
  return { type: "array", items };
}

/** A later version may add fields. */
function object(required: Readonly<Record<string, Schema>>, optional: object = {}): Schema {
  const properties = { ...required, ...optional };
  return { type: "object", required: Object.keys(required), properties };
}

function said(description: string, schema: Schema, media = "application/json"): Schema {
  return { description, content: { [media]: { schema } } };
}

const RETRY = { "retry-after": { ...number, description: "Seconds to wait" } };

/** The reasons why a command may be refused. */
const REFUSALS: readonly (readonly [status: number, description: string, headers?: Schema])[] = [
  [400, "The request is wrong: the same one fails again"],
  [401, "A user and its password are needed", { "www-authenticate": text }],
  [403, "The user may not do this"],
  [404, "There is no such lock, ticket or tenant"],
  [409, "The lock is held, or not by this owner, or otherwise than the request says"],
  [413, "The body is too large"],
  [415, "The body is not JSON"],
  [429, "A queue is full, or the tenant at one of its limits", RETRY],
  [503, "The request was not taken, for a reason that will pass", RETRY],
  [504, "Nobody knows whether the request was carried out"],
  [507, "The memory for locks is full, or too few disks take writes"],
];

const problem = object({
  status: number,
  title: { ...text, description: "The code of the error that a Redis client gets" },
  detail: text,
});

const refusals = Object.fromEntries(
  REFUSALS.map(([status, description, headers]) => [
    status,
    { ...said(description, problem, "application/problem+json"), ...(headers && { headers }) },
  ]),
);

function ofCommand(answers: Answers): Answers {
  return { ...answers, ...refusals };
}

const notice = orNull(object({ reason: text, by: text, agoMs: number }));

const settings = object({
  limit: number,
  policy: { ...text, enum: ["fifo", "priority"] },
  maxttl: number,
  delay: number,
  maxwaiters: number,
});

const holder = object({
  owner: text,
  token: text,
  holds: number,
  permits: number,
  remainingMs: { ...number, description: "-1: it has no end" },
  sinceMs: number,
  session: text,
  address: text,
  data: text,
});

const waiter = object({
  owner: text,
  mode: text,
  permits: number,
  priority: number,
  position: number,
  waitedMs: number,
  remainingMs: number,
  session: text,
  address: text,
  data: text,
  ticket: orNull(text),
});

const lock = {
  key: text,
  mode: { ...text, enum: ["exclusive", "shared", "permits", "free"] },
  limit: number,
  holders: list(holder),
  waiters: number,
  delayMs: number,
  revoke: notice,
  lastBreak: notice,
  options: settings,
};

const grant = { key: text, owner: text, token: text, remainingMs: number, holds: number };

const state = { ...text, enum: ["pending", ...TICKET_STATES] };
const place = { position: number, waitedMs: number, remainingMs: number };
const ticketState = object(
  { state, key: text, owner: text },
  { ...place, token: text, holds: number },
);

export const tenants = ofCommand({
  200: said(
    "All of them; 0 is a limit that is not set",
    object({
      tenants: list(
        object({
          name: text,
          rate: number,
          locks: number,
          waiters: number,
          lease: number,
          bytes: number,
        }),
      ),
    }),
  ),
});

export const tenantUsage = ofCommand({
  200: said(
    "As the node has it that is asked; `rate` is requests in a second, over all nodes",
    object({ name: text, rate: number, locks: number, waiters: number, bytes: number }),
  ),
});

export const locks = ofCommand({
  200: said("Some locks", object({ cursor: text, locks: list(object(lock)) })),
});

export const oneLock = ofCommand({
  200: said("The lock", object({ ...lock, queue: list(waiter) })),
});

export const acquired = ofCommand({
  200: said("The owner holds the lock", object(grant, { state })),
  202: {
    ...said(
      "With `Prefer: respond-async`: the request waits, and can be asked about at `Location`",
      object({ ticket: text, state, key: text, owner: text, ...place }),
    ),
    headers: { location: text, "preference-applied": text },
  },
});

export const renewed = ofCommand({
  200: said("The owner holds the lock on", object({ token: text, remainingMs: number })),
});

export const released = ofCommand({ 200: said("It is released", object({ released: flag })) });

export const intervened = ofCommand({
  200: said("How many holders that concerned", object({ holders: number })),
});

export const options = ofCommand({ 200: said("0 is an option that is not set", settings) });

export const optionsSet = ofCommand({ 200: said("They hold from now on", object({ set: flag })) });

export const ticket = ofCommand({ 200: said("The state of the wait", ticketState) });

const member = object({
  node: number,
  voter: flag,
  chosenSlot: orNull(number),
  behind: orNull(number),
});

export const cluster = ofCommand({
  200: said(
    "The cluster, as far as its nodes have answered",
    object({
      cluster: text,
      asked: number,
      nodes: list(
        object({
          node: number,
          address: text,
          state: { ...text, enum: ["up", "down"] },
          voter: flag,
          version: orNull(text),
          featureLevel: orNull(number),
          diskFailure: orNull(text),
          leads: list(number),
        }),
      ),
      groups: list(
        object({
          group: number,
          leader: number,
          ballot: text,
          chosenSlot: number,
          appliedSlot: number,
          leaseMs: orNull(number),
          refusesWrites: flag,
          members: list(member),
        }),
      ),
      featureLevel: orNull(number),
      mixed: flag,
      changes: list(text),
      problems: list(text),
    }),
  ),
});

export const hottest = ofCommand({
  200: said("The hottest first", object({ locks: list(object({ key: text, grants: number })) })),
});

export const activity = ofCommand({
  200: said(
    "Totals",
    object({
      node: number,
      commands: number,
      errors: number,
      entries: number,
      keys: number,
      waiters: number,
      connections: number,
    }),
  ),
});

export const alive = { 200: said("It can", text, "text/plain") };

export const ready = {
  200: said("They may", text, "text/plain"),
  503: said("The reason why not", text, "text/plain"),
};

export const figures = {
  200: said("The figures", text, "text/plain"),
  401: refusals[401],
  403: refusals[403],
  503: refusals[503],
};
