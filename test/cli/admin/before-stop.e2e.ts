/** Checks which failures end `paxlock status --before-stop`. */
import { createServer } from "node:net";
import * as assert from "uvu/assert";
import { ManagedProcess } from "../../support/managed-process.ts";
import { paxlockCommand, runPaxlock } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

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

    for (const login of [[], ["--requirepass", "secret"]]) {
      test(`a node that waits for its ID may stop, ${login.length > 0 ? "with" : "without"} a password`, () =>
        withTemporaryDirectory(async (directory) => {
          const [port, peerPort, absent] = [await freePort(), await freePort(), await freePort()];
          const own = ["--port", String(port), ...login];
          const peer = `127.0.0.1:${peerPort}`;
          const node = new ManagedProcess(
            paxlockCommand([
              ...["serve", ...own, "--dir", directory, "--bootstrap", "no", "--peers", `1=${peer}`],
              ...["--peer-address", peer, "--auto-join", `127.0.0.1:${absent}`],
            ]),
          );
          try {
            await node.until(() => node.stdout.includes("waiting for a node ID") || null);

            assert.is((await runPaxlock(["status", "--before-stop", ...own])).code, 0);
            const { code, stderr } = await runPaxlock(["status", ...own]);
            assert.match(stderr, "this node has no data");
            assert.is(code, 1);
          } finally {
            await node.end("SIGKILL");
          }
        }));
    }
  },
  { timeoutMs: 120_000 },
);
