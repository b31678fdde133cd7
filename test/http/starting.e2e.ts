/** The HTTP port of a node that has not read its state yet. */
import { once } from "node:events";
import { connect } from "node:net";
import * as assert from "uvu/assert";
import { loadConfiguration } from "../../src/config/load.ts";
import { Settings } from "../../src/config/settings.ts";
import { HttpServer } from "../../src/http/http-server.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

function defaultSettings(): Settings {
  const readFile = (): Uint8Array => new Uint8Array();
  const loaded = loadConfiguration({ argv: [], env: {}, workingDirectory: "/", readFile });
  assert.ok(loaded.ok);
  return new Settings(loaded.configuration);
}

suite("http/starting", (test) => {
  test("a user is told to come back, not that its password is wrong", async () => {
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
