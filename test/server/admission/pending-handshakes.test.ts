/** Connections that stall in their TLS handshake are limited, and cannot keep a client out. */
import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import { connect } from "node:net";
import { connect as connectTls, createServer } from "node:tls";
import * as assert from "uvu/assert";
import { limitHandshakes } from "../../../src/server/admission/pending-handshakes.ts";
import { contents } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";
import { until } from "../../support/until.ts";
import { Authority } from "../../transport/certificates.ts";

suite("server/pending-handshakes", (test) => {
  test("the oldest stalled handshakes are closed, and finished ones do not count", () =>
    withTemporaryDirectory(async (folder) => {
      const tls = contents(await (await Authority.create(folder, "ours")).sign("node"));
      const listener = createServer(tls, (socket) => socket.on("error", () => null).pipe(socket));
      limitHandshakes(listener, 3);
      await once(listener.listen(0, "127.0.0.1"), "listening");
      const where = { host: "127.0.0.1", port: (listener.address() as AddressInfo).port };
      const sockets: Socket[] = [];
      const open = async (socket: Socket, event: string): Promise<Socket> => {
        sockets.push(socket.on("error", () => null));
        await once(listener, event);
        return socket;
      };
      try {
        const first = await open(connectTls({ ...where, ...tls }), "secureConnection");
        const stalled: Socket[] = [];
        while (stalled.length < 5) stalled.push(await open(connect(where).resume(), "connection"));
        const last = await open(connectTls({ ...where, ...tls }), "secureConnection");

        await until("three are closed", () => stalled.slice(0, 3).every(({ closed }) => closed));
        for (const client of [first, last]) {
          client.write("x");
          await once(client, "data");
        }
        assert.equal(
          stalled.map(({ closed }) => closed),
          [true, true, true, false, false],
        );
      } finally {
        for (const socket of sockets) socket.destroy();
        listener.close();
      }
    }));
});
