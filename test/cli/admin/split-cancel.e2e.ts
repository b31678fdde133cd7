/** Checks which failures end `paxlock split --cancel`. */
import { createServer } from "node:net";
import * as assert from "uvu/assert";
import { SPLIT_IS_COMMITTED, splitNotReady } from "../../../src/admin/errors.ts";
import { runPaxlock, type PaxlockResult } from "../../support/paxlock-process.ts";
import { freePort } from "../../support/ports.ts";
import { suite } from "../../support/suite.ts";

const OVERTAKEN = `-${splitNotReady("the placement was changed at the same time").text}`;

async function cancelWith(replies: string[]): Promise<PaxlockResult> {
  const port = await freePort();
  const node = createServer((socket) => {
    socket.on("error", () => undefined);
    socket.on("data", (request) => {
      socket.write(`${request.includes("CANCEL") ? replies.shift() : "+PONG"}\r\n`);
    });
  }).listen(port, "127.0.0.1");
  const args = ["split", "--cancel", "--address", `127.0.0.1:${port}`];
  return runPaxlock(args).finally(() => node.close());
}

suite(
  "cli/split --cancel",
  (test) => {
    test("a cancellation is repeated if a step of the split overtakes it", async () => {
      const { code, stdout, stderr } = await cancelWith([OVERTAKEN, "+OK"]);
      assert.equal([code, stdout], [0, "The split is cancelled.\n"], stderr);
    });

    test("a cancellation fails if the split is committed meanwhile", async () => {
      const { code, stdout, stderr } = await cancelWith([OVERTAKEN, `-${SPLIT_IS_COMMITTED.text}`]);
      assert.equal([code, stdout], [1, ""]);
      assert.match(stderr, SPLIT_IS_COMMITTED.text);
    });
  },
  { timeoutMs: 60_000 },
);
