/** How a real node parses, validates and authorizes HTTP requests. */
import { once } from "node:events";
import { connect } from "node:net";
import fc from "fast-check";
import * as assert from "uvu/assert";
import { EXPIRE_MS_MAX } from "../../src/base/limits.ts";
import { toBytes } from "../../src/config/values.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import "../support/property-seed.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";

type Headers = Readonly<Record<string, string>>;

interface Response {
  readonly status: number;
  readonly body: Readonly<Record<string, unknown>>;
  readonly detail: string;
}

/** `line` is a method and a target. All strings are latin-1 and are sent unchanged, which `fetch` cannot do. */
type Send = (line: string, body?: string, headers?: Headers) => Promise<Response>;

async function withNode(
  args: readonly string[],
  run: (send: Send, redis: RespClient) => Promise<void>,
): Promise<void> {
  const port = await freePort();
  const send: Send = async (line, body, headers = {}) => {
    const all = {
      host: "localhost",
      connection: "close",
      ...(body !== undefined && {
        "content-type": "application/json",
        "content-length": body.length,
      }),
      ...headers,
    };
    const head = Object.entries(all).map(([name, value]) => `${name}: ${value}\r\n`);
    const socket = connect(port, "127.0.0.1").setEncoding("utf8");
    socket.write(`${line} HTTP/1.1\r\n${head.join("")}\r\n${body ?? ""}`, "latin1");
    let text = "";
    socket.on("data", (chunk: string) => (text += chunk));
    await once(socket, "close");
    const content = text.slice(text.indexOf("\r\n\r\n") + 4);
    const parsed = (content.startsWith("{") ? JSON.parse(content) : {}) as Response["body"];
    return { status: Number(text.slice(9, 12)), body: parsed, detail: String(parsed["detail"]) };
  };
  await withPaxlock({ args: ["--http-port", String(port), ...args] }, async (paxlock) => {
    await run(send, await paxlock.client());
  });
}

function assertError(response: Response, status: number, detail: string): void {
  assert.is(response.status, status, `expected "${detail}", got ${JSON.stringify(response.body)}`);
  assert.match(response.detail, detail);
}

const PROTOTYPE_NAMES = [...Object.getOwnPropertyNames(Object.prototype), "prototype", "length"];
const ME = '{"owner":"me","ttlMs":60000}';

suite(
  "http/requests",
  (test) => {
    test("a value of another type is converted only without loss, and errors name the field", async () => {
      await withNode([], async (send, redis) => {
        const take = async (fields: string, key = "job"): Promise<Response> =>
          send(`POST /v1/locks/${key}`, `{${fields}}`);

        // As doubles, these two owners are equal.
        const first = await take('"owner":700000000000000001,"ttlMs":60000');
        assert.is(first.body["owner"], "700000000000000001");
        assert.is((await take('"owner":700000000000000002,"ttlMs":60000')).status, 409);
        const renew = async (token: string): Promise<Response> =>
          send(
            "PATCH /v1/locks/job",
            `{"owner":700000000000000001,"ttlMs":60000,"token":${token}}`,
          );
        assert.is((await renew(String(first.body["token"]))).status, 200);
        assertError(await renew("1.00000000000000000001"), 400, 'field "token"');
        // The largest token: rounded up, it would be out of range.
        assert.is((await renew("18446744073709551615")).body["title"], "NOTHELD");
        assert.is((await send("DELETE /v1/locks/job?owner=700000000000000001")).status, 200);

        const accepted = [
          ['"owner":42,"ttlMs":"50000"', "42"],
          ['"owner":1703574386.25,"ttlMs":5e4', "1703574386.25"],
          ['"owner":"a \\"1\\" \\\\","ttlMs":50000.0,"data":true', 'a "1" \\'],
          ['"owner":"\\ud83d\\udd12","ttlMs":50000,"waitMs":null,"mode":null,"data":null', "🔒"],
        ] as const;
        for (const [fields, owner] of accepted) {
          const { body } = await take(fields);
          assert.equal([body["owner"], body["remainingMs"]], [owner, 50_000], fields);
          assert.is(await redis.call("GETDEL", "job"), toBytes(owner));
        }
        // The longest lease has 16 digits, in the grant and in every list of locks.
        const longest = await take(`"owner":"a","ttlMs":${EXPIRE_MS_MAX}`);
        assert.is(longest.body["remainingMs"], EXPIRE_MS_MAX);
        assert.is((await send("GET /v1/locks")).status, 200);
        await redis.call("DEL", "job");
        await send("PATCH /v1/locks/set/options", '{"maxttl":"7","delay":5}');
        await send("PATCH /v1/locks/set/options", '{"delay":null}');
        const { body: options } = await send("GET /v1/locks/set/options");
        assert.equal([options["maxttl"], options["delay"]], [7, 0]);

        const owners = ["true", "null", '""', '["a"]', "{}", "0.10000000000000000001", "1e999"];
        for (const owner of [...owners, '"\\ud800"', '"a\\udc00"']) {
          assertError(await take(`"owner":${owner},"ttlMs":1`), 400, 'field "owner"');
        }
        const leases = ["true", "null", "[5]", "0", "1.5", '" "', '"5s"', "9007199254740993"];
        for (const lease of [...leases, "1.00000000000000000001"]) {
          assertError(await take(`"owner":"a","ttlMs":${lease}`), 400, 'field "ttlMs"');
        }
        for (const field of ["ttlMs", "delayMs", "permits", "limit"]) {
          const fields = { owner: "a", ttlMs: 1, mode: "permits", [field]: 1e21 };
          const response = await send("POST /v1/locks/job", JSON.stringify(fields));
          assertError(response, 400, `field "${field}" must be <=`);
        }
        for (const field of ["limit", "maxttl", "delay", "maxwaiters"]) {
          const response = await send("PATCH /v1/locks/set/options", `{"${field}":1e21}`);
          assertError(response, 400, `field "${field}" must be <=`);
        }
        assertError(await take('"owner":"a","ttlMs":1,"waitMs":false'), 400, 'field "waitMs"');
        assertError(await take('"owner":"a","ttlMs":1,"mode":"read"'), 400, "exclusive, shared");
        assertError(await take('"owner":"a","ttl":1'), 400, 'unknown field "ttl"');
        // Decoded with replacement, this truncated character would keep its length of three bytes.
        assertError(await take('"owner":"\xf0\x9f\x94","ttlMs":1'), 400, "not valid UTF-8");
        assertError(await take('"owner":'), 400, "not valid JSON");
        assertError(await send("POST /v1/locks/job", "[]"), 400, "must be a JSON object");
        for (const query of ["owner=%FF", "owner=a&owner=b", "", "owner="]) {
          assertError(await send(`DELETE /v1/locks/job?${query}`), 400, 'parameter "owner"');
        }
        assertError(await send("DELETE /v1/locks/job?owner=a&all=2"), 400, 'parameter "all"');
        assertError(await send("GET /v1/locks?count=x"), 400, 'parameter "count"');
        assert.is(await redis.call("GET", "job"), null);

        // A name is the same whether or not its bytes are escaped, and is listed in full.
        await take('"owner":"50%","ttlMs":60000', "%EF%BB%BF%C3%BC");
        assert.match(JSON.stringify((await send("GET /v1/locks")).body), '"key":"\uFEFFü"');
        const unescaped = await take('"owner":"other","ttlMs":1', toBytes("\uFEFFü"));
        // Newer Node releases reject such a URL themselves.
        assert.ok([400, 409].includes(unescaped.status));
        assert.is((await send("DELETE /v1/locks/%ef%bb%bf%c3%bc?owner=50%")).status, 200);
      });
    });

    test("the status of an asynchronous request is 200 only for a grant, and optional bodies may be left out", async () => {
      await withNode([], async (send, redis) => {
        const take = async (prefer: string, fields = ""): Promise<Response> =>
          send("POST /v1/locks/job", `{"owner":"you","ttlMs":60000${fields}}`, { prefer });
        await redis.call("SET", "job", "me");
        const held = await take("respond-async", ',"waitMs":0');
        assert.equal([held.status, held.body["title"]], [409, "HELD"]);
        for (const prefer of ['mode="async"', 'a="b, async"', "no-async"]) {
          assert.is((await take(prefer)).status, 409, prefer);
        }
        for (const prefer of ["wait=5, Respond-Async", "async"]) {
          const { status, body } = await take(prefer);
          assert.is(status, 202, prefer);
          assert.is((await send(`DELETE /v1/tickets/${String(body["ticket"])}`, "")).status, 200);
        }

        const form = { "content-type": "application/x-www-form-urlencoded" };
        for (const response of [
          await send("POST /v1/locks/job/revoke"),
          await send("POST /v1/locks/job/revoke", ""),
          await send("POST /v1/locks/job/revoke", "", form),
          await send("POST /v1/locks/job/break"),
        ]) {
          assert.equal(response.body, { holders: 1 });
        }
        assert.is((await take("respond-async", ',"waitMs":0')).body["state"], "claimed");
        assert.is((await send("DELETE /v1/locks/job?owner=you", "")).status, 200);
        assertError(await send("POST /v1/locks/job"), 400, 'field "owner" is required');
        assertError(await send("POST /v1/locks/job", ME, form), 415, form["content-type"]);
        assertError(
          await send("POST /v1/locks/job", ME, { "content-type": "json" }),
          415,
          '"json"',
        );
        assert.is((await send("POST /nowhere", ME, form)).status, 404);
        const { body: document } = await send("GET /openapi.json");
        assert.is(JSON.stringify(document).split('"requestBody":{"required":false').length - 1, 2);
      });
    });

    test("names of Object.prototype are ordinary keys and owners, and unknown as anything else", async () => {
      await withNode([], async (send, redis) => {
        const name = fc.constantFrom(...PROTOTYPE_NAMES);
        const value = fc.constantFrom('"x"', "1", "null", '{"waitMs":1}', '{"prototype":{"a":1}}');
        const property = fc.asyncProperty(name, name, value, async (key, owner, json) => {
          const path = `/v1/locks/${key}`;
          const lock = `"owner":"${owner}","ttlMs":60000`;
          for (const line of [`POST ${path}`, `PATCH ${path}/options`, `POST ${path}/break`]) {
            assertError(await send(line, `{"${key}":${json}}`), 400, `unknown field "${key}"`);
          }
          assertError(await send(`GET /v1/locks?${key}=1`), 400, `unknown parameter "${key}"`);
          assertError(await send(`GET /v1/locks?state=${key}`), 400, 'parameter "state"');
          assertError(await send(`POST ${path}`, `{${lock},"mode":"${key}"}`), 400, '"mode"');
          assertError(await send(`POST ${path}`, "{}", { "content-type": key }), 415, key);
          assertError(await send(`GET /v1/tickets/${key}`), 400, key);
          for (const target of [`/${key}`, `/v1/tenants/${key}`, `${path}?tenant=${key}`]) {
            assert.is((await send(`GET ${target}`)).status, 404, target);
          }
          const authorization = `Basic ${btoa(`${key}:${owner}`)}`;
          assert.is((await send(`GET ${path}`, undefined, { authorization })).status, 401);

          const headers = { [key]: owner, prefer: key };
          const taken = await send(`POST ${path}?${key}=1`, `{${lock},"data":"${key}"}`, headers);
          assert.equal([taken.body["key"], taken.body["owner"]], [key, owner]);
          assert.is(await redis.call("GET", key), owner);
          const { body } = await send(`GET /v1/locks?sort=waiters&match=${key}&owner=${owner}`);
          assert.match(JSON.stringify(body["locks"]), `[{"key":"${key}"`);
          assert.is((await send(`DELETE ${path}?owner=${owner}`)).status, 200);
        });
        const examples = PROTOTYPE_NAMES.map((each): [string, string, string] => [each, each, "1"]);
        await fc.assert(property, { examples, numRuns: examples.length + 15 });
      });
    });

    test("web pages cannot change locks when protected mode is off, and programs may use any host name", async () => {
      await withNode(["--protected-mode", "no"], async (send, redis) => {
        assert.is((await send("POST /v1/locks/job", ME, { host: "paxlock.svc" })).status, 200);
        const rebound = { host: "page.example", origin: "http://page.example" };
        assertError(await send("POST /v1/locks/job/break", "{}", rebound), 403, "page.example");
        for (const origin of ["https://page.example", "null"]) {
          assertError(await send("POST /v1/locks/job/break", undefined, { origin }), 403, origin);
          const form = { origin, "content-type": "text/plain" };
          assertError(await send("POST /v1/locks/job/break", "", form), 403, origin);
        }
        assert.is(await redis.call("GET", "job"), "me");
        const own = { origin: "http://localhost" };
        assert.is((await send("POST /v1/locks/job/break", undefined, own)).status, 200);
      });
    });

    test("allowed hosts limit requests without a password, and ACL LOG lists denials", async () => {
      const args = ["--protected-mode", "no", "--http-allowed-hosts", "node1,Node2"];
      await withNode(args, async (send, redis) => {
        const status = async (headers: Headers, path = "/v1/activity"): Promise<number> =>
          (await send(`GET ${path}`, undefined, headers)).status;
        for (const host of ["node1:8080", "NODE2", "localhost:1", "[::1]:8080"]) {
          assert.is(await status({ host }), 200, host);
        }
        assert.is(await status({ host: "page.example" }), 403);
        assert.is(await status({ host: "page.example" }, "/readyz"), 200);

        await redis.call("ACL", "SETUSER", "ann", "on", ">x");
        await redis.call("ACL", "SETUSER", "default", ">secret");
        assert.is(await status({ host: "page.example", authorization: "Bearer secret" }), 200);
        // A browser's first request has no credentials; that is not a failed login.
        assert.is(await status({}), 401);
        assert.equal(await redis.call("ACL", "LOG"), []);
        for (const authorization of [`Basic ${btoa("ann:guess")}`, "Bearer ann:guess"]) {
          assert.is(await status({ authorization }), 401);
        }
        assert.is(await status({ authorization: "Bearer guess:guess" }), 401);
        assert.is(await status({ authorization: "Bearer ann:x" }), 403);
        const log = (await redis.call("ACL", "LOG")) as readonly (readonly unknown[])[];
        assert.equal(
          log.map((entry) => [1, 3, 7, 9].map((index) => entry[index]).join(" ")),
          ["1 command info ann", "1 auth AUTH default", "2 auth AUTH ann"],
        );
        assert.match(String(log[2]?.[13]), / addr=127\.0\.0\.1:[0-9]+ .* cmd=http /);
        assert.not.match(JSON.stringify(log), "guess");
      });
    });
  },
  { timeoutMs: 60_000 },
);
