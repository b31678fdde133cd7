/** What `paxlock agent --ready` reports about a server that is not ready. */
// runner: slow
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import * as assert from "uvu/assert";
import { awaitAgent } from "../../../src/cli/agent/readiness.ts";
import { AGENT_COMMAND } from "../../../src/cli/commands/agent.ts";
import { splitOptions } from "../../../src/cli/own-options.ts";
import { loadConfiguration } from "../../../src/config/load.ts";
import { suite } from "../../support/suite.ts";
import { withTemporaryDirectory } from "../../support/temporary-directory.ts";

/** The server starts after the first attempt, and gives the same reply to every command. */
async function assertProblem(reply: string, expected: string): Promise<void> {
  await withTemporaryDirectory(async (root) => {
    const path = join(root, "socket");
    const loaded = loadConfiguration({
      argv: [],
      env: {},
      workingDirectory: root,
      readFile: readFileSync,
    });
    assert.ok(loaded.ok);
    const options = splitOptions(["--unixsocket", path], AGENT_COMMAND);
    const problem = awaitAgent(options, 3_000, loaded.configuration).then(String, String);
    await setImmediate();
    const server = createServer((socket) => {
      socket.on("error", () => undefined).on("data", () => socket.write(reply));
    }).listen(path);
    assert.match(await problem.finally(() => server.close()), expected);
  });
}

suite("cli/readiness", (test) => {
  test("a server that starts during the wait is not reported as stopped", async () => {
    await Promise.all([
      assertProblem("", "has found no ready node"),
      assertProblem("-ERR unknown command 'PAXOS.HEALTH'\r\n", "another server, such as Redis"),
    ]);
  });
});
