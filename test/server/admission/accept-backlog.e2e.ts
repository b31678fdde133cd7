/** A node under a bulk load empties its listen queues. Progress is counted in bulk replies, not in time. */
// runner: same-node (the server uses Node's socket internals)
import { once } from "node:events";
import { connect } from "node:net";
import * as assert from "uvu/assert";
import { withPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { encodeCommand } from "../../support/resp-client.ts";
import { suite } from "../../support/suite.ts";

/** This many clients fit into the listen queue of the peer port. */
const CLIENTS = 100;
const BATCH_COMMANDS = 2_000;
const WINDOW_BATCHES = 12;

/** The node closes the connection after each of these requests. */
const REQUESTS = {
  RESP: "QUIT\r\n",
  HTTP: "GET /healthz HTTP/1.0\r\n\r\n",
  peer: "this text is not the handshake of a Paxlock node",
};

suite(
  "server/accept-backlog",
  (test) => {
    for (const listener of ["RESP", "HTTP", "peer"] as const) {
      test(`waiting ${listener} connections are accepted ahead of a bulk load`, async () => {
        const ports = { RESP: await freePort(), HTTP: await freePort(), peer: await freePort() };
        const peers = ["--node-id", "1", "--peers", `1=127.0.0.1:${ports.peer}`];
        const args = ["--http-port", String(ports.HTTP), ...peers];
        await withPaxlock({ port: ports.RESP, args }, async ({ pid }) => {
          const batch = encodeCommand(["PING"]).repeat(BATCH_COMMANDS);
          const bulk = connect(ports.RESP, "127.0.0.1");
          const answered = (): number => bulk.bytesRead / "+PONG\r\n".length / BATCH_COMMANDS;
          let sent = 0;
          // A limited window keeps the node from running ahead while this process is not scheduled.
          const refill = (): void => {
            for (; sent < answered() + WINDOW_BATCHES; sent += 1) bulk.write(batch);
          };
          bulk.on("connect", refill).on("data", refill);
          await once(bulk, "data");
          process.kill(pid, "SIGSTOP");
          const sockets = Array.from({ length: CLIENTS }, () =>
            connect(ports[listener], "127.0.0.1"),
          );
          await Promise.all(sockets.map((socket) => once(socket, "connect")));
          const closed = sockets.map((socket) => {
            socket
              .on("error", () => undefined)
              .resume()
              .end(REQUESTS[listener]);
            return new Promise((resolve) => socket.once("close", resolve));
          });
          const before = answered();
          process.kill(pid, "SIGCONT");
          await Promise.all(closed);
          const batches = answered() - before;
          bulk.destroy();
          // Without yielding, the node runs two batches for each connection that it accepts.
          assert.ok(batches < CLIENTS, `${batches} batches ran first`);
        });
      });
    }
  },
  { timeoutMs: 60_000 },
);
