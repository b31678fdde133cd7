/** The in-process client of the HTTP API. */
import * as assert from "uvu/assert";
import { loadConfiguration } from "../../../src/config/load.ts";
import { Settings } from "../../../src/config/settings.ts";
import { systemClock, systemScheduler } from "../../../src/node/clock.ts";
import { LocalClient } from "../../../src/server/connections/local-client.ts";
import { Server } from "../../../src/server/server.ts";
import { suite } from "../../support/suite.ts";

suite("server/local-client", (test) => {
  test("a removed node closes the connection instead of delaying a data command", async () => {
    const readFile = (): Uint8Array => new Uint8Array();
    const loaded = loadConfiguration({ argv: [], env: {}, workingDirectory: "/", readFile });
    assert.ok(loaded.ok);
    const server = new Server({
      clock: systemClock,
      scheduler: systemScheduler,
      settings: new Settings(loaded.configuration),
      warn: () => undefined,
      tickMs: 50,
      memoryBytes: 2 ** 30,
    });
    server.serve(1, (args, connection) => {
      connection.reply("served", args);
    });
    server.evacuate(false);
    const client = new LocalClient(server, { user: "default", address: "127.0.0.1:1" });

    try {
      assert.is(await client.call("PING"), "served");
      const outcome = await client.call("GET", "k").catch(String);
      assert.is(outcome, "Error: the node has closed the connection");
    } finally {
      await server.stopAccepting();
      server.destroyConnections();
    }
  });
});
