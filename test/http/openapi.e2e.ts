/** Validates real responses of every route against `/openapi.json`. */
import { Ajv2020, type AnySchema } from "ajv/dist/2020.js";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { HistoryAnswer } from "../../src/base/history-query.ts";
import { PostgresSink } from "../../src/history/postgres/sink.ts";
import { append, BOB, START_MS } from "../history/events.ts";
import { withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { withPostgres } from "../support/postgres.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

interface Described {
  readonly headers?: Readonly<Record<string, unknown>>;
  readonly content: Readonly<Record<string, { readonly schema: AnySchema }>>;
}

interface Operation {
  readonly responses: Readonly<Record<string, Described>>;
  readonly parameters?: readonly { readonly name: string; readonly in: string }[];
  readonly security?: readonly unknown[];
}

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>;
  readonly components: object;
  readonly security: readonly object[];
}

interface Asked {
  readonly query?: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

/** Makes a schema reject undocumented fields. */
function closed(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(closed);
  if (typeof schema !== "object" || schema === null) return schema;
  const parts = Object.entries(schema).map(([name, part]) => [name, closed(part)] as const);
  const isObject = "properties" in schema && "required" in schema;
  return { ...Object.fromEntries(parts), ...(isObject ? { additionalProperties: false } : {}) };
}

/** Sends requests, and compares their answers with the document. */
class Reader {
  readonly document: Document;
  readonly seen = new Set<string>();
  readonly #origin: string;
  readonly #ajv = new Ajv2020({ allErrors: true, allowUnionTypes: true, keywords: ["components"] });

  constructor(origin: string, document: Document) {
    this.#origin = origin;
    this.document = document;
  }

  /** `line` is a method and a path from the document. `value` fills the path parameter. */
  async ask(status: number, line: string, value = "", asked: Asked = {}): Promise<unknown> {
    const [method = "", path = ""] = line.split(" ");
    const { query = "", body, headers = {} } = asked;
    const url = `${this.#origin}${path.replace(/\{.*\}/, encodeURIComponent(value))}${query}`;
    const json = body === undefined ? {} : { "content-type": "application/json" };
    const answer = await fetch(url, {
      method: method.toUpperCase(),
      headers: { ...json, ...headers },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
    });
    const text = await answer.text();
    assert.is(answer.status, status, `${line}: ${text}`);
    const operation = this.document.paths[path]?.[method];
    const described = present(operation?.responses[status], `${line} has an answer ${status}`);
    const type = (answer.headers.get("content-type") ?? "").split(";", 1)[0] ?? "";
    const { schema } = present(described.content[type], `${line} ${status} is ${type}`);
    const said: unknown = type === "text/plain" ? text : JSON.parse(text);
    const { components } = this.document;
    const isValid = this.#ajv.validate(closed({ allOf: [schema], components }) as AnySchema, said);
    assert.ok(isValid, `${line} ${status}: ${this.#ajv.errorsText()} in ${text}`);
    for (const name of Object.keys(described.headers ?? {})) {
      assert.ok(answer.headers.has(name), `${line} ${status} has ${name}`);
    }
    this.seen.add(`${line} ${status}`);
    return said;
  }
}

/** Runs a node that reads a small history. */
async function withHistory(port: number, body: (paxlock: Paxlock) => Promise<void>): Promise<void> {
  await withPostgres(async (postgres) => {
    const sink = new PostgresSink(postgres.url());
    await append(sink, "s", [
      { token: "1", leaseMs: 5 },
      { kind: "queued", request: "r", client: null },
      { kind: "broken", token: "1", actor: BOB, atMs: 1 },
    ]);
    await sink.close();
    const history = ["--history-read-url", postgres.url(), "--cluster-id", "c1"];
    await withPaxlock({ args: ["--http-port", String(port), ...history] }, body);
  });
}

suite(
  "http/openapi",
  (test) => {
    test("the responses and errors of all routes match the OpenAPI document", async () => {
      const port = await freePort();
      await withHistory(port, async (paxlock) => {
        const redis = await paxlock.client();
        const origin = `http://127.0.0.1:${port}`;
        const document = (await (await fetch(`${origin}/openapi.json`)).json()) as Document;
        const reader = new Reader(origin, document);
        const ask = reader.ask.bind(reader);
        const lock = "/v1/locks/{key}";
        const me = { owner: "me", ttlMs: 60_000 };
        const you = { owner: "you", ttlMs: 60_000 };
        const headers = { prefer: "respond-async" };

        await ask(404, `get ${lock}`, "job");
        await ask(200, `post ${lock}`, "job", { body: me });
        await ask(409, `post ${lock}`, "job", { body: you });
        const ticket = await ask(202, `post ${lock}`, "job", { body: you, headers });
        const { ticket: name } = ticket as { readonly ticket: string };
        await ask(200, "get /v1/tickets/{ticket}", name);
        await ask(200, `patch ${lock}/options`, "job", { body: { maxwaiters: 1, policy: "fifo" } });
        const options = await ask(200, `get ${lock}/options`, "job");
        assert.equal(options, { limit: 0, policy: "fifo", maxttl: 0, delay: 0, maxwaiters: 1 });
        await ask(400, `patch ${lock}/options`, "job", { body: {} });
        await ask(429, `post ${lock}`, "job", { body: { owner: "third", ttlMs: 1, waitMs: 1 } });
        await ask(200, `post ${lock}/revoke`, "job", { body: { reason: "deploy" } });
        await ask(200, `get ${lock}`, "job");
        await ask(200, `get ${lock}/contention`, "job");
        await ask(200, `get ${lock}/contention`, "unused");
        await ask(200, "get /v1/locks");
        await ask(200, "get /v1/locks", "", { query: "?sort=waiters" });
        await ask(200, `patch ${lock}`, "job", { body: me });
        await ask(409, `patch ${lock}`, "job", { body: you });
        await ask(200, `post ${lock}/break`, "job", { body: {} });
        await ask(200, "get /v1/tickets/{ticket}", name);
        await ask(200, `delete ${lock}`, "job", { query: "?owner=you" });
        await ask(200, "delete /v1/tickets/{ticket}", name);
        await ask(404, "get /v1/tickets/{ticket}", "0-1000000");
        await ask(200, `post ${lock}`, "free", { body: me, headers });
        await ask(200, `get ${lock}`, "job");

        await redis.call("TENANT", "SET", "orders", "RATE", 5);
        await ask(200, "get /v1/tenants");
        await ask(200, "get /v1/tenants", "", { query: "?usage=true" });
        await ask(200, "get /v1/locks", "", { query: "?scan=100&escaped=true" });
        await redis.call("ACL", "SETUSER", "app", "on", ">x", "+info", "tenant=orders");
        await ask(200, "get /v1/me", "", { headers: { authorization: "Bearer app:x" } });
        await ask(200, `post ${lock}`, "free", { body: me, query: "?tenant=orders" });
        await ask(200, "get /v1/locks", "", { query: "?allTenants=true" });
        await ask(200, `get ${lock}/matches`, "free");
        await ask(200, "get /v1/layout");
        await ask(200, "get /v1/agents");
        await ask(200, "get /v1/tenants/{tenant}", "orders");
        await ask(404, "get /v1/tenants/{tenant}", "nobody");
        await ask(404, "get /v1/locks", "", { query: "?tenant=nobody" });
        await ask(400, `post ${lock}`, "job", { body: { owner: "me" } });
        await ask(413, `post ${lock}`, "job", { body: { ...me, data: "x".repeat(100_000) } });
        const type = { "content-type": "text/plain" };
        await ask(415, `post ${lock}`, "job", { body: me, headers: type });
        await redis.call("ACL", "SETUSER", "ann", "on", ">x", "~ann:*", "+lock.info");
        await ask(403, `get ${lock}`, "job", { headers: { authorization: "Bearer ann:x" } });
        await ask(403, "get /v1/hottest", "", { headers: { authorization: "Bearer ann:x" } });
        await ask(200, "get /v1/hottest");
        await ask(403, "get /v1/lock-stats", "", { headers: { authorization: "Bearer ann:x" } });
        await ask(200, "get /v1/lock-stats", "", { query: "?allTenants=true&hour=true" });
        await ask(200, "get /v1/history", "", { query: "?key=job&holds=true&count=2" });
        await ask(200, "get /v1/history", "", { query: `?key=job&at=${START_MS}` });
        await ask(200, "get /v1/history", "", { query: "?search=JO" });
        await ask(409, "get /v1/history", "", { query: "?cluster=other" });
        for (const route of ["/v1/cluster", "/v1/activity", "/livez", "/readyz", "/metrics"]) {
          await ask(200, `get ${route}`);
        }
        const kinds = await ask(200, "get /v1/history", "", {
          query: "?key=job&kinds=queued,broken",
        });
        assert.equal(
          (kinds as HistoryAnswer).events.map(({ kind }) => kind),
          ["queued", "broken"],
        );
        await ask(400, "get /v1/history", "", { query: "?kinds=broke" });

        const trends = "get /v1/trends/{tenant}";
        await until("a point is recorded", async () =>
          JSON.stringify(await ask(200, trends, "orders")).includes("timeMs"),
        );
        await ask(200, "get /v1/trends");
        await ask(404, trends, "nobody");
        await redis.call("ACL", "SETUSER", "scraper", "on", ">x", "+info");
        for (const [status, line, tenant, user] of [
          [200, trends, "orders", "app"],
          [403, trends, "nobody", "app"],
          [403, trends, "orders", "scraper"],
          [200, "get /v1/trends", "", "scraper"],
          [403, "get /v1/trends", "", "app"],
          [403, "get /v1/trends", "", "ann"],
        ] as const) {
          await ask(status, line, tenant, { headers: { authorization: `Bearer ${user}:x` } });
        }
        await redis.call("HSET", "hash", "a", "b");
        await ask(409, `post ${lock}`, "hash", { body: me });
        await redis.call("ACL", "SETUSER", "default", ">secret");
        await ask(401, "get /v1/locks");
        await ask(401, "get /metrics");

        for (const [path, methods] of Object.entries(document.paths)) {
          for (const [method, { responses }] of Object.entries(methods)) {
            for (const status of Object.keys(responses).filter((each) => each.startsWith("2"))) {
              assert.ok(
                reader.seen.has(`${method} ${path} ${status}`),
                `${method} ${path} ${status}`,
              );
            }
          }
        }
        const { parameters = [] } = present(document.paths[lock]?.["post"], "locks are taken");
        assert.ok(parameters.some((each) => each.in === "header" && each.name === "prefer"));
        assert.equal(document.security, [{ basic: [] }, { bearer: [] }, {}]);
        assert.equal(document.paths["/livez"]?.["get"]?.security, []);
      });
    });
  },
  { needs: "initdb", timeoutMs: 120_000 },
);
