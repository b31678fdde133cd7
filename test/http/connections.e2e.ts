/** Opens more connections than the HTTP port allows, while liveness probes are running. */
import { once } from "node:events";
import { connect, type Socket } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { HTTP_CONNECTIONS_MAX, HTTP_WAITS_MAX } from "../../src/base/limits.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

const IDLE = 10_000;
const AT_ONCE = 250;

/** Connects; every other client sends a request first, and keeps the connection. */
async function idle(port: number, index: number): Promise<Socket> {
  const socket = connect(port, "127.0.0.1");
  socket.on("error", () => undefined);
  await once(socket, "connect");
  if (index % 2 === 0) {
    socket.write("GET /livez HTTP/1.1\r\nHost: localhost\r\n\r\n");
    await once(socket, "data");
  }
  return socket.resume();
}

async function probe(port: number): Promise<readonly number[]> {
  const headers = { connection: "close" };
  const paths = ["/livez", "/readyz"];
  return Promise.all(
    paths.map(async (path) => (await fetch(`http://127.0.0.1:${port}${path}`, { headers })).status),
  );
}

suite(
  "http/connections",
  (test) => {
    test(`health probes succeed despite ${IDLE} idle connections and the maximum number of waits, which stay open`, async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        await redis.call("SET", "job", "redis");
        const url = `http://127.0.0.1:${port}/v1/locks/job`;
        const post = async (owner: string): Promise<Response> =>
          fetch(url, {
            method: "POST",
            headers: { "content-type": "application/json" },
            body: JSON.stringify({ owner, ttlMs: 600_000, waitMs: 600_000 }),
          });
        const waits = Array.from({ length: HTTP_WAITS_MAX }, async (_, index) => post(`o${index}`));
        const ended = Promise.allSettled(waits);
        while (
          !JSON.stringify(await redis.call("LOCK.INFO", "job")).includes(
            `"waiters",${HTTP_WAITS_MAX},`,
          )
        ) {
          await sleep(50);
        }
        const refused = await post("one more");
        assert.is(refused.status, 503);
        assert.match(await refused.text(), "waiting HTTP requests on this node");

        const sockets: Socket[] = [];
        while (sockets.length < IDLE) {
          const more = Array.from({ length: AT_ONCE }, async (_, index) => idle(port, index));
          sockets.push(...(await Promise.all(more)));
          assert.equal(await probe(port), [200, 200]);
        }
        await sleep(100);
        const open = sockets.filter(({ closed }) => !closed).length;
        assert.ok(open + HTTP_WAITS_MAX <= HTTP_CONNECTIONS_MAX, `${open} idle ones are open`);

        await redis.call("DEL", "job");
        assert.is((await Promise.race(waits)).status, 200);
        for (const socket of sockets) socket.destroy();
        await paxlock.stop();
        await ended;
      });
    });

    test("a tenant that floods the port does not close the connections of other users", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        await redis.call("TENANT", "SET", "a");
        await redis.call("ACL", "SETUSER", "a", "on", ">x", "~*", "+@all", "tenant=a");
        const request = async (socket: Socket, user: string): Promise<Socket> => {
          const headers = `Host: localhost\r\nAuthorization: Bearer ${user}:x\r\n`;
          socket.write(`GET /v1/locks/job HTTP/1.1\r\n${headers}\r\n`);
          await Promise.race([once(socket, "data"), once(socket, "close")]);
          return socket;
        };
        const open = async (user: string): Promise<Socket> =>
          request(connect(port, "127.0.0.1"), user);
        const admin = await open("default");
        const flood: Socket[] = [];
        while (flood.length <= HTTP_CONNECTIONS_MAX) {
          flood.push(...(await Promise.all(Array.from({ length: 50 }, async () => open("a")))));
        }
        assert.ok(flood.some(({ closed }) => closed));
        assert.not.ok(admin.closed || (await request(admin, "default")).closed);
        for (const socket of [admin, ...flood]) socket.destroy();
      });
    });

    test("a tenant can use only half of the HTTP wait capacity, and regains it when its waits end", async () => {
      const port = await freePort();
      await withPaxlock({ args: ["--http-port", String(port)] }, async (paxlock) => {
        const redis = await paxlock.client();
        for (const name of ["a", "b"]) {
          await redis.call("TENANT", "SET", name);
          await redis.call("ACL", "SETUSER", name, "on", ">x", "~*", "+@all", `tenant=${name}`);
        }
        await redis.call("AUTH", "a", "x");
        await redis.call("SET", "job", "redis");
        const post = async (user: string, key: string, owner = "me"): Promise<number> => {
          const answer = await fetch(`http://127.0.0.1:${port}/v1/locks/${key}`, {
            method: "POST",
            headers: { authorization: `Bearer ${user}:x`, "content-type": "application/json" },
            body: JSON.stringify({ owner, mode: "shared", ttlMs: 600_000, waitMs: 600_000 }),
          });
          return answer.status;
        };
        const length = HTTP_WAITS_MAX / 2;
        const waits = Array.from({ length }, async (_, index) => post("a", "job", `o${index}`));
        void Promise.allSettled(waits);
        while (
          !JSON.stringify(await redis.call("LOCK.INFO", "job")).includes(`"waiters",${length},`)
        ) {
          await sleep(50);
        }
        assert.equal([await post("a", "free"), await post("b", "free")], [429, 200]);

        await redis.call("DEL", "job");
        assert.equal(new Set(await Promise.all(waits)), new Set([200]));
        assert.is(await post("a", "free"), 200);
      });
    });
  },
  { timeoutMs: 240_000 },
);
