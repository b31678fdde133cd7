/** Traces of real nodes, as an OpenTelemetry collector receives them. */
// runner: release
import { createServer, type IncomingHttpHeaders, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

interface Value {
  readonly stringValue?: string;
  readonly intValue?: number | string;
}

interface Span {
  readonly traceId: string;
  readonly spanId: string;
  readonly parentSpanId?: string;
  readonly name: string;
  readonly startTimeUnixNano: string;
  readonly endTimeUnixNano: string;
  readonly attributes: readonly { readonly key: string; readonly value: Value }[];
}

interface Traces {
  readonly resourceSpans: readonly {
    readonly resource: Pick<Span, "attributes">;
    readonly scopeSpans: readonly { readonly spans: readonly Span[] }[];
  }[];
}

/** Receives and stores OTLP/HTTP JSON. */
class Collector {
  readonly spans: Span[] = [];
  /** The resource attributes of the nodes that have sent spans. */
  readonly senders = new Set<string>();
  headers: IncomingHttpHeaders = {};
  readonly #server: Server;

  constructor() {
    this.#server = createServer((request, response) => {
      const parts: Buffer[] = [];
      request.on("data", (part: Buffer) => parts.push(part));
      request.on("end", () => {
        const isOurs = request.method === "POST" && request.url === "/otlp/v1/traces";
        if (isOurs) this.#take(JSON.parse(Buffer.concat(parts).toString()) as Traces);
        this.headers = request.headers;
        response.writeHead(isOurs ? 200 : 404, { "content-type": "application/json" }).end("{}");
      });
    });
  }

  static async run(body: (collector: Collector, endpoint: string) => Promise<void>): Promise<void> {
    const collector = new Collector();
    const server = collector.#server;
    await new Promise<void>((resolve) => {
      server.listen(0, "127.0.0.1", resolve);
    });
    try {
      const { port } = server.address() as AddressInfo;
      await body(collector, `http://127.0.0.1:${port}/otlp`);
    } finally {
      server.closeAllConnections();
      server.close();
    }
  }

  /** Waits for the request span of this trace. Returns that span and its children, in order. */
  async trace(traceId: string): Promise<{ readonly root: Span; readonly steps: readonly Span[] }> {
    for (;;) {
      const own = this.spans.filter((span) => span.traceId === traceId);
      const root = own.find(({ parentSpanId }) => parentSpanId === CALLER);
      if (root !== undefined) {
        const steps = own.filter(({ parentSpanId }) => parentSpanId === root.spanId);
        return { root, steps };
      }
      await sleep(20);
    }
  }

  #take({ resourceSpans }: Traces): void {
    for (const { resource, scopeSpans } of resourceSpans) {
      this.senders.add(textOf(resource));
      for (const { spans } of scopeSpans) this.spans.push(...spans);
    }
  }
}

/** The caller's span id. */
const CALLER = "00f067aa0ba902b7";

function attribute({ attributes }: Pick<Span, "attributes">, key: string): string | number {
  const value = attributes.find((each) => each.key === key)?.value;
  return value?.stringValue ?? Number(value?.intValue ?? NaN);
}

function textOf(resource: Pick<Span, "attributes">): string {
  return `${attribute(resource, "service.name")} ${attribute(resource, "service.instance.id")}`;
}

let traces = 0;

/** Sends a lock request and returns its trace id. */
async function take(
  port: number,
  { owner, waitMs = 0, flags = "01" }: { owner: string; waitMs?: number; flags?: string },
): Promise<string> {
  traces += 1;
  const traceId = traces.toString(16).padStart(32, "a");
  const answer = await fetch(`http://127.0.0.1:${port}/v1/locks/job`, {
    method: "POST",
    headers: {
      "content-type": "application/json",
      traceparent: `00-${traceId}-${CALLER}-${flags}`,
    },
    body: JSON.stringify({ owner, ttlMs: 60_000, waitMs }),
  });
  await answer.text();
  return traceId;
}

function milliseconds({ startTimeUnixNano, endTimeUnixNano }: Span): number {
  return Number(BigInt(endTimeUnixNano) - BigInt(startTimeUnixNano)) / 1e6;
}

suite(
  "http/traces",
  (test) => {
    test("a traced request leads to a span for each step, one after the other", async () => {
      await Collector.run(async (collector, endpoint) => {
        const port = await freePort();
        const args = ["--http-port", String(port), "--otlp-endpoint", endpoint];
        const env = { OTEL_EXPORTER_OTLP_HEADERS: "x-key=secret" };
        await withPaxlock({ args, env }, async (paxlock) => {
          const free = await collector.trace(await take(port, { owner: "one" }));
          assert.is(free.root.name, "POST /v1/locks/:key");
          assert.is(attribute(free.root, "url.path"), "/v1/locks/job");
          assert.is(attribute(free.root, "http.response.status_code"), 200);
          const names = free.steps.map(({ name }) => name);
          assert.equal(names, ["received", "proposed", "chosen", "answered"]);
          assert.ok(Number(attribute(free.steps[2] as Span, "paxlock.slot")) > 0);
          let endsAt = free.root.startTimeUnixNano;
          for (const step of free.steps) {
            assert.is(step.startTimeUnixNano, endsAt, step.name);
            endsAt = step.endTimeUnixNano;
          }
          assert.is(endsAt, free.root.endTimeUnixNano);
          assert.equal([...collector.senders], ["paxlock 1"]);
          assert.is(collector.headers["x-key"], "secret");

          const waiting = take(port, { owner: "two", waitMs: 30_000 });
          const redis = await paxlock.client();
          while (!String(await redis.call("LOCK.QUEUE", "job")).includes("two")) await sleep(10);
          await sleep(300);
          await redis.call("LOCK.RELEASE", "job", "one");
          const { steps } = await collector.trace(await waiting);
          assert.equal(
            steps.map(({ name }) => name),
            ["received", "proposed", "chosen", "waited", "answered"],
          );
          assert.ok(milliseconds(steps[3] as Span) > 200, "the wait is in its own step");
        });
      });
    });

    test("a follower's span names the leader, and an unsampled request has no spans", async () => {
      await Collector.run(async (collector, endpoint) => {
        const args = ["--otlp-endpoint", endpoint];
        await withPaxlockCluster({ doors: ["http"], args }, async (cluster) => {
          const leader = await cluster.leader();
          const follower = (leader % 3) + 1;
          const port = cluster.doorPort(follower, "http");
          await take(port, { owner: "one", flags: "00" });
          const { steps } = await collector.trace(await take(port, { owner: "one" }));
          assert.equal(
            steps.map(({ name }) => name),
            ["received", "forwarded", "chosen", "answered"],
          );
          assert.is(attribute(steps[1] as Span, "paxlock.node"), leader);
          assert.is(new Set(collector.spans.map(({ traceId }) => traceId)).size, 1);
        });
      });
    });

    test("slow commands of Redis clients have spans where that is switched on", async () => {
      await Collector.run(async (collector, endpoint) => {
        const slow = ["--trace-slow-commands", "yes", "--slowlog-log-slower-than", "0"];
        await withPaxlock({ args: ["--otlp-endpoint", endpoint, ...slow] }, async (paxlock) => {
          const redis = await paxlock.client();
          await redis.call("CLIENT", "SETNAME", "billing");
          await redis.call("SET", "job", "me", "NX", "PX", 60_000);
          while (!collector.spans.some(({ name }) => name === "SET")) await sleep(20);
          const span = collector.spans.find(({ name }) => name === "SET") as Span;
          assert.is(attribute(span, "paxlock.client.name"), "billing");
          assert.match(String(attribute(span, "client.address")), /^127\.0\.0\.1:\d+$/);
          assert.ok(milliseconds(span) > 0);
        });
      });
    });

    test("an unreachable collector is logged, and blocks no request", async () => {
      const [port, nobody] = [await freePort(), await freePort()];
      const endpoint = `http://127.0.0.1:${nobody}`;
      const args = ["--http-port", String(port), "--otlp-endpoint", endpoint];
      await withPaxlock({ args }, async (paxlock) => {
        await take(port, { owner: "one" });
        while (!paxlock.log.some(({ msg }) => msg?.startsWith("traces: "))) await sleep(50);
        const line = paxlock.log.find(({ msg }) => msg?.startsWith("traces: "));
        assert.match(line?.msg ?? "", /^traces: connect ECONNREFUSED/);
        assert.is(line?.["endpoint"], `${endpoint}/`);
      });
    });
  },
  { timeoutMs: 60_000 },
);
