/** The lock API over HTTP. Each route runs LOCK.* commands. */
import type { FastifyInstance } from "fastify";
import { toBytes } from "../config/values.ts";
import { isTenantDatabase } from "../machine/namespace.ts";
import type { ClientReply } from "../resp/reply-parser.ts";
import { answering, type Call, type ServingNode } from "./command-client.ts";
import { hottestLocks } from "./hottest-locks.ts";
import type { HttpConnections } from "./http-connections.ts";
import { toJson, type Json } from "./json.ts";
import { fieldOf, given, listOf, sequenceOf, type Numbered } from "./lock-commands.ts";
import { LockListing } from "./lock-listing.ts";
import { inUse, scopeOf, type ScopeQuery } from "./lock-scope.ts";
import { notationOf } from "./notation.ts";
import type { Problem } from "./problem.ts";
import { ProblemError } from "./problem.ts";
import * as schemas from "./schemas.ts";

interface Wanted extends Numbered {
  readonly owner: string;
  readonly ttlMs: number;
  readonly waitMs?: number;
  readonly mode?: "exclusive" | "shared" | "permits";
  readonly permits?: number;
  readonly limit?: number;
  readonly priority?: number;
  readonly delayMs?: number;
  readonly data?: string;
  readonly token?: string;
}

interface Released extends Numbered {
  readonly owner: string;
  readonly token?: string;
  readonly all?: boolean;
  readonly withdraw?: boolean;
  readonly keep?: string;
}

interface Key {
  readonly Params: { readonly key: string };
}

const HELD: Problem = {
  status: 409,
  code: "HELD",
  detail: "another owner holds the lock, and it was not granted within waitMs",
};
const DEADLOCK: Problem = {
  status: 409,
  code: "DEADLOCK",
  detail: "waiting for this lock would cause a deadlock",
};
const NOT_HELD: Problem = {
  status: 409,
  code: "NOTHELD",
  detail: "this owner does not hold the lock; its lease may have expired",
};
const HOLDER_CHANGED: Problem = {
  status: 409,
  code: "NOTHELD",
  detail: "no holder has this token; the lock has been released or has changed hands",
};

/** Registers the lock and tenant routes. `serving` returns null until the node has started. */
export function lockRoutes(
  routes: FastifyInstance,
  serving: () => ServingNode | null,
  connections: HttpConnections,
): void {
  const answer = answering(serving, connections);

  routes.get<{ Querystring: { usage?: boolean } }>(
    "/v1/tenants",
    { schema: schemas.tenants },
    async (request, reply) =>
      answer(request, reply, async (call) => {
        const tenants = toJson(await call("TENANT", "LIST"));
        if (request.query.usage !== true) return { tenants };
        return { tenants, usage: toJson(await call("TENANT", "USAGE")) };
      }),
  );

  routes.get<{ Params: { tenant: string } }>(
    "/v1/tenants/:tenant",
    { schema: schemas.tenantUsage },
    async (request, reply) =>
      answer(request, reply, async (call) => {
        const { tenant } = request.params;
        const usage = await call("TENANT", "USAGE", toBytes(tenant));
        const detail = `there is no tenant ${tenant}`;
        return usage === null ? { status: 404, code: "NOTENANT", detail } : toJson(usage);
      }),
  );

  routes.get<{ Querystring: schemas.ListQuery }>(
    "/v1/locks",
    { schema: schemas.list },
    async (request, reply) =>
      answer(request, reply, async (call, { server }, db, visit) => {
        const { query } = request;
        const listing = new LockListing(
          call,
          visit,
          query,
          inUse(scopeOf(request, query, server, db), server),
        );
        if (query.sort === "waiters") return listing.longestQueues();
        return query.scan === undefined ? listing.page() : listing.fullPage(query.scan);
      }),
  );

  routes.get<{ Querystring: ScopeQuery & { hour?: boolean; tenant?: string } }>(
    "/v1/lock-stats",
    { schema: schemas.lockStats },
    async (request, reply) =>
      answer(request, reply, async (call) => {
        const { hour, allTenants, tenant, db } = request.query;
        const isAll = allTenants === true && tenant === undefined && db === undefined;
        const options = [...(hour === true ? ["HOUR"] : []), ...(isAll ? ["ALL"] : [])];
        return toJson(await call("LOCK.STATS", ...options), notationOf(request.query).text);
      }),
  );

  routes.get<{ Querystring: ScopeQuery }>(
    "/v1/hottest",
    { schema: schemas.hottest },
    async (request, reply) =>
      answer(request, reply, async (call, node, db, visit) => {
        const scope = scopeOf(request, request.query, node.server, db);
        const [first = 0] = scope.databases;
        // This call fails unless the user may see every lock.
        await (scope.tenants.has(first) ? visit(first) : call)("LOCK.LIST", "QUEUED", "COUNT", "1");
        return hottestLocks(node, scope, notationOf(request.query));
      }),
  );

  routes.get<Key & { Querystring: schemas.ListQuery }>(
    "/v1/locks/:key/matches",
    { schema: schemas.matches },
    async (request, reply) =>
      answer(request, reply, async (call, { server }, db, visit) => {
        const scope = inUse(scopeOf(request, { allTenants: true }, server, db), server);
        return new LockListing(call, visit, request.query, scope).named(request.params.key);
      }),
  );

  routes.get<Key>(
    "/v1/locks/:key/contention",
    { schema: schemas.contention },
    async (request, reply) => {
      const { bytes, text } = notationOf(request.query);
      const key = bytes(request.params.key);
      return answer(request, reply, async (call) => {
        const lock = await call("LOCK.STATS", "KEY", key);
        return lock === null ? {} : { lock: toJson(lock, text) };
      });
    },
  );

  routes.get<Key>("/v1/locks/:key", { schema: schemas.look }, async (request, reply) => {
    const { bytes, text } = notationOf(request.query);
    const key = bytes(request.params.key);
    return answer(request, reply, async (call, _node, db) => {
      const info = await call("LOCK.INFO", key);
      if (info === null) {
        const where = isTenantDatabase(db)
          ? "this tenant"
          : `database ${db}; /v1/locks/KEY/matches searches other databases and tenants`;
        return {
          status: 404,
          code: "FREE",
          detail: `the lock has no holders or waiters in ${where}`,
        };
      }
      const queue = await call("LOCK.QUEUE", key);
      return { key: text(key), ...(toJson(info, text) as object), queue: toJson(queue, text) };
    });
  });

  routes.post<Key & { Body: Wanted; Querystring: { tenant?: string; db?: number } }>(
    "/v1/locks/:key",
    { schema: schemas.acquire },
    async (request, reply) => {
      const { key } = request.params;
      const { body } = request;
      const { tenant, db = 0 } = request.query;
      const isAsync = prefersAsync(String(request.headers["prefer"] ?? ""));
      const lasts = !isAsync && (body.waitMs ?? 0) > 0;
      const take = async (call: Call): Promise<Json | Problem> => {
        const args = ["LOCK.ACQUIRE", toBytes(key), ...acquireArguments(body)];
        if (!isAsync) return grantOf(key, body.owner, await call(...args));
        const issued = await call(...args, "ASYNC");
        if (issued === null) return NOT_HELD;
        const ticket = String(issued);
        // The request is queued, so the client needs its ticket even if this node stops now.
        const state = await call("LOCK.TICKET", ticket).catch((thrown: unknown) => {
          if (thrown instanceof ProblemError) throw thrown;
          return undefined;
        });
        const outcome = state === undefined ? "pending" : fieldOf(state, "state");
        const shown =
          state === undefined ? { state: "pending", key, owner: body.owner } : toJson(state);
        if (outcome === "claimed") return shown;
        if (outcome !== "pending") return outcome === "deadlock" ? DEADLOCK : HELD;
        const inDb = db === 0 ? "" : `?db=${db}`;
        const query = tenant === undefined ? inDb : `?tenant=${encodeURIComponent(tenant)}`;
        void reply
          .code(202)
          .header("location", `/v1/tickets/${encodeURIComponent(ticket)}${query}`)
          .header("preference-applied", "respond-async");
        return { ticket, ...(shown as object) };
      };
      return answer(request, reply, take, lasts);
    },
  );

  routes.patch<Key & { Body: Numbered & { owner: string; ttlMs: number; token?: string } }>(
    "/v1/locks/:key",
    { schema: schemas.renew },
    async (request, reply) => {
      const { owner, ttlMs, token } = request.body;
      const key = toBytes(request.params.key);
      return answer(request, reply, async (call) => {
        const args = [toBytes(owner), String(ttlMs), ...given("TOKEN", token)];
        const renewed = await call("LOCK.RENEW", key, ...args, ...sequenceOf(request.body));
        if (renewed === null) return NOT_HELD;
        const [token_ = "", remainingMs = 0] = listOf(renewed);
        return { token: toJson(token_), remainingMs: toJson(remainingMs) };
      });
    },
  );

  routes.delete<Key & { Querystring: Released }>(
    "/v1/locks/:key",
    { schema: schemas.release },
    async (request, reply) => {
      const { owner, token, all = false, withdraw = false, keep } = request.query;
      const key = toBytes(request.params.key);
      return answer(request, reply, async (call) => {
        const args = [toBytes(owner), ...given("TOKEN", token), ...(all ? ["ALL"] : [])];
        args.push(...(withdraw ? ["WITHDRAW"] : []), ...given("KEEP", keep));
        const released = await call("LOCK.RELEASE", key, ...args, ...sequenceOf(request.query));
        return released === 0 ? NOT_HELD : { released: true };
      });
    },
  );

  for (const verb of ["break", "revoke"] as const) {
    routes.post<Key & { Body: { reason?: string; token?: string } }>(
      `/v1/locks/:key/${verb}`,
      { schema: schemas.intervene(verb) },
      async (request, reply) => {
        const { reason, token } = request.body;
        const key = notationOf(request.query).bytes(request.params.key);
        return answer(request, reply, async (call) => {
          const args = [...given("TOKEN", token), ...given("REASON", reason)];
          const holders = await call(`LOCK.${verb}`, key, ...args);
          if (token !== undefined && holders === 0) return HOLDER_CHANGED;
          return { holders: toJson(holders) };
        });
      },
    );
  }

  routes.get<Key>("/v1/locks/:key/options", { schema: schemas.options }, async (request, reply) => {
    const key = toBytes(request.params.key);
    return answer(request, reply, async (call) => toJson(await call("LOCK.GETOPTIONS", key)));
  });

  routes.patch<Key & { Body: schemas.OptionsBody }>(
    "/v1/locks/:key/options",
    { schema: schemas.setOptions },
    async (request, reply) => {
      const key = toBytes(request.params.key);
      const args = Object.entries(request.body).flatMap(([name, value]) => given(name, value));
      return answer(request, reply, async (call) => {
        await call("LOCK.SETOPTIONS", key, ...args);
        return { set: true };
      });
    },
  );

  routes.get<{ Params: { ticket: string }; Querystring: { waitMs?: number } }>(
    "/v1/tickets/:ticket",
    { schema: schemas.ticket },
    async (request, reply) => {
      const { ticket } = request.params;
      const { waitMs = 0 } = request.query;
      const ask = async (call: Call): Promise<Json | Problem> => {
        const state = await call("LOCK.TICKET", toBytes(ticket), "WAIT", String(waitMs));
        return state === null ? noTicket(ticket) : toJson(state);
      };
      return answer(request, reply, ask, waitMs > 0);
    },
  );

  routes.delete<{ Params: { ticket: string } }>(
    "/v1/tickets/:ticket",
    { schema: schemas.cancel },
    async (request, reply) =>
      answer(request, reply, async (call) => {
        const { ticket } = request.params;
        const state = await call("LOCK.CANCEL", toBytes(ticket));
        return state === null ? noTicket(ticket) : toJson(state);
      }),
  );
}

/** True if a Prefer header (RFC 7240) lists `respond-async`, or `async` for short, as a preference and not as a value. */
function prefersAsync(header: string): boolean {
  const preferences = header.replace(/"[^"]*"/g, "").split(",");
  return preferences.some((each) => /^(respond-)?async\s*(;|=|$)/i.test(each.trim()));
}

function acquireArguments(wanted: Wanted): string[] {
  const { owner, ttlMs, waitMs, mode = "exclusive", permits = 1, limit, priority } = wanted;
  const how =
    mode === "permits" ? ["PERMITS", String(permits), "OF", String(limit ?? permits)] : [mode];
  return [
    toBytes(owner),
    String(ttlMs),
    ...given("WAIT", waitMs),
    ...how,
    ...given("PRIORITY", priority),
    ...given("DELAY", wanted.delayMs),
    ...given("DATA", wanted.data),
    ...given("TOKEN", wanted.token),
    ...sequenceOf(wanted),
  ];
}

function grantOf(key: string, owner: string, reply: ClientReply): Json | Problem {
  if (reply === null) return HELD;
  const [token = "", remainingMs = 0, holds = 1] = listOf(reply);
  return {
    key,
    owner,
    token: toJson(token),
    remainingMs: toJson(remainingMs),
    holds: toJson(holds),
  };
}

function noTicket(ticket: string): Problem {
  return {
    status: 404,
    code: "NOTICKET",
    detail: `ticket ${ticket} does not exist or has expired`,
  };
}
