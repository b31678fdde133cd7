/**
 * The HTTP port: health probes, metrics, the dashboard and the lock API. Access is checked here.
 */
import { Server as TlsServer } from "node:tls";
import fastify, { type FastifyError, type FastifyInstance, type FastifyRequest } from "fastify";
import { isLoopback } from "../base/address.ts";
import { HTTP_BODY_BYTES_MAX, HTTP_HEAD_BYTES_MAX, KEY_BYTES_MAX } from "../base/limits.ts";
import { DEFAULT_USER } from "../commands/access/acl-user.ts";
import { LACKS_PASSWORD } from "../commands/access/protection.ts";
import { infoSpec } from "../commands/redis/info.ts";
import type { Settings } from "../config/settings.ts";
import { splitPatterns } from "../machine/keyspace/pattern-list.ts";
import { listenerOptions, secureListener, type ClientTls } from "../transport/tls.ts";
import { readiness, READINESS_QUERY, voting, type Phase } from "./health.ts";
import * as answers from "./answers.ts";
import { crossSiteProblem, hostProblem } from "./browser-guard.ts";
import { answering, STARTING, type ServingNode } from "./command-client.ts";
import { dashboard, DASHBOARD_PATHS } from "./dashboard-files.ts";
import { historyRoutes } from "./history-routes.ts";
import { HttpConnections } from "./http-connections.ts";
import { parseBodies, unsupportedMediaType } from "./json-body.ts";
import { layoutRoute } from "./layout-route.ts";
import { lockRoutes } from "./lock-routes.ts";
import { patternMetrics } from "./pattern-metrics.ts";
import { Metrics } from "./metrics.ts";
import { nodeRoutes } from "./node-routes.ts";
import {
  accessFor,
  challengeFor,
  foreignUserProblem,
  historyFor,
  logIn,
  permissionProblem,
} from "./login.ts";
import { serveOpenApi } from "./openapi.ts";
import { ProblemError, sendProblem, type Problem } from "./problem.ts";
import { traceRequests } from "./request-traces.ts";
import { TREND_INTERVAL_MS } from "./trend-points.ts";
import { trendRoutes } from "./trend-routes.ts";
import { Trends } from "./trends.ts";
import { userRoute } from "./user-route.ts";
import { convertFields, VALIDATION_OPTIONS } from "./validation.ts";

/** Time allowed for the headers and body of a request to arrive. */
const REQUEST_TIMEOUT_MS = 10_000;
/** Time for a client that is still sending to read the error response. */
const LINGER_MS = 1_000;

const NEEDS_PASSWORD: Problem = {
  status: 401,
  code: "NOAUTH",
  detail:
    "credentials are missing or wrong; use Basic authentication, or the bearer token `user:password`",
};
const OF_TENANT: Problem = {
  status: 403,
  code: "NOPERM",
  detail: "this route shows the whole cluster, and the user belongs to a tenant",
};
const PROTECTED_MODE: Problem = {
  status: 403,
  code: "DENIED",
  detail:
    "protected mode is on and no password is set, so only local clients are accepted; set a password with --requirepass",
};

/** These routes require the permission to run INFO. */
const NEEDS_INFO: ReadonlySet<string> = new Set(["/metrics", "/v1/activity"]);

/** The routes that tenants may use. The others show data of the whole cluster. */
const FOR_TENANTS =
  /^\/(v1\/(locks|lock-stats|tickets|history|me|trends\/:tenant)(\/|$)|(openapi\.json)?$)/;

const OPEN = { security: [] };

/** These routes need no login. The dashboard's files contain no data, and include its login form. */
const PUBLIC: ReadonlySet<string> = new Set(["/livez", "/readyz", ...DASHBOARD_PATHS]);

export interface HttpOptions {
  /** Host names that requests without a password may use, in addition to localhost and IP addresses. */
  readonly allowedHosts?: readonly string[];
  /** The value of `--metrics-patterns`. */
  readonly metricsPatterns?: string;
  readonly requestTimeoutMs?: number;
}

export class HttpServer {
  readonly #settings: Settings;
  readonly #allowedHosts: readonly string[];
  readonly #metricsPatterns: readonly string[];
  readonly #requestTimeoutMs: number;
  readonly #listeners: FastifyInstance[] = [];
  readonly #connections = new HttpConnections();
  #phase: Phase = "starting";
  #metrics: Metrics | null = null;
  #serving: (ServingNode & { readonly trends: Trends }) | null = null;
  #trendTimer: NodeJS.Timeout | undefined;

  constructor(settings: Settings, options: HttpOptions = {}) {
    this.#settings = settings;
    this.#allowedHosts = options.allowedHosts ?? [];
    this.#metricsPatterns = splitPatterns(options.metricsPatterns ?? "");
    this.#requestTimeoutMs = options.requestTimeoutMs ?? REQUEST_TIMEOUT_MS;
  }

  /**
   * Listens on every address. If one fails, closes all listeners and rejects with the system error.
   */
  async listen(
    port: number,
    addresses: readonly string[],
    tls: ClientTls | null = null,
  ): Promise<void> {
    const opened: FastifyInstance[] = [];
    try {
      for (const host of addresses) {
        const listener = await this.#routes(tls);
        opened.push(listener);
        // Bind exclusively, because two nodes that shared a port would receive each other's
        // requests.
        await listener.listen({ port, host, exclusive: true });
      }
      this.#listeners.push(...opened);
    } catch (thrown) {
      await Promise.all(opened.map(async (listener) => listener.close()));
      throw thrown;
    }
  }

  /** Starts to serve requests. Call it once the node has started. */
  serve(source: ServingNode): void {
    const trends = new Trends(source);
    this.#trendTimer = setInterval(() => trends.record(Date.now()), TREND_INTERVAL_MS).unref();
    this.#serving = { ...source, trends };
    this.#metrics = new Metrics(source);
    this.#phase = "serving";
  }

  /** Makes readiness checks fail, so that no new clients are routed to this node. */
  stopping(): void {
    this.#phase = "stopping";
    clearInterval(this.#trendTimer);
  }

  async close(): Promise<void> {
    clearInterval(this.#trendTimer);
    this.#metrics?.close();
    await Promise.all(this.#listeners.splice(0).map(async (listener) => listener.close()));
  }

  async #routes(tls: ClientTls | null): Promise<FastifyInstance> {
    const requestTimeout = this.#requestTimeoutMs;
    const head = {
      maxHeaderSize: HTTP_HEAD_BYTES_MAX,
      // Node applies the longer of the two timeouts, and by default checks them only every 30 seconds.
      headersTimeout: requestTimeout,
      connectionsCheckingInterval: Math.ceil(requestTimeout / 20),
    };
    const routes = fastify({
      ...(tls === null ? { http: head } : { https: { ...listenerOptions(tls), ...head } }),
      bodyLimit: HTTP_BODY_BYTES_MAX,
      requestTimeout,
      forceCloseConnections: true,
      // Each byte of a key may take three characters.
      routerOptions: { maxParamLength: 3 * KEY_BYTES_MAX },
      // A path that cannot be decoded reaches neither a route nor the error handler.
      frameworkErrors: ({ code, statusCode = 400, message }, _, reply) => {
        const detail =
          code === "FST_ERR_BAD_URL" ? "the path is not percent-encoded UTF-8" : message;
        void sendProblem(reply, { status: statusCode, code: "ERR", detail });
      },
      rewriteUrl: ({ url = "/" }) => escapeBytes(url),
      ...VALIDATION_OPTIONS,
    });
    const { server } = routes;
    this.#connections.watch(server);
    if (tls !== null && server instanceof TlsServer) secureListener(server, tls);
    parseBodies(routes);
    convertFields(routes);
    routes.addHook("onRequest", async (request, reply) => {
      this.#connections.used(request.socket);
      const refusal = PUBLIC.has(request.routeOptions.url ?? "") ? null : this.#refusal(request);
      if (refusal === null) return;
      if (refusal.status === 401) void reply.header("www-authenticate", challengeFor(request));
      await sendProblem(reply, refusal);
    });
    traceRequests(routes, () => this.#serving?.traces ?? null);
    routes.setErrorHandler<FastifyError>(async (error, request, reply) => {
      // Closing while the body is still arriving would reset the connection and lose the response.
      void reply.removeHeader("connection");
      return sendProblem(reply, problemOfError(error, request));
    });
    routes.addHook("onResponse", async ({ raw }) => {
      if (raw.complete) return;
      setTimeout(() => {
        if (!raw.complete) raw.destroy();
      }, LINGER_MS).unref();
    });
    routes.setNotFoundHandler(async (_, reply) =>
      sendProblem(reply, {
        status: 404,
        code: "NOROUTE",
        detail: "no such route; /openapi.json lists the routes, and the dashboard is at /",
      }),
    );
    await serveOpenApi(routes);
    // The OpenAPI document lists only routes that are registered after the plugin.
    await routes.register(async (inner) => {
      lockRoutes(inner, () => this.#serving, this.#connections);
      const answer = answering(() => this.#serving, this.#connections);
      historyRoutes(inner, answer);
      layoutRoute(inner, answer);
      userRoute(inner, () => this.#serving);
      trendRoutes(inner, () => this.#serving);
      nodeRoutes(inner, () => this.#serving);
    });
    dashboard(routes);

    routes.get(
      "/livez",
      {
        schema: {
          operationId: "checkLiveness",
          summary: "Liveness probe",
          response: answers.alive,
          ...OPEN,
        },
      },
      async (_, reply) => reply.type("text/plain").send("ok\n"),
    );
    routes.get<{ Querystring: { voting?: boolean } }>(
      "/readyz",
      {
        schema: {
          operationId: "checkReadiness",
          summary: "Readiness probe",
          querystring: READINESS_QUERY,
          response: answers.ready,
          ...OPEN,
        },
      },
      async (request, reply) => {
        const server = this.#serving?.server ?? null;
        const serving = readiness(this.#phase, server);
        const { isReady, text } = request.query.voting === true ? voting(serving, server) : serving;
        return reply
          .code(isReady ? 200 : 503)
          .header("cache-control", "no-store")
          .type("text/plain")
          .send(`${text}\n`);
      },
    );
    routes.get(
      "/metrics",
      {
        schema: {
          operationId: "getMetrics",
          summary: "Get Prometheus metrics",
          response: answers.metrics,
        },
      },
      async (request, reply) => {
        if (this.#metrics === null || this.#serving === null) return sendProblem(reply, STARTING);
        const [metrics, { server }] = [this.#metrics, this.#serving];
        const patterns = await patternMetrics(
          server,
          accessFor(request, server),
          this.#metricsPatterns,
        );
        const text = await metrics.textFor(historyFor(request, server));
        return reply.type(metrics.contentType).send(`${text}\n${patterns}`);
      },
    );
    return routes;
  }

  /** Applies the same users and protected mode as the RESP ports. Returns null if the request may proceed. */
  #refusal(request: FastifyRequest): Problem | null {
    // Users are replicated state, so credentials cannot be checked until the state is loaded.
    if (this.#serving === null) return STARTING;
    const directory = this.#serving.server;
    const { url = "" } = request.routeOptions;
    // The dispatcher restricts the routes that send commands. Lock activity does not pass through it.
    const usersState = directory.usersState(DEFAULT_USER);
    if (usersState === "no-password")
      return { status: 403, code: "DENIED", detail: `this node ${LACKS_PASSWORD}` };
    if (usersState === "catching-up" || (usersState !== "confirmed" && url === "/v1/activity"))
      return STARTING;
    const user = logIn(request, directory);
    if (user === null) return foreignUserProblem(request, directory) ?? NEEDS_PASSWORD;
    this.#connections.used(request.socket, user.tenant?.name ?? null);
    if (user.tenant !== null && !FOR_TENANTS.test(url)) return OF_TENANT;
    if (!user.needsPassword(directory)) {
      const { values } = this.#settings;
      const protectedMode = values.protectedMode || values.rescueDefaultUser;
      if (protectedMode && !isLoopback(request.ip)) return PROTECTED_MODE;
      const problem = hostProblem(request, this.#allowedHosts, protectedMode);
      if (problem !== null) return problem;
    }
    // The other routes send commands, and the dispatcher checks the permissions for those.
    if (!NEEDS_INFO.has(url)) return crossSiteProblem(request);
    return permissionProblem(request, { spec: infoSpec, args: ["info"] }, directory);
  }
}

function problemOfError(error: FastifyError, request: FastifyRequest): Problem {
  if (error instanceof ProblemError) return error.problem;
  const { statusCode: status, message: detail } = error;
  if (status === undefined) return { status: 500, code: "BUG", detail };
  if (status === 415) return unsupportedMediaType(request);
  if (status !== 413) return { status, code: "ERR", detail };
  return { status, code: "ERR", detail: `the request body exceeds ${HTTP_BODY_BYTES_MAX} bytes` };
}

/**
 * Percent-encodes non-ASCII bytes. Early Node 20 releases accept unescaped bytes in a URL as latin-1: `ü` and `%C3%BC`
 * would name different locks.
 */
function escapeBytes(url: string): string {
  return url.replace(/[\x80-\xff]/g, (byte) => `%${byte.charCodeAt(0).toString(16)}`);
}
