/** Checks which failures end `paxlock status --before-stop`. */
import { createServer } from "node:net";
import * as assert from "uvu/assert";
import { runPaxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { suite } from "../support/suite.ts";

suite(
  "cli/status --before-stop",
  (test) => {
    test("--before-stop retries timeouts and transient errors, but not a rejected login or connection", async () => {
      const port = await freePort();
      const args = ["status", "--before-stop", "--host", "127.0.0.1", "--port", String(port)];
      const replies = ["", "-LOADING not yet\r\n", "-NOAUTH log in\r\n"];
      const node = createServer((socket) => {
        socket.on("error", () => undefined);
        socket.on("data", () => socket.write(replies.shift() ?? "-NOAUTH log in\r\n"));
      }).listen(port, "127.0.0.1");

      const { code, stdout, stderr } = await runPaxlock(args).finally(() => node.close());

      assert.match(stdout, /^waiting: no reply/);
      assert.match(stderr, "NOAUTH");
      assert.is(code, 1);
      assert.match((await runPaxlock(args)).stderr, "no node answers");
    });
  },
  { timeoutMs: 120_000 },
);
