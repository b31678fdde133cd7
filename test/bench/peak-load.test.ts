/** The load generator of the peak benchmark counts errors, and goes on after them. */
// runner: slow
import { once } from "node:events";
import { createServer, type AddressInfo } from "node:net";
import * as assert from "uvu/assert";
import { PeakLoad } from "../../bench/peak/load.ts";
import { LOCKS } from "../../bench/peak/locks.ts";
import { Resp3Reader } from "../support/resp3-reader.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

suite("bench/peak-load", (test) => {
  test("errors and a closed connection are counted, and only granted locks are released", async () => {
    const replies = ["-TRYAGAIN later\r\n", null, "+OK\r\n", "-QUOTA full\r\n"];
    const released: string[] = [];
    let acquisitions = 0;
    const server = createServer((socket) => {
      const reader = new Resp3Reader();
      socket.on("error", () => undefined);
      socket.on("data", (chunk) => {
        for (const { value } of reader.read(chunk.toString("latin1"))) {
          const [name, , , key = ""] = value as string[];
          if (name === "EVALSHA") {
            released.push(key);
            continue;
          }
          // Later acquisitions get no reply, which stops the closed loop.
          const reply = replies[acquisitions++];
          if (reply === null) socket.destroy();
          else if (reply !== undefined) socket.write(reply);
        }
      });
    }).listen(0, "127.0.0.1");
    await once(server, "listening");
    try {
      using load = new PeakLoad([(server.address() as AddressInfo).port], {
        connections: 1,
        holdMs: 0,
      });
      void load.saturate(LOCKS.simple, 1, Infinity);
      await until(
        "the load has stopped",
        () => acquisitions > replies.length && released.length > 0,
      );
      const { grantsMs, errors } = load.take();
      assert.equal(
        [grantsMs.length, errors, released],
        [1, { TRYAGAIN: 1, closed: 1, QUOTA: 1 }, ["lock:2"]],
      );
    } finally {
      server.close();
    }
  });
});
