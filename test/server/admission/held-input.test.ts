/** Input buffered for clients that keep writing without reading is limited to a fraction of the node's memory. */
import { connect } from "node:net";
import * as assert from "uvu/assert";
import { loadConfiguration } from "../../../src/config/load.ts";
import { Settings } from "../../../src/config/settings.ts";
import { systemClock, systemScheduler } from "../../../src/node/clock.ts";
import { Server } from "../../../src/server/server.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

const MB = 1024 * 1024;

suite("server/held input", (test) => {
  test("a small container lowers the input buffer limit, and the largest consumer is disconnected", async () => {
    const readFile = (): Uint8Array => new Uint8Array();
    const loaded = loadConfiguration({ argv: [], env: {}, workingDirectory: "/", readFile });
    assert.ok(loaded.ok);
    const warnings: string[] = [];
    const server = new Server({
      clock: systemClock,
      scheduler: systemScheduler,
      settings: new Settings(loaded.configuration),
      warn: (text) => {
        warnings.push(text);
      },
      tickMs: 50,
      memoryBytes: 64 * MB,
    });
    const [address] = await server.listen(0, ["127.0.0.1"]);
    const reply = "v".repeat(MB);
    server.serve(1, (args, connection) => {
      connection.reply(reply, args);
    });
    const client = connect({ port: address?.port ?? 0, host: "127.0.0.1" });
    client.on("error", () => undefined);
    const closed = new Promise((resolve) => client.once("close", resolve));

    client.pause();
    client.write(encodeCommand(["GET", "k"]).repeat((32 * MB) / 22));
    await closed;

    const held = Number(/with (\d+) bytes buffered/.exec(warnings.join())?.[1]) / MB;
    // An eighth of the memory, plus the replies that the client has not read.
    assert.ok(held >= 8 && held < 24, `${held} MB`);
    await server.stopAccepting();
    server.destroyConnections();
  });
});
