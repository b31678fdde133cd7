/** Locks over HTTP, shared with Redis clients. */
import { once } from "node:events";
import { connect } from "node:net";
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { KEY_BYTES_MAX } from "../../src/base/limits.ts";
import { untilQueued } from "../support/lock-queue.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

const GIGABYTE = 1024 ** 3;

interface Answer {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Readonly<Record<string, unknown>>;
}

interface Asked {
  readonly method?: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

type Ask = (path: string, asked?: Asked) => Promise<Answer>;

function asking(port: number): Ask {
  return async (path, { method = "GET", body, headers = {}, signal } = {}) => {
    const json = body === undefined ? {} : { "content-type": "application/json" };
    const answer = await fetch(`http://127.0.0.1:${port}${path}`, {
      method,
      headers: { ...json, ...headers },
      ...(body === undefined ? {} : { body: JSON.stringify(body) }),
      ...(signal === undefined ? {} : { signal }),
    });
    const text = await answer.text();
    return {
      status: answer.status,
      headers: answer.headers,
      body: JSON.parse(text) as Answer["body"],
    };
  };
}

suite(
  "http/locks",
  (test) => {
    test("HTTP and paxlock locks list the locks of all databases, unless one is named", async () => {
      const [port, clusterPort] = [await freePort(), await freePort()];
      const args = [
        "--http-port",
        String(port),
        "--cluster-port",
        String(clusterPort),
        "--groups",
        "2",
      ];
      await withPaxlock({ args }, async (paxlock) => {
        const [ask, redis] = [asking(port), await paxlock.client()];
        for (const db of [0, 3, 15]) {
          await redis.call("SELECT", db);
          await redis.pipeline(
            ["a", "b"].flatMap((key) => [
              ["ZADD", key, 1, `in-${db}`],
              ["PEXPIRE", key, 600_000],
            ]),
          );
        }
        const names = (locks: unknown): string[] =>
          (locks as { db: number; key: string }[]).map(({ db, key }) => `${db}${key}`).sort();
        const paged = async (query: string): Promise<string[]> => {
          const locks: unknown[] = [];
          for (let cursor = ""; cursor !== "0";) {
            const { body } = await ask(`/v1/locks?count=1&cursor=${cursor || "0"}${query}`);
            locks.push(...(body["locks"] as unknown[]));
            cursor = String(body["cursor"]);
          }
          return names(locks);
        };
        const cli = async (at: number, ...more: string[]): Promise<string[]> => {
          const { stdout } = await runPaxlock(["locks", "--json", "--port", String(at), ...more]);
          return names(
            stdout
              .trim()
              .split("\n")
              .map((line) => JSON.parse(line) as unknown),
          );
        };
        const all = ["0a", "0b", "15a", "15b", "3a", "3b"];

        assert.equal([await paged(""), await paged("&db=3")], [all, ["3a", "3b"]]);
        assert.equal(names((await ask("/v1/locks?sort=waiters")).body["locks"]), all);
        assert.equal(
          [await cli(paxlock.port), await cli(paxlock.port, "--db", "3")],
          [all, ["3a", "3b"]],
        );
        assert.equal(await cli(clusterPort), ["0a", "0b"], "the Cluster port has only database 0");

        assert.match(JSON.stringify((await ask("/v1/locks/a?db=3")).body), '"owner":"in-3"');
        await ask("/v1/locks/a/break?db=3", { method: "POST", body: {} });
        assert.equal(
          await paged(""),
          all.filter((name) => name !== "3a"),
        );
      });
    });

    test("a lock is taken, looked at, renewed and released, at any node", async () => {
      await withPaxlockCluster({ doors: ["http"], args: ["--groups", "4"] }, async (cluster) => {
        const [one, two] = [1, 2].map((id) => asking(cluster.doorPort(id, "http"))) as [Ask, Ask];
        const path = `/v1/locks/${encodeURIComponent("bill/42 ü")}`;
        const taken = await one(path, { method: "POST", body: { owner: "me", ttlMs: 60_000 } });
        assert.is(taken.status, 200);
        assert.match(String(taken.body["token"]), /^\d{16}$/);

        const other = { owner: "you", ttlMs: 1_000 };
        const refused = await two(path, { method: "POST", body: other });
        assert.is(refused.status, 409);
        assert.match(refused.headers.get("content-type") ?? "", "application/problem+json");
        assert.is(refused.body["title"], "HELD");
        const redis = await cluster.node(3).client();
        assert.is(await redis.call("GET", Buffer.from("bill/42 ü").toString("latin1")), "me");

        const info = await two(path);
        assert.is(info.body["key"], "bill/42 ü");
        assert.match(
          JSON.stringify(info.body["holders"]),
          /"owner":"me".*"address":"127\.0\.0\.1:/,
        );
        const renewed = await two(path, { method: "PATCH", body: { owner: "me", ttlMs: 90_000 } });
        assert.ok(Number(renewed.body["remainingMs"]) > 80_000);
        const listed = await two("/v1/locks?match=bill*&state=held&owner=me");
        assert.match(JSON.stringify(listed.body["locks"]), "bill/42 ü");

        assert.is((await one(`${path}?owner=you`, { method: "DELETE" })).status, 409);
        assert.is((await two(`${path}?owner=me`, { method: "DELETE" })).status, 200);
        assert.is((await one(path)).status, 404);
      });
    });

    test("administrators see and break the locks of a tenant, and others do not", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const ask = asking(port);
        const redis = await paxlock.client();
        assert.equal((await ask("/v1/tenants")).body, { tenants: [] });
        await redis.call("TENANT", "SET", "orders", "RATE", 1);
        const limits = { rate: 1, locks: 0, waiters: 0, lease: 0, bytes: 0 };
        const tenants = [{ name: "orders", ...limits }];
        assert.equal((await ask("/v1/tenants")).body, { tenants });
        const all = ["on", ">x", "~*", "&*", "+@all"];
        await redis.call("ACL", "SETUSER", "app", ...all, "tenant=orders");
        await redis.call("ACL", "SETUSER", "reader", ...all, "-tenant");
        const app = await paxlock.client();
        await app.call("AUTH", "app", "x");
        await app.call("LOCK.ACQUIRE", "job", "its", 60_000);
        await redis.call("LOCK.ACQUIRE", "job", "mine", 60_000);

        const path = "/v1/locks/job?tenant=orders";
        // More requests than the tenant itself may send.
        for (let index = 0; index < 30; index += 1) {
          const { status, body } = await ask(path);
          assert.is(status, 200);
          assert.match(JSON.stringify(body["holders"]), '"owner":"its"');
        }
        const listed = await ask("/v1/locks?tenant=orders&state=held");
        assert.match(JSON.stringify(listed.body["locks"]), '"owner":"its"');
        const body = { owner: "its", ttlMs: 90_000 };
        assert.is((await ask(path, { method: "PATCH", body })).status, 200);
        const revoked = await ask("/v1/locks/job/revoke?tenant=orders", {
          method: "POST",
          body: {},
        });
        assert.equal(revoked.body, { holders: 1 });
        const broken = await ask("/v1/locks/job/break?tenant=orders", { method: "POST", body: {} });
        assert.equal(broken.body, { holders: 1 });
        assert.is((await ask(path, { method: "POST", body })).status, 200);
        assert.is((await ask(`${path}&owner=its`, { method: "DELETE" })).status, 200);
        assert.equal((await ask(path)).body["holders"], []);
        assert.is(await redis.call("GET", "job"), "mine");

        const unknown = await ask("/v1/locks?tenant=nobody");
        assert.is(unknown.status, 404);
        assert.is(unknown.body["detail"], "there is no tenant nobody");
        const headers = { authorization: "Bearer reader:x" };
        assert.is((await ask("/v1/locks/job", { headers })).status, 200);
        for (const closed of [path, "/v1/tenants"]) {
          assert.is((await ask(closed, { headers })).status, 403, closed);
        }

        await redis.call("ACL", "SETUSER", "reader", "+tenant|get");
        await ask(path, { method: "POST", body });
        assert.is((await ask(path, { headers })).status, 200);
        for (const [method, target, sent] of [
          ["DELETE", `${path}&owner=its`, undefined],
          ["POST", path, body],
          ["PATCH", path, body],
          ["POST", "/v1/locks/job/break?tenant=orders", {}],
          ["PATCH", "/v1/locks/job/options?tenant=orders", { maxttl: 1 }],
          ["GET", "/v1/tickets/0-1?tenant=orders", undefined],
        ] as const) {
          assert.is((await ask(target, { method, headers, body: sent })).status, 403, target);
        }
      });
    });

    test("a late numbered request is rejected, and a break with an old token spares the holder", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const ask = asking(port);
        const path = "/v1/locks/job";
        const numbered = (sequenceNumber: number) => ({
          owner: "me",
          ttlMs: 60_000,
          sequenceId: "x",
          sequenceNumber,
        });
        const { token } = (await ask(path, { method: "POST", body: numbered(2) })).body;
        assert.is((await ask(path, { method: "PATCH", body: numbered(4) })).status, 200);
        assert.is((await ask(path, { method: "PATCH", body: numbered(3) })).body["title"], "STALE");
        const withdrawal = `${path}?owner=me&withdraw=true&sequenceId=x`;
        assert.is((await ask(withdrawal, { method: "DELETE" })).status, 400);
        assert.is((await ask(`${withdrawal}&sequenceNumber=5`, { method: "DELETE" })).status, 200);
        const late = await ask(path, { method: "POST", body: numbered(1) });
        assert.equal([late.status, late.body["title"]], [409, "STALE"]);

        const redis = await paxlock.client();
        const release = ["LOCK.RELEASE", "job", "me", "SEQ", "x", 6];
        const replies = await redis.pipeline([["MULTI"], release, ["EXEC"]]);
        assert.match(JSON.stringify(replies), "not allowed inside a transaction");
        const [next] = (await redis.call("LOCK.ACQUIRE", "job", "next", 60_000)) as string[];
        assert.is((await ask(`${path}/break`, { method: "POST", body: { token } })).status, 409);
        const broken = await ask(`${path}/break`, { method: "POST", body: { token: next } });
        assert.equal(broken.body, { holders: 1 });
      });
    });

    test("the list can begin with the longest queues, wherever they are", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port), "--groups", "2"] }, async (node) => {
        const redis = await node.client();
        const keys = Array.from({ length: 600 }, (_, index) => `k${index}`);
        await redis.pipeline(keys.map((key) => ["SET", key, "a", "PX", 600_000]));
        await redis.call("SET", "k555", "b", "PX", 600_000);
        for (const [key, owner] of ["k300 x", "k300 y", "k555 x"].map((each) => each.split(" "))) {
          await redis.call("LOCK.ACQUIRE", key ?? "", owner ?? "", 1_000, "WAIT", 600_000, "ASYNC");
        }
        const first = async (query: string): Promise<string> => {
          const { body } = await asking(port)(`/v1/locks?sort=waiters&${query}`);
          const locks = body["locks"] as readonly { key: string; waiters: number }[];
          return locks.map(({ key, waiters }) => `${key} ${waiters}`).join(", ");
        };

        assert.match(await first("count=3"), /^k300 2, k555 1, k\d+ 0$/);
        assert.is(await first("state=queued"), "k300 2, k555 1");
        assert.is(await first("match=k55[56]"), "k555 1, k556 0");
        assert.is(await first("owner=b"), "k555 1");
        assert.is(await first("owner=y&state=queued"), "k300 2");
        assert.is((await first("count=600")).split(",").length, 600);
      });
    });

    test("HTTP waits are granted in order, end on disconnect, and can use tickets", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const ask = asking(port);
        const redis = await paxlock.client();
        const post = async (owner: string, more: object = {}, asked: Asked = {}) =>
          ask("/v1/locks/job", {
            method: "POST",
            body: { owner, ttlMs: 60_000, ...more },
            ...asked,
          });
        await redis.call("SET", "job", "redis", "NX", "PX", 60_000);
        const left = new AbortController();
        const gone = post("gone", { waitMs: 60_000 }, { signal: left.signal });
        gone.catch(() => undefined);
        const waiters = async (): Promise<number> =>
          ((await ask("/v1/locks/job")).body["queue"] as readonly unknown[]).length;
        while ((await waiters()) < 1) await sleep(10);
        const waits = post("waits", { waitMs: 60_000 });
        while ((await waiters()) < 2) await sleep(10);
        left.abort();
        while ((await waiters()) > 1) await sleep(10);

        const headers = { prefer: "respond-async" };
        const ticket = await post("later", { waitMs: 60_000 }, { headers });
        assert.is(ticket.status, 202);
        assert.is(ticket.body["state"], "pending");
        const location = ticket.headers.get("location") ?? "";
        await redis.call("DEL", "job");
        assert.is((await waits).status, 200);
        await ask("/v1/locks/job?owner=waits", { method: "DELETE" });
        const claimed = await ask(`${location}?waitMs=10000`);
        assert.is(claimed.body["state"], "claimed");
        assert.is(claimed.body["owner"], "later");

        const broken = await ask("/v1/locks/job/break", { method: "POST", body: { reason: "x" } });
        assert.equal(broken.body, { holders: 1 });
        assert.is(await redis.call("GET", "job"), null);
        assert.is((await ask(location)).body["state"], "claimed");
        assert.is((await ask("/v1/tickets/nonsense")).status, 400);
      });
    });

    test("a stopping node ends pending HTTP waits, and exits promptly", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const ask = asking(port);
        const body = { owner: "a", ttlMs: 60_000, waitMs: 60_000 };
        await ask("/v1/locks/k", { method: "POST", body });
        const waiting = ask("/v1/locks/k", { method: "POST", body: { ...body, owner: "b" } });
        const ended = waiting.then(
          ({ status }) => status,
          () => 0,
        );
        const observer = await paxlock.client();
        await untilQueued(observer, "k", 1);
        observer.close();
        const beganMs = performance.now();
        await paxlock.stop();
        assert.ok(performance.now() - beganMs < 5_000, "it waited for its own clients");
        assert.ok([0, 503, 504].includes(await ended));
      });
    });

    test("the longest keys are taken, looked at, broken and released", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async () => {
        const ask = asking(port);
        const key = "ü".repeat(KEY_BYTES_MAX / 2);
        const path = `/v1/locks/${encodeURIComponent(key)}`;
        const post = async (to: string, body: object): Promise<Answer> =>
          ask(to, { method: "POST", body });
        const lock = { owner: "me", ttlMs: 60_000 };
        assert.is((await post(path, lock)).status, 200);
        assert.is((await ask(path)).body["key"], key);
        assert.equal((await post(`${path}/revoke`, {})).body, { holders: 1 });
        assert.equal((await post(`${path}/break`, {})).body, { holders: 1 });
        assert.is((await post(path, lock)).status, 200);
        assert.is((await ask(`${path}?owner=me`, { method: "DELETE" })).status, 200);
        assert.is((await post(`${path}x`, lock)).body["title"], "LIMIT");
      });
    });

    test("a body of a gigabyte is refused at once, and takes no memory", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        const memory = async (): Promise<number> => {
          const info = String(await redis.call("INFO", "memory"));
          return Number(/used_memory_rss:([0-9]+)/.exec(info)?.[1]);
        };
        const before = await memory();
        const part = Buffer.alloc(64 * 1024, " ");
        const forms = {
          "content-length: 1073741824": part,
          "transfer-encoding: chunked": Buffer.concat([
            Buffer.from("10000\r\n"),
            part,
            Buffer.from("\r\n"),
          ]),
        };
        for (const [header, chunk] of Object.entries(forms)) {
          const socket = connect(port, "127.0.0.1");
          let answer = "";
          socket.on("data", (data) => (answer += data.toString()));
          socket.on("error", () => undefined);
          socket.write(
            `POST /v1/locks/k HTTP/1.1\r\nhost: localhost\r\ncontent-type: application/json\r\n${header}\r\n\r\n`,
          );
          let sent = 0;
          while (answer === "" && !socket.closed && sent < GIGABYTE) {
            sent += chunk.length;
            if (!socket.write(chunk)) {
              const ready = [once(socket, "drain"), once(socket, "close")];
              await Promise.race(ready).catch(() => undefined);
            }
            // While the node keeps up, writes complete synchronously, and the response would never be read.
            await nextTurn();
          }
          assert.match(answer, /^HTTP\/1\.1 413 /);
          assert.ok(sent < GIGABYTE / 10, `${sent} bytes were taken in`);
          // A client that keeps sending is disconnected.
          while (!socket.closed) {
            socket.write(chunk);
            await sleep(10);
          }
        }
        const growth = (await memory()) - before;
        assert.ok(growth < 64 * 1024 * 1024, `${growth} bytes more`);
      });
    });

    test("invalid requests get specific errors, and cross-origin requests are rejected", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async () => {
        const ask = asking(port);
        const wrong = async (body: unknown): Promise<string> => {
          const { status, body: said } = await ask("/v1/locks/k", { method: "POST", body });
          assert.is(status, 400);
          return String(said["detail"]);
        };
        assert.match(await wrong({ ttlMs: 1 }), "owner");
        assert.match(await wrong({ owner: "a", ttlMs: 0 }), "ttlMs");
        assert.match(
          await wrong({ owner: "a", ttlMs: 1, nonsense: 1 }),
          'unknown field "nonsense"',
        );
        assert.match(await wrong({ owner: "x".repeat(2_000), ttlMs: 1 }), "owner");
        const { status, body: undecoded } = await ask("/v1/locks/100%");
        assert.equal([status, undecoded["title"]], [400, "ERR"]);
        assert.match(String((await ask("/v1/tickets/鍵")).body["detail"]), "鍵");

        const form = { "content-type": "text/plain" };
        const simple = await fetch(`http://127.0.0.1:${port}/v1/locks/k/break`, {
          method: "POST",
          headers: form,
          body: "{}",
        });
        assert.is(simple.status, 415);
        const headers = { origin: "https://page.example" };
        assert.is((await ask("/v1/locks/k/break", { method: "POST", headers })).status, 403);
        const { body } = await ask("/openapi.json");
        const paths = Object.keys(body["paths"] as object);
        assert.ok(paths.includes("/v1/locks/{key}"));
        assert.ok(paths.includes("/readyz"));
      });
    });
  },
  { timeoutMs: 120_000 },
);
