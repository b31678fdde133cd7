/** The HTTP port of a node that has not read its state yet. */
import * as assert from "uvu/assert";
import { loadConfiguration } from "../../src/config/load.ts";
import { Settings } from "../../src/config/settings.ts";
import { HttpServer } from "../../src/http/http-server.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

suite("http/starting", (test) => {
  test("a user is told to come back, not that its password is wrong", async () => {
    const readFile = (): Uint8Array => new Uint8Array();
    const loaded = loadConfiguration({ argv: [], env: {}, workingDirectory: "/", readFile });
    assert.ok(loaded.ok);
    const server = new HttpServer(new Settings(loaded.configuration));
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
});
