/**
 * Runs commands on behalf of HTTP routes, with one temporary client per HTTP request.
 *
 * If the HTTP connection closes, the client's wait is cancelled, and a lock granted at that moment is
 * released.
 */
import type { FastifyReply, FastifyRequest } from "fastify";
import { present } from "../base/assert.ts";
import { HTTP_WAITS_MAX } from "../base/limits.ts";
import { findUser } from "../commands/access/acl-user.ts";
import { notForTenants } from "../commands/error-replies.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { commandNamed } from "../commands/table.ts";
import { isErrorReply, type ClientReply } from "../resp/reply-parser.ts";
import type { HttpConnections } from "./http-connections.ts";
import type { Json } from "./json.ts";
import { permissionProblem, userOf } from "./login.ts";
import type { MetricsSource } from "./metrics.ts";
import { ProblemError, problemOf, sendProblem, type Problem } from "./problem.ts";
import { traceOf, type HttpTrace, type HttpTraces } from "./request-traces.ts";
import type { TrendSource } from "./trends.ts";

/** Sends commands; strings are latin-1, one character per byte. */
export interface CommandClient {
  call(...args: readonly string[]): Promise<ClientReply>;
  close(): void;
}

/** The user on whose behalf a client runs commands. */
export interface ClientUser {
  readonly user: string;
  readonly address: string;
  /** The tenant database to use, if the user accesses a tenant that it does not belong to. */
  readonly visits?: number;
}

/** Creates a client. `trace` receives the progress of its commands. */
export type ConnectClient = (user: ClientUser, trace?: HttpTrace) => CommandClient;

export interface ServingNode extends MetricsSource, TrendSource {
  readonly connect: ConnectClient;
  /** Null if tracing is disabled. */
  readonly traces: HttpTraces | null;
}

/**
 * Sends one command. An error reply ends the HTTP request with the corresponding error response.
 */
export type Call = (...args: readonly string[]) => Promise<ClientReply>;

/** Returns a {@link Call} in a tenant's database. The caller must check that the user may see the tenant. */
export type Visit = (db: number) => Call;

/**
 * Runs `body` with a client that lives as long as the request, and sends the result as the
 * response. Set `waits` if the request may block.
 */
export type Answer = (
  request: FastifyRequest,
  reply: FastifyReply,
  body: (call: Call, node: ServingNode, db: number, visit: Visit) => Promise<Json | Problem>,
  waits?: boolean,
) => Promise<FastifyReply>;

export const STARTING: Problem = { status: 503, code: "STARTING", detail: "the node is starting" };

const TOO_MANY_WAIT: Problem = {
  status: 503,
  code: "TRYAGAIN",
  detail: `the limit of ${HTTP_WAITS_MAX} waiting HTTP requests on this node is reached; retry later, or queue with the header \`Prefer: respond-async\``,
};

const TOO_MANY_OF_TENANT: Problem = {
  status: 429,
  code: "QUOTA",
  detail:
    "the tenant has used up its share of waiting HTTP requests on this node; retry later, or queue with the header `Prefer: respond-async`",
};

/** `serving` returns null until the node has started. */
export function answering(serving: () => ServingNode | null, connections: HttpConnections): Answer {
  return async (request, reply, body, waits = false) => {
    const node = serving();
    if (node === null) return sendProblem(reply, STARTING);
    const visits = visitedDatabase(request, node.server);
    if (typeof visits === "object") return sendProblem(reply, visits);
    const own = findUser(userOf(request), node.server)?.tenant;
    const tenant = own?.name ?? null;
    if (waits && tenant !== null && !connections.hasRoomFor(tenant)) {
      return sendProblem(reply, TOO_MANY_OF_TENANT);
    }
    const waitEnds = waits ? connections.wait(request.socket, tenant) : () => undefined;
    if (waitEnds === null) return sendProblem(reply, TOO_MANY_WAIT);
    const { remoteAddress = "", remotePort = 0 } = request.socket;
    const trace = traceOf(request);
    trace?.received();
    const user = { user: userOf(request), address: `${remoteAddress}:${remotePort}` };
    const clients = new Map<number | undefined, CommandClient>();
    let isGone = false;
    const gone = (): void => {
      isGone = true;
      for (const client of clients.values()) client.close();
    };
    const visit =
      (db: number | undefined): Call =>
      async (...args) => {
        if (isGone) throw new Error("the client has disconnected");
        const denied = db === undefined ? null : visitorProblem(request, args, node.server);
        if (denied !== null) throw new ProblemError(denied);
        const client =
          clients.get(db) ?? node.connect(db === undefined ? user : { ...user, visits: db }, trace);
        clients.set(db, client);
        const said = await client.call(...args);
        if (isErrorReply(said)) throw new ProblemError(problemOf(said));
        return said;
      };
    // The reply of a pipelined request emits no close event before its turn, so listen on the socket.
    request.socket.once("close", gone);
    try {
      const call = visit(visits);
      const { db = 0 } = request.query as { readonly db?: number };
      if (db !== 0) await call("SELECT", String(db));
      const found = await body(call, node, visits ?? own?.db ?? db, visit);
      if (isProblem(found)) return await sendProblem(reply, found);
      // If the `body` callback has set a media type, its result is sent as it is.
      if (reply.hasHeader("content-type")) return await reply.send(found);
      return await reply.type("application/json").send(JSON.stringify(found));
    } catch (thrown) {
      if (thrown instanceof ProblemError) return await sendProblem(reply, thrown.problem);
      const detail =
        "the request was aborted because the node is stopping or the client was killed";
      return await sendProblem(reply, { status: 503, code: "CLOSED", detail });
    } finally {
      request.socket.off("close", gone);
      gone();
      waitEnds();
    }
  };
}

/**
 * Returns the database of the tenant in `?tenant=`, or undefined if that is absent or the user's
 * own. Access to another tenant requires the permission for TENANT GET.
 */
function visitedDatabase(
  request: FastifyRequest,
  server: ServerPort,
): number | undefined | Problem {
  const { tenant } = request.query as { readonly tenant?: unknown };
  const user = findUser(userOf(request), server);
  if (typeof tenant !== "string" || tenant === user?.tenant?.name) return undefined;
  const { spec } = present(commandNamed("tenant|get"), "there is such a command");
  if (user !== null && user.tenant !== null) return problemOf(notForTenants(spec.name));
  const denied = permissionProblem(request, { spec, args: ["tenant", "get", tenant] }, server);
  if (denied !== null) return denied;
  const foreign = server.foreign.tenantError(tenant);
  if (foreign !== null) return problemOf(foreign);
  const detail = `there is no tenant ${tenant}`;
  return server.tenants.database(tenant) ?? { status: 404, code: "NOTENANT", detail };
}

/** Returns an error if the command would change another tenant's locks and the user may not run TENANT SET. */
function visitorProblem(
  request: FastifyRequest,
  [command = ""]: readonly string[],
  server: ServerPort,
): Problem | null {
  if (commandNamed(command)?.write === false) return null;
  const { spec } = present(commandNamed("tenant|set"), "there is such a command");
  return permissionProblem(request, { spec, args: ["tenant", "set"] }, server);
}

function isProblem(found: Json | Problem): found is Problem {
  return typeof found === "object" && found !== null && "status" in found && "detail" in found;
}
