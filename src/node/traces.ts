/**
 * Exports traces to an OpenTelemetry collector, using OTLP over HTTP with JSON. This module is loaded only
 * when a collector is configured, because its packages increase memory use and startup time.
 *
 *     POST /v1/locks/:key ├─────────────────────────────────────────────┤
 *                         received├proposed├chosen├─────waited─────┤answered
 *
 * Each step is a span that starts when the previous step ends.
 */
import type { Context, Span, Tracer } from "@opentelemetry/api";
import {
  defaultTextMapGetter,
  diag,
  DiagLogLevel,
  ROOT_CONTEXT,
  SpanKind,
  SpanStatusCode,
  trace,
  TraceFlags,
} from "@opentelemetry/api";
import { setGlobalErrorHandler, W3CTraceContextPropagator } from "@opentelemetry/core";
import { OTLPTraceExporter } from "@opentelemetry/exporter-trace-otlp-http";
import { resourceFromAttributes } from "@opentelemetry/resources";
import { BatchSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { WarningThrottle } from "../base/scheduling/warning-throttle.ts";
import type { SlowEntry } from "../commands/statistics.ts";
import type { HttpRequestInfo, HttpTrace, HttpTraces } from "../http/request-traces.ts";
import type { RequestStep } from "../group/request-trace.ts";

/** How long a node that stops waits for the collector. */
const STOP_MS = 2_000;

/** Limits the spans for slow commands, because under load every command may be slow. */
const SLOW_SPANS_PER_SECOND = 100;

export interface TracesOptions {
  /** The collector's base URL. `/v1/traces` is appended. */
  readonly endpoint: string;
  readonly node: number;
  readonly cluster: string;
  readonly version: string;
  /** Logs a warning. */
  readonly warn: (text: string) => void;
}

export class Traces implements HttpTraces {
  readonly #provider: TracerProvider;
  readonly #tracer: Tracer;
  readonly #propagator = new W3CTraceContextPropagator();
  readonly #warn: (text: string) => void;
  readonly #exportWarning = new WarningThrottle();
  #slowSecond = 0;
  #slowSpans = 0;
  /** The number of slow commands that were skipped since the last span. */
  #leftOut = 0;

  constructor({ endpoint, node, cluster, version, warn }: TracesOptions) {
    this.#warn = warn;
    const tell = (text: string): void => {
      this.#warnRarely(text);
    };
    setGlobalErrorHandler((failure) => {
      tell(typeof failure === "string" ? failure : (failure.message ?? "traces cannot be sent"));
    });
    const quiet = (): void => undefined;
    const logger = { error: tell, warn: tell, info: quiet, debug: quiet, verbose: quiet };
    diag.setLogger(logger, { logLevel: DiagLogLevel.WARN, suppressOverrideMessage: true });
    const exporter = new OTLPTraceExporter({ url: `${endpoint.replace(/\/+$/, "")}/v1/traces` });
    this.#provider = new TracerProvider({
      resource: resourceFromAttributes({
        "service.name": "paxlock",
        "service.namespace": cluster,
        "service.instance.id": String(node),
        "service.version": version,
      }),
      spanProcessors: [new BatchSpanProcessor({ exporter, scheduledDelayMillis: 1_000 })],
    });
    this.#tracer = this.#provider.getTracer("paxlock", version);
  }

  /** Starts a trace. Returns null unless the client has sent a `traceparent` with the sampled flag. */
  begin(request: HttpRequestInfo): HttpTrace | null {
    if (request.headers["traceparent"] === undefined) return null;
    const parent = this.#propagator.extract(ROOT_CONTEXT, request.headers, defaultTextMapGetter);
    const { traceFlags = 0 } = trace.getSpanContext(parent) ?? {};
    if ((traceFlags & TraceFlags.SAMPLED) === 0) return null;
    return new RequestSpans(this.#tracer, parent, request);
  }

  /** Exports a span for a command that SLOWLOG has recorded. The command's arguments are not exported. */
  slow({ args, microseconds, address, clientName }: Omit<SlowEntry, "id">): void {
    const endMs = Date.now();
    const second = Math.floor(endMs / 1000);
    if (second !== this.#slowSecond) {
      this.#slowSecond = second;
      this.#slowSpans = 0;
    }
    if (this.#slowSpans >= SLOW_SPANS_PER_SECOND) {
      this.#leftOut += 1;
      return;
    }
    this.#slowSpans += 1;
    const name = (args[0] ?? "").toUpperCase();
    const attributes = {
      "db.system.name": "redis",
      "db.operation.name": name,
      "client.address": address,
      "paxlock.client.name": clientName,
      ...(this.#leftOut > 0 && { "paxlock.slow_commands_left_out": this.#leftOut }),
    };
    this.#leftOut = 0;
    const startTime = endMs - microseconds / 1000;
    const options = { kind: SpanKind.SERVER, startTime, attributes };
    this.#tracer.startSpan(name, options, ROOT_CONTEXT).end(endMs);
  }

  /** Exports the remaining spans, but waits only briefly for the collector. */
  async close(): Promise<void> {
    const over = new Promise<void>((resolve) => {
      setTimeout(resolve, STOP_MS).unref();
    });
    await Promise.race([this.#provider.shutdown().catch(() => undefined), over]);
  }

  #warnRarely(text: string): void {
    if (!this.#exportWarning.allows(performance.now())) return;
    this.#warn(text);
  }
}

/** The span of a request, with a child span for each step. */
class RequestSpans implements HttpTrace {
  readonly #tracer: Tracer;
  readonly #span: Span;
  readonly #context: Context;
  /** Wall time at the zero of the monotonic clock, so that no step has a negative length. */
  readonly #originMs = Date.now() - performance.now();
  #stepMs = this.#nowMs;

  constructor(tracer: Tracer, parent: Context, request: HttpRequestInfo) {
    const { method, route, path, address } = request;
    this.#tracer = tracer;
    const attributes = {
      "http.request.method": method,
      "http.route": route,
      "url.path": path,
      "client.address": address,
    };
    const options = { kind: SpanKind.SERVER, startTime: this.#stepMs, attributes };
    this.#span = tracer.startSpan(`${method} ${route}`, options, parent);
    this.#context = trace.setSpan(parent, this.#span);
  }

  received(): void {
    this.#step("received", {});
  }

  reached(step: RequestStep, about: Readonly<Record<string, number>>): void {
    this.#step(step, about);
  }

  ended(status: number): void {
    this.#step("answered", {});
    if (status > 0) this.#span.setAttribute("http.response.status_code", status);
    if (status === 0) this.#fail("client_closed");
    else if (status >= 500) this.#fail(String(status));
    this.#span.end(this.#stepMs);
  }

  #fail(type: string): void {
    this.#span.setAttribute("error.type", type);
    this.#span.setStatus({ code: SpanStatusCode.ERROR });
  }

  get #nowMs(): number {
    return this.#originMs + performance.now();
  }

  /** The keys of `about` become released attribute names. `slot` is a log index. */
  #step(name: string, about: Readonly<Record<string, number>>): void {
    const attributes = Object.fromEntries(
      Object.entries(about).map(([field, value]) => [`paxlock.${field}`, value]),
    );
    const options = { startTime: this.#stepMs, attributes };
    this.#stepMs = this.#nowMs;
    this.#tracer.startSpan(name, options, this.#context).end(this.#stepMs);
  }
}
