/** Starts and ends the traces of HTTP requests. {@link HttpTraces} decides what each trace contains. */
import type { IncomingHttpHeaders } from "node:http";
import type { FastifyInstance, FastifyRequest } from "fastify";
import type { RequestTrace } from "../group/request-trace.ts";

/** The data of a request that is known when its headers have arrived. */
export interface HttpRequestInfo {
  readonly method: string;
  /** The route pattern, such as `/v1/locks/:key`. */
  readonly route: string;
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly address: string;
}

export interface HttpTrace extends RequestTrace {
  /** Called when the body has been received and validated, before the command starts. */
  received(): void;
  /** Called when the response has been written. `status` is 0 if the client disconnected first. */
  ended(status: number): void;
}

export interface HttpTraces {
  /** Returns null if the client has opted out of tracing. */
  begin(request: HttpRequestInfo): HttpTrace | null;
}

const traceByRequest = new WeakMap<FastifyRequest, HttpTrace>();

/** Returns undefined if the request is not traced. */
export function traceOf(request: FastifyRequest): HttpTrace | undefined {
  return traceByRequest.get(request);
}

/**
 * Traces all routes. Call it after adding the authentication hook, so that unauthenticated clients
 * cannot create spans.
 */
export function traceRequests(routes: FastifyInstance, traces: () => HttpTraces | null): void {
  routes.addHook("onRequest", (request, reply, done) => {
    const { method, url, headers, ip, routeOptions } = request;
    const [path = ""] = url.split("?");
    const about = { method, route: routeOptions.url ?? "", path, headers, address: ip };
    const trace = traces()?.begin(about) ?? null;
    if (trace !== null) {
      traceByRequest.set(request, trace);
      const { raw } = reply;
      raw.once("close", () => {
        trace.ended(raw.writableFinished ? raw.statusCode : 0);
      });
    }
    done();
  });
}
