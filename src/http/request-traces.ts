/** Starts and ends the traces of HTTP requests. {@link HttpTraces} decides what each trace contains. */
import type { IncomingHttpHeaders } from "node:http";
import type { FastifyInstance, FastifyRequest } from "fastify";
import type { RequestTrace } from "../group/request-trace.ts";

/** The data of a request that is known when its headers have arrived. */
export interface HttpRequestInfo {
  readonly method: string;
  /** With placeholders, as `/v1/locks/:key`. */
  readonly route: string;
  readonly path: string;
  readonly headers: IncomingHttpHeaders;
  readonly address: string;
}

export interface HttpTrace extends RequestTrace {
  /** The body has arrived and was checked: its command begins. */
  received(): void;
  /** The answer is written; `status` is 0 when the client has gone before that. */
  ended(status: number): void;
}

export interface HttpTraces {
  /** Null where the client wants no trace. */
  begin(request: HttpRequestInfo): HttpTrace | null;
}

const traceByRequest = new WeakMap<FastifyRequest, HttpTrace>();

/** The trace of a request; undefined for none. */
export function traceOf(request: FastifyRequest): HttpTrace | undefined {
  return traceByRequest.get(request);
}

/** Traces all routes. To be called behind the hook that refuses strangers, who could make any number of spans. */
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
