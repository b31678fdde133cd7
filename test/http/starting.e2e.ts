/** The HTTP port of a node that cannot serve a request: it is starting, or a split has moved the client's data away. */
// runner: release
import { once } from "node:events";
import { connect } from "node:net";
import * as assert from "uvu/assert";
import type { NodeStatus } from "../../src/admin/status.ts";
import type { ServerPort } from "../../src/commands/server-port.ts";
import type { UsersState } from "../../src/commands/access/unconfirmed-users.ts";
import { loadConfiguration } from "../../src/config/load.ts";
import { Settings } from "../../src/config/settings.ts";
import { Subscriptions } from "../../src/group/subscriptions.ts";
import { HttpServer } from "../../src/http/http-server.ts";
import { wrongCluster } from "../../src/machine/error-replies.ts";
import { fakeServer } from "../commands/fakes.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

function defaultSettings(): Settings {
  const readFile = (): Uint8Array => new Uint8Array();
  const loaded = loadConfiguration({ argv: [], env: {}, workingDirectory: "/", readFile });
  assert.ok(loaded.ok);
  return new Settings(loaded.configuration);
}

/** Serves HTTP for a node that runs no commands. `get` returns the status and the body. */
async function withNode(
  node: ServerPort,
  body: (get: (path: string, authorization?: string) => Promise<string>) => Promise<void>,
): Promise<void> {
  const server = new HttpServer(defaultSettings());
  const port = await freePort();
  await server.listen(port, ["127.0.0.1"]);
  server.serve({
    server: node,
    events: new Subscriptions(),
    onAnswered: () => () => undefined,
    connect: () => ({
      call: () => Promise.reject(new Error("no command may be sent")),
      close: () => undefined,
    }),
    traces: null,
    activity: () => new Map(),
  });
  try {
    await body(async (path, authorization) => {
      const headers = authorization === undefined ? {} : { authorization };
      const response = await fetch(`http://127.0.0.1:${port}/${path}`, { headers });
      return `${response.status} ${await response.text()}`;
    });
  } finally {
    await server.close();
  }
}

suite("http/starting", (test) => {
  test("a node with unconfirmed users is not ready, and shows its metrics only if it has no majority", async () => {
    let state: UsersState = "catching-up";
    // The metrics of peers and certificates come from the status.
    const status = (): NodeStatus => ({ nodes: [], groups: [] }) as unknown as NodeStatus;
    await withNode(fakeServer({ usersState: () => state, status }), async (get) => {
      const paths = ["livez", "readyz", "metrics", "v1/activity"];
      const statuses = async (): Promise<string> =>
        (await Promise.all(paths.map(async (path) => (await get(path)).slice(0, 3)))).join();

      assert.is(await statuses(), "200,503,503,503");
      assert.match(await get("v1/locks", `Basic ${btoa("ann:x")}`), /^503 /);
      state = "no-majority";
      assert.is(await statuses(), "200,503,200,503");
      state = "confirmed";
      assert.is(await statuses(), "200,200,200,200");
    });
  });

  test("a user or tenant of the other side of a split gets that cluster's addresses [X1]", async () => {
    const part = { cluster: "other", addresses: ["host:7004"] };
    const errorFor = (known: string) => (name: string) =>
      name === known ? wrongCluster(name, part) : null;
    const foreign = {
      databaseError: () => null,
      userError: errorFor("ann"),
      tenantError: errorFor("orders"),
    };
    await withNode(fakeServer({ foreign }), async (get) => {
      const responses = [
        await get("v1/locks", `Basic ${btoa("ann:x")}`),
        await get("v1/locks", "Bearer ann:x"),
        await get("v1/locks?tenant=orders"),
      ];
      for (const text of responses)
        assert.match(text, /^421 .*WRONGCLUSTER.*connect to host:7004/, text);
      assert.match(await get("v1/locks", `Basic ${btoa("bob:x")}`), /^401 /);
    });
  });

  test("a list of locks in a cluster without the default databases asks for a tenant", async () => {
    const part = { cluster: "other", addresses: ["host:7001"] };
    const databaseError = () => wrongCluster("the default databases", part);
    const foreign = { ...fakeServer().foreign, databaseError };
    await withNode(fakeServer({ foreign }), async (get) => {
      for (const path of ["v1/locks", "v1/hottest"])
        assert.match(await get(path), /^421 .*WRONGCLUSTER.*\?tenant=.*connect to host:7001"/);
    });
  });

  test("a starting node replies 503 instead of rejecting a user's password", async () => {
    const server = new HttpServer(defaultSettings());
    const port = await freePort();
    await server.listen(port, ["127.0.0.1"]);
    try {
      const headers = { authorization: `Basic ${btoa("ann:x")}` };
      for (const [path, status] of Object.entries({ livez: 200, "v1/locks": 503, metrics: 503 })) {
        assert.is(
          (await fetch(`http://127.0.0.1:${port}/${path}`, { headers })).status,
          status,
          path,
        );
      }
    } finally {
      await server.close();
    }
  });

  test("a connection is closed when its headers or body do not arrive within the request timeout", async () => {
    const server = new HttpServer(defaultSettings(), { requestTimeoutMs: 200 });
    const port = await freePort();
    await server.listen(port, ["127.0.0.1"]);
    try {
      const head = "GET /livez HTTP/1.1\r\nHost: localhost\r\n";
      const responses = ["", head, `${head}Content-Length: 9\r\n\r\n{`].map(async (start) => {
        const socket = connect(port, "127.0.0.1").setEncoding("latin1");
        let response = "";
        socket.on("data", (chunk: string) => (response += chunk)).write(start);
        await once(socket, "close");
        return response;
      });
      for (const response of await Promise.all(responses)) assert.match(response, "HTTP/1.1 408 ");
    } finally {
      await server.close();
    }
  });
});
