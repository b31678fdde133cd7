/** Why each npm package is there. `docs.test.ts` compares the names with `package.json`. */

/** What `npm install --omit=dev` brings. */
export const DEPENDENCY_REASONS: ReadonlyMap<string, string> = new Map([
  ["@fastify/swagger", "the OpenAPI document, made of what the routes check"],
  ["@opentelemetry/api", "traces: what a span is"],
  ["@opentelemetry/core", "traces: reads `traceparent`"],
  ["@opentelemetry/exporter-trace-otlp-http", "traces: sends spans by OTLP over HTTP, as JSON"],
  ["@opentelemetry/resources", "traces: says which node a span is of"],
  ["@opentelemetry/sdk-trace", "traces: gathers spans into batches"],
  ["fastify", "the HTTP port"],
  ["ioredis", "the connection of `paxlock/client`: protocol, TLS, greeting"],
  [
    "light-my-request",
    "a dependency of `fastify`, held at 6.6: later versions need `cookie` 2, which needs Node 22",
  ],
  ["pino", "structured logs"],
  ["pino-pretty", "the same logs for people, where standard output is a terminal"],
  ["prom-client", "figures as Prometheus reads them, those of Node among them"],
  ["wasmoon-lua5.1", "Lua 5.1 as WebAssembly; its `.wasm` alone is used, by its C API"],
]);

/** What building, testing and measuring needs. */
export const DEV_DEPENDENCY_REASONS: ReadonlyMap<string, string> = new Map([
  ["@grpc/grpc-js", "etcd's Lock service in the benchmark, which `etcd3` leaves out"],
  ["@grpc/proto-loader", "reads the description of that service"],
  [
    "@prometheus-io/lezer-promql",
    "the grammar of Prometheus, for the queries of dashboard and alerts",
  ],
  ["@types/benchmark", "types"],
  ["@types/node", "types, of the oldest Node that is supported"],
  ["@types/node-zookeeper-client", "types"],
  ["@types/redis-parser", "types"],
  ["ajv", "holds answers over HTTP against the OpenAPI document; `fastify` brings it"],
  ["benchmark", "microbenchmarks"],
  ["cockatiel", "turns off the retries of `etcd3` where failover is timed"],
  ["dependency-cruiser", "holds the layers: who may import whom"],
  ["esbuild", "puts 480 sources into a few files: a node starts with a third less processor time"],
  [
    "etcd3",
    "etcd's client in the benchmark: little changes in it, but it is the one that etcd's site names",
  ],
  ["fast-check", "property tests: random input, shrunk when it fails"],
  ["hdr-histogram-js", "quantiles of latencies in the benchmark"],
  ["ioredis5", "a client under test: `ioredis` 5, which speaks RESP2"],
  ["kubernetes-types", "types of the Kubernetes API, by which the manifest is checked"],
  [
    "node-zookeeper-client",
    "ZooKeeper's client in the benchmark: hardly kept up, but the protocol stands still, and the " +
      "one that is (`zookeeper`) compiles C on every installation",
  ],
  ["oxfmt", "format, in a fiftieth of the time of `prettier`"],
  ["oxlint", "lint, in a tenth of the time of `eslint`"],
  ["oxlint-tsgolint", "lint rules that know types, floating promises first"],
  ["pg", "the PostgreSQL client in the tested fencing example"],
  ["playwright-core", "drives the browser that looks at the dashboard"],
  ["redis", "a client under test (node-redis)"],
  ["redis-parser", "the oracle of the request decoder, and its rival in the benchmark"],
  ["redis-semaphore", "a lock library under test"],
  ["redlock4", "a lock library under test: `redlock` 4"],
  ["redlock5", "a lock library under test: `redlock` 5"],
  ["semver", "checks the Node versions that locked packages support"],
  ["tsx", "runs TypeScript in tests and benchmarks"],
  [
    "typescript",
    "what tests and `dependency-cruiser` ask about sources; version 7 has no such interface yet",
  ],
  ["typescript7", "`typescript` 7: builds and checks types in a quarter of the processor time"],
  ["uvu", "test runner"],
  ["yaml", "reads what Docker, Kubernetes and Prometheus are given"],
]);
